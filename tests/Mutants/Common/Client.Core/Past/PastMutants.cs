namespace Chorus;

/// <summary>Deliberate breakages of the answers about the past, which the simulator must find.</summary>
internal static class PastMutants
{
    public static bool
        // A write whose condition did not hold counts as a change.
        PastShowsRefusedWrites = false,
        // A key whose past no server has counts as missing.
        PastGapIsMissingKey = false;
}
