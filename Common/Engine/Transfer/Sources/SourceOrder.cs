namespace Chorus.Common.Transfer;

/// <summary>What a node wants from another one.</summary>
internal enum SourcePurpose
{
    /// <summary>Committed records as they come, and their history.</summary>
    Follow,

    /// <summary>The messages of a Logger's archive.</summary>
    Archive,

    /// <summary>What a replica lacks of the log, or of its message files.</summary>
    CatchUp,

    /// <summary>The same for a replica that would rather replay a long log than install a snapshot.</summary>
    Replay,

    /// <summary>Records in place of damaged ones.</summary>
    Repair,
}

/// <summary>What decides the rank of a source.</summary>
/// <param name="IsLogger">Otherwise it is a replica.</param>
/// <param name="IsLeader">As far as the node knows.</param>
/// <param name="IsPreferred">It is the named upstream; for an archive, the member that the log comes from.</param>
internal readonly record struct SourceTraits(bool IsLogger, bool IsLeader = false, bool IsPreferred = false);

/// <summary>Ranks the sources for each purpose. Failures do not count here; see <see cref="SourceHealth"/>.</summary>
/// <remarks>
/// The leader is spared, because it has enough to do. Loggers come late, because they get everything after the
/// replicas, and may be far away.
/// </remarks>
internal static class SourceOrder
{
    private const int Preferred = -1;

    /// <summary>Lower is better. Sources that are not preferred have 0 to 2.</summary>
    public static int RankOf(SourcePurpose purpose, SourceTraits source)
    {
        (int follower, int leader, int logger) = purpose switch
        {
            SourcePurpose.Follow or SourcePurpose.CatchUp => (0, 1, 2),
            SourcePurpose.Replay => (0, 2, 1),
            SourcePurpose.Archive or SourcePurpose.Repair => (0, 0, 1),
            _ => throw new ArgumentOutOfRangeException(nameof(purpose)),
        };
        if (source.IsPreferred)
            return Preferred;
        if (source.IsLogger)
            return logger;
        return source.IsLeader ? leader : follower;
    }
}
