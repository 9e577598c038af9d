using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>
/// Checks the start of a server against its <see cref="KeyringUsedFile"/>. A node that is alone has no peer whose
/// refusal would show that its keyring was forgotten at a restart.
/// </summary>
internal static class KeyringMarker
{
    /// <summary>The name of the file.</summary>
    public const string Name = KeyringUsedFile.Name;

    // A Logger of 0.11.0 has left only the second.
    private static readonly string[] Traces = [Name, RecordedServerKeys.Name];

    /// <summary>Refuses a start that would open the data, or lock out the applications of the last start.</summary>
    /// <exception cref="ChorusException">It would.</exception>
    public static void Check(string folder, bool usesKeys, TokenRule tokens)
    {
        string[] traces = [.. Traces.Select(name => Path.Combine(folder, name)).Where(File.Exists)];
        if (traces.Length == 0)
            return;
        if (!usesKeys)
        {
            throw ChorusException.Usage(
                $"{folder} was last used with a keyring, and without one every caller could read all of it",
                "Give the keyring with -keyring or CHORUS_KEYRING. If the server is to run without encryption from "
                    + $"now on, delete {string.Join(" and ", traces)}");
        }
        bool werePortsClosed = new FileInfo(Path.Combine(folder, Name)) is { Exists: true, Length: > 0 };
        if (tokens == TokenRule.Implied && !werePortsClosed)
        {
            throw ChorusException.Usage(
                "a keyring implies -auth, but this server may have served its HTTP, Kafka or memcached port without "
                    + "tokens, and would lock those callers out",
                "Give them tokens (Client access token), and add -auth. To leave the ports open, add -auth=false");
        }
    }

    /// <summary>Notes a start that has passed <see cref="Check"/>.</summary>
    public static void Note(IStorage storage, bool usesKeys, TokenRule tokens)
    {
        if (!usesKeys)
            return;
        try
        {
            KeyringUsedFile.Store(storage, arePortsClosed: tokens != TokenRule.Waived);
        }
        catch (DiskFullException)
        {
            // The next start tries again.
        }
    }
}

/// <summary>Whether the ports for HTTP, Kafka and memcached require a token, and why.</summary>
internal enum TokenRule
{
    /// <summary>The server has no keyring or no such port, or it requires client certificates.</summary>
    Unneeded,

    /// <summary>They do, because the server has a keyring.</summary>
    Implied,

    /// <summary>They do, by <c>-auth</c>.</summary>
    Required,

    /// <summary>They do not, by <c>-auth=false</c>.</summary>
    Waived,
}
