namespace Chorus.Common.Log;

/// <summary>
/// The file <c>keyring-used</c>, which marks the data of an encrypted cluster: a server's folder, a backup, and all
/// that is restored from those. Its line says whether the last start required tokens.
/// </summary>
internal static class KeyringUsedFile
{
    public const string Name = "keyring-used";

    /// <summary>The file in which a Logger notes the keys of its cluster.</summary>
    public const string ServerKeysName = "server-keys";

    /// <summary>The files that show a keyring. A Logger of 0.11.0 has left only the second.</summary>
    public static IReadOnlyList<string> Traces { get; } = [Name, ServerKeysName];

    private static ReadOnlySpan<byte> TokensRequired => "tokens required\n"u8;

    private static ReadOnlySpan<byte> TokensWaived => "tokens waived\n"u8;

    /// <summary>Writes the file, unless it says the same already.</summary>
    public static void Store(IStorage storage, bool areTokensWaived = false)
    {
        byte[] content = (areTokensWaived ? TokensWaived : TokensRequired).ToArray();
        if (!storage.Exists(Name) || !storage.ReadAll(Name).SequenceEqual(content))
            storage.Replace(Name, Name + ".tmp", content, isDraft: true);
    }

    /// <summary>Reads the content of the file.</summary>
    public static PortGuard Decode(ReadOnlySpan<byte> content)
    {
        if (content.SequenceEqual(TokensRequired))
            return PortGuard.TokensRequired;
        if (content.SequenceEqual(TokensWaived))
            return PortGuard.TokensWaived;
        return content.IsEmpty ? PortGuard.EarlierOpen : PortGuard.EarlierClosed;
    }
}

/// <summary>What a <see cref="KeyringUsedFile"/> says.</summary>
internal enum PortGuard
{
    /// <summary>No port served a caller without a token.</summary>
    TokensRequired,

    /// <summary>The server had <c>-auth=false</c>.</summary>
    TokensWaived,

    /// <summary>A release before 0.13.0 may have served callers without authentication.</summary>
    EarlierOpen,

    /// <summary>0.12.0 required a token or a client certificate, and did not note which.</summary>
    EarlierClosed,
}
