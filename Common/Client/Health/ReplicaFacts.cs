using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>What a replica has observed over time, and so cannot be read from the other fields of its status.</summary>
internal sealed record ReplicaFacts
{
    /// <summary>For how long it has known no leader.</summary>
    public long LeaderlessMicros { get; init; }

    /// <summary>For how long it has applied nothing, although more is committed.</summary>
    public long ApplyStallMicros { get; init; }

    /// <summary>Whether it has yet to apply what was committed when it first heard of a leader.</summary>
    public bool IsStarting { get; init; }

    /// <summary>Whether its leader keeps saying that it gets no responses.</summary>
    public bool IsUnheard { get; init; }

    /// <summary>Of a leader with a full disk: for how long it has turned writes away, and has committed none.</summary>
    public long DiskRefusalMicros { get; init; }

    /// <summary>Whether it has recently refused a write at the memory quota, and has freed nothing since.</summary>
    public bool RefusesAtQuota { get; init; }

    /// <summary>Of a leader: the other voters and learners, by name.</summary>
    public IReadOnlyDictionary<string, MemberProgress> Members { get; init; } =
        new Dictionary<string, MemberProgress>();

    /// <summary>The nodes of other clusters that have called it within the last hour.</summary>
    public IReadOnlyList<string> ForeignCallers { get; init; } = [];

    public ProcessFacts Process { get; init; } = new();

    /// <summary>As much of this as the status of a replica before 0.7.0 shows.</summary>
    public static ReplicaFacts OfReleased(Status status) => new()
    {
        LeaderlessMicros = status.Leader.Length == 0 ? long.MaxValue : 0,
        Members = status.Members.Where(member => !member.RecentlyActive).DistinctBy(member => member.Member.Id)
            .ToDictionary(member => member.Member.Id, member => new MemberProgress(UnheardMicrosOf(member), 0)),
        Process = new ProcessFacts { TlsProblem = status.TlsProblem, TlsCure = status.TlsCure },
    };

    // The length of a silence is reported only for voters.
    private static long UnheardMicrosOf(MemberStatus inactive) =>
        inactive.Member.Kind == Member.Types.Kind.Voter ? (long)inactive.SilentMs * 1_000 : long.MaxValue;
}

/// <summary>How a member replicates, as its leader sees it.</summary>
/// <param name="UnheardMicros">For how long it has not responded.</param>
/// <param name="StalledMicros">For how long it has lacked entries, and has stored none.</param>
internal readonly record struct MemberProgress(long UnheardMicros, long StalledMicros);
