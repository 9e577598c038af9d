using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>
/// The empty file <c>keyring-used</c> in a data directory. A node that is alone has no peer whose refusal would show
/// that its keyring was forgotten at a restart.
/// </summary>
internal static class KeyringMarker
{
    /// <summary>The name of the file.</summary>
    public const string Name = "keyring-used";

    /// <summary>Notes a start with a keyring.</summary>
    /// <returns>False for a start without one, if an earlier start had one.</returns>
    public static bool Check(IStorage storage, bool usesKeys)
    {
        if (storage.Exists(Name))
            return usesKeys;
        try
        {
            if (usesKeys)
                storage.Create(Name).Dispose();
        }
        catch (DiskFullException)
        {
            // The next start tries again.
        }
        return true;
    }
}
