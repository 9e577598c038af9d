using Chorus.Common.Log;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>
/// Checks the start of a server against its <see cref="KeyringUsedFile"/>. A node that is alone has no peer whose
/// refusal would show that its keyring was forgotten at a restart.
/// </summary>
internal static class KeyringMarker
{
    /// <summary>The name of the file.</summary>
    public const string Name = KeyringUsedFile.Name;

    /// <summary>The files that mark a folder as one of an encrypted cluster.</summary>
    public static string[] FindTraces(string folder) =>
        [.. KeyringUsedFile.Traces.Select(name => Path.Combine(folder, name)).Where(File.Exists)];

    /// <summary>Refuses a start that would open the data, or lock out the applications of the last start.</summary>
    /// <param name="folder">The server's data.</param>
    /// <param name="keyring">The folder of its keys; null: it has none.</param>
    /// <param name="tokens">What its flags say.</param>
    /// <exception cref="ChorusException">It would.</exception>
    /// <exception cref="KeyringException">It would, because a key has no role.</exception>
    public static void Check(string folder, string? keyring, TokenRule tokens)
    {
        string[] traces = FindTraces(folder);
        if (traces.Length == 0)
            return;
        if (keyring is null)
        {
            throw ChorusException.Usage(
                $"{folder} was last used with a keyring, and without one every caller could read all of it",
                "Give the keyring with -keyring or CHORUS_KEYRING. If the server is to run without encryption from "
                    + $"now on, delete {string.Join(" and ", traces)}");
        }
        PortGuard last = ReadGuard(Path.Combine(folder, Name));
        bool mayLockOut = tokens switch
        {
            TokenRule.Implied => last is PortGuard.TokensWaived or PortGuard.EarlierOpen,
            TokenRule.ImpliedBesideCertificates => last != PortGuard.TokensRequired,
            _ => false,
        };
        if (mayLockOut)
        {
            string without = tokens == TokenRule.Implied ? "without tokens" : "to callers with only a certificate";
            throw ChorusException.Usage(
                "a keyring implies -auth, but this server may have served its HTTP, Kafka or memcached port "
                    + $"{without}, and would lock those callers out",
                "Give them tokens (Client access token), and add -auth. To go on without tokens, add -auth=false");
        }
        // Only an earlier release has admitted such keys. Later, a stray file must not keep a server from starting.
        if (last is PortGuard.EarlierOpen or PortGuard.EarlierClosed)
            TrustedKeys.RequireRoles(keyring);
    }

    /// <summary>Notes a start that has passed <see cref="Check"/>.</summary>
    public static void Note(IStorage storage, bool usesKeys, TokenRule tokens)
    {
        if (!usesKeys)
            return;
        try
        {
            KeyringUsedFile.Store(storage, areTokensWaived: tokens == TokenRule.Waived);
        }
        catch (DiskFullException)
        {
            // The next start tries again.
        }
    }

    private static PortGuard ReadGuard(string path) =>
        KeyringUsedFile.Decode(File.Exists(path) ? File.ReadAllBytes(path) : []);
}

/// <summary>Whether the ports for HTTP, Kafka and memcached require a token, and why.</summary>
internal enum TokenRule
{
    /// <summary>The server has no keyring or no such port.</summary>
    Unneeded,

    /// <summary>They do, because the server has a keyring.</summary>
    Implied,

    /// <summary>The same with <c>-tls-client-ca</c>, which before 0.13.0 took the place of tokens.</summary>
    ImpliedBesideCertificates,

    /// <summary>They do, by <c>-auth</c>.</summary>
    Required,

    /// <summary>They do not, by <c>-auth=false</c>.</summary>
    Waived,
}
