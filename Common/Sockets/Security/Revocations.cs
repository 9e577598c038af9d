using System.Security.Cryptography;
using System.Text;

namespace Chorus.Common.Messaging;

/// <summary>
/// The files <c>trusted/*.revoked</c>, which list the fingerprints of revoked keys, tokens and signers, one on each
/// line. Copying a folder over another deletes nothing, so a revocation must be a file to get there. One thread.
/// </summary>
/// <param name="folder">The folder <c>trusted</c>.</param>
internal sealed class Revocations(string folder)
{
    /// <summary>End of the names of these files.</summary>
    public const string End = ".revoked";

    private const string Heading = "# Fingerprints that Client access revoke has revoked. Copy this to all servers.";

    private Dictionary<string, string[]> _files = [];
    private volatile HashSet<string> _inForce = [];

    /// <summary>SHA-256, in hexadecimal, of a public key or a token's hash as its file has it.</summary>
    public static string FingerprintOf(string credential) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(credential)));

    /// <summary>Reads a folder once.</summary>
    public static Revocations In(string folder)
    {
        var revocations = new Revocations(folder);
        revocations.Read([]);
        return revocations;
    }

    /// <summary>Adds a fingerprint to the file of a name.</summary>
    /// <exception cref="KeyringException">The file cannot be written.</exception>
    public static void Add(string folder, string name, string fingerprint)
    {
        string path = Path.Combine(folder, name + End);
        string[] earlier = File.Exists(path) ? LinesOf(UserText.ReadUnchecked(path)) : [];
        Write(path, earlier.Union([fingerprint]));
    }

    /// <summary>Takes a fingerprint out of all files. An empty file stays, so that it replaces its copies.</summary>
    /// <returns>Whether it was revoked.</returns>
    /// <exception cref="KeyringException">A file cannot be written.</exception>
    public static bool Remove(string folder, string fingerprint)
    {
        Revocations revocations = In(folder);
        foreach ((string name, string[] lines) in revocations._files)
        {
            if (lines.Contains(fingerprint))
                Write(Path.Combine(folder, name), lines.Except([fingerprint]));
        }
        return revocations.Contains(fingerprint);
    }

    public bool Contains(string fingerprint) => _inForce.Contains(fingerprint);

    /// <summary>Reads the folder again. What cannot be read stays in force.</summary>
    /// <param name="troubles">Gets a sentence for each file that cannot be read or is damaged.</param>
    public void Read(List<string> troubles)
    {
        Dictionary<string, string?> found;
        try
        {
            found = TrustedFiles.Read(folder, End, troubles);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The caller reports this when it reads its grants from the same folder.
            return;
        }
        Dictionary<string, string[]> files = [];
        foreach ((string name, string? text) in found)
        {
            string[] earlier = _files.GetValueOrDefault(name, []);
            files[name] = text is null ? earlier : LinesOf(text);
            if (files[name].All(IsFingerprint))
                continue;
            files[name] = [.. files[name].Where(IsFingerprint).Union(earlier)];
            troubles.Add($"{Path.Combine(folder, name)} has a line that is not a fingerprint, so a revoked caller "
                + "may be admitted. Copy the file again");
        }
        // While tar or cp replaces a file, it is missing or empty for a moment. That must not admit a revoked
        // caller, so a revocation ends only when two reads in a row have not found it.
        _inForce = [.. files.Values.Concat(_files.Values).SelectMany(lines => lines)];
        _files = files;
    }

    private static bool IsFingerprint(string line) =>
        line.Length == 2 * SHA256.HashSizeInBytes && line.All(char.IsAsciiHexDigit);

    private static string[] LinesOf(string text) =>
    [
        .. text.Split(['\r', '\n'], StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Where(line => !line.StartsWith('#')).Select(line => line.ToLowerInvariant()),
    ];

    private static void Write(string path, IEnumerable<string> fingerprints) =>
        KeyFile.Write(path, string.Join('\n', fingerprints.Prepend(Heading)) + "\n", isPrivate: false);
}
