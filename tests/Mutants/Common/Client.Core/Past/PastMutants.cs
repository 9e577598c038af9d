namespace Chorus;

/// <summary>Deliberate breakages of the answers about the past, which the simulator must find.</summary>
internal static class PastMutants
{
    public static bool
        // A write whose condition did not hold counts as a change.
        PastShowsRefusedWrites = false,
        // A key whose past no server has counts as missing.
        PastGapIsMissingKey = false,
        // A time is answered although no committed record is as late.
        OpenTimeAnswered = false,
        // A time of the clocks is taken for one of the log, although the notes say that they differ.
        ClockNotesIgnored = false;
}
