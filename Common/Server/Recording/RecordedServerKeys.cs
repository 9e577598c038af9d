using System.Text;
using Chorus.Common.Log;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>
/// The file <c>server-keys</c> of a recording: the public server keys of the keyring with which it has last reached its
/// cluster, in hexadecimal, one on each line. It lets a Logger notice that it was given another cluster's keyring.
/// </summary>
internal static class RecordedServerKeys
{
    /// <summary>The name of the file.</summary>
    public const string Name = KeyringUsedFile.ServerKeysName;

    /// <summary>Replaces the file, unless it has these keys already.</summary>
    public static void Store(IStorage storage, Keyring keys)
    {
        byte[] content = Encoding.ASCII.GetBytes(string.Concat(LinesOf(keys).Select(line => line + "\n")));
        try
        {
            if (!storage.Exists(Name) || !storage.ReadAll(Name).SequenceEqual(content))
                storage.Replace(Name, Name + ".tmp", content, isDraft: true);
        }
        catch (DiskFullException)
        {
            // The next start tries again.
        }
    }

    /// <summary>Whether a keyring has one of the keys that the recording in a folder has stored.</summary>
    public static bool Fits(string folder, Keyring keys)
    {
        try
        {
            return File.ReadLines(Path.Combine(folder, Name)).Intersect(LinesOf(keys)).Any();
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The recording is new, or opening its folder will report the error.
            return false;
        }
    }

    private static IEnumerable<string> LinesOf(Keyring keys) => keys.ServerKeys.Select(key => Convert.ToHexString(key));
}
