using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary>The keyring that the commands of <c>access</c> work on.</summary>
internal sealed class KeyringFolder(Terminal terminal)
{
    /// <summary>The folder, unless <c>-keyring</c> names another.</summary>
    public const string Default = "keys";

    /// <summary>Follows the owner's name in the file of a key that a rotation has replaced.</summary>
    public const string OldMark = ".old";

    /// <summary>The folder.</summary>
    public string Root => Path.Combine(terminal.Folder, Keyring.ChosenFolder ?? Default);

    /// <summary>The folder of trusted keys and tokens.</summary>
    public string Trusted => Path.Combine(Root, Keyring.TrustFolder);

    /// <summary>The trusted public CURVE keys.</summary>
    public IEnumerable<string> TrustedKeys => Files(Trusted, KeyFile.PublicEnd);

    /// <summary>The files of the tokens.</summary>
    public IEnumerable<string> Tokens => Files(Trusted, TokenFile.End);

    /// <summary>The files of the signers of tickets.</summary>
    public IEnumerable<string> Signers => Files(Trusted, SignerFile.End);

    /// <summary>Where the file of a signer belongs.</summary>
    public string SignerPath(string name) => Path.Combine(Trusted, name + SignerFile.End);

    /// <summary>Whether a path names a key or a token in the folder of the trusted ones.</summary>
    public bool IsTrustedFile(string path) => Path.GetExtension(path) is KeyFile.PublicEnd or TokenFile.End
        && Path.GetDirectoryName(Path.GetFullPath(path)) == Path.GetFullPath(Trusted) && File.Exists(path);

    /// <summary>The files of one kind in a folder, sorted.</summary>
    public static IEnumerable<string> Files(string folder, string end) => Directory.Exists(folder)
        ? Directory.EnumerateFiles(folder, "*" + end).Order(StringComparer.Ordinal)
        : [];

    /// <summary>Reads a CURVE key; null if the file is missing or holds none.</summary>
    public static KeyFile? ReadIfValid(string path)
    {
        try
        {
            return KeyFile.Read(path);
        }
        catch (KeyringException)
        {
            return null;
        }
    }

    /// <summary>Reads the file of a token; null if it is not valid.</summary>
    public static TokenFile? ReadToken(string path) =>
        TokenFile.Parse(UserText.Read(path), Path.GetFileNameWithoutExtension(path));

    /// <summary>Reads the file of a signer; null if it is not valid.</summary>
    public static SignerFile? ReadSigner(string path) =>
        SignerFile.Parse(UserText.Read(path), Path.GetFileNameWithoutExtension(path));

    /// <summary>The fingerprint of the key, token or signer in a file; null if the file is not valid.</summary>
    public static string? FingerprintOf(string path) => Path.GetExtension(path) switch
    {
        TokenFile.End => ReadToken(path)?.Fingerprint,
        SignerFile.End => ReadSigner(path)?.Fingerprint,
        _ => ReadIfValid(path)?.Fingerprint,
    };

    /// <summary>Whether a file is left over from a revocation that was copied from another keyring.</summary>
    public static bool IsRevoked(string path, Revocations revocations) =>
        FingerprintOf(path) is { } fingerprint && revocations.Contains(fingerprint);

    /// <summary>Leaves out the files of what is revoked.</summary>
    public IEnumerable<string> WithoutRevoked(IEnumerable<string> paths)
    {
        var revocations = Revocations.In(Trusted);
        return paths.Where(path => !IsRevoked(path, revocations));
    }

    /// <summary>Gives a replaced key, which is trusted until the rotation ends, the new rights of its owner.</summary>
    public static void UpdateReplacedKey(string trusted, string owner, Grant grant)
    {
        string path = Path.Combine(trusted, owner + OldMark + KeyFile.PublicEnd);
        ReadIfValid(path)?.Trust(path, grant);
    }

    /// <summary>After a change of a key or a token, says if its owner's other one has different rights.</summary>
    public void NoteOtherCredential(string file, Grant changed)
    {
        string path = Path.Combine(Trusted, file);
        if (!File.Exists(path))
            return;
        Grant? other = Path.GetExtension(path) == TokenFile.End ? ReadToken(path)?.Grant : ReadIfValid(path)?.Grant;
        if (other is not null && $"{other}" != $"{changed}")
            terminal.Error.WriteLine($"note: {path} is still trusted as {other}. To change that too, trust that file");
    }

    /// <summary>Ends the revocation of a key that is trusted again.</summary>
    public void Reinstate(string fingerprint)
    {
        if (Revocations.Remove(Trusted, fingerprint))
            terminal.Error.WriteLine($"note: this key was revoked. Copy all of {Trusted} to the servers to admit it");
    }

    /// <summary>Refuses a name that cannot be part of a file name.</summary>
    public static void CheckName(string text, string what)
    {
        if (!Chorus.Raft.NodeId.IsValidForNew(text))
            throw ChorusException.Usage($"'{text}' is not a valid name for {what}", ReplicaHostOptions.NameRule);
    }
}
