namespace Chorus.Common.Log;

/// <summary>
/// The file <c>keyring-used</c>, which marks the data of an encrypted cluster: a server's folder, a backup, and all
/// that is restored from those.
/// </summary>
/// <remarks>
/// The file has a line if the last start served no port without authentication. It is empty after
/// <c>-auth=false</c>, and after releases in which a keyring did not imply tokens.
/// </remarks>
internal static class KeyringUsedFile
{
    public const string Name = "keyring-used";

    private static ReadOnlySpan<byte> PortsClosed => "ports closed\n"u8;

    /// <summary>Writes the file, unless it says the same already.</summary>
    public static void Store(IStorage storage, bool arePortsClosed = true)
    {
        byte[] content = arePortsClosed ? PortsClosed.ToArray() : [];
        if (!storage.Exists(Name) || !storage.ReadAll(Name).SequenceEqual(content))
            storage.Replace(Name, Name + ".tmp", content, isDraft: true);
    }
}
