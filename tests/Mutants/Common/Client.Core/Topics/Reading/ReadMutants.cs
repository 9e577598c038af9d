namespace Chorus;

/// <summary>Deliberate breakages of the rules of reading, which the simulator must find.</summary>
internal static class ReadMutants
{
    public static bool
        // A Logger that does not respond counts as lacking the messages.
        SilentLoggersAreGaps = false,
        // So does one that has yet to download them.
        DownloadsAreGaps = false,
        // A search for a time begins at the replicas.
        SeeksIgnoreLoggers = false,
        // A reader whose Logger fails goes on at the first offset that the replicas have named earlier.
        OldFirstOffsetsTrusted = false;
}
