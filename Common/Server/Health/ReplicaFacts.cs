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
}

/// <summary>How a member replicates, as its leader sees it.</summary>
/// <param name="UnheardMicros">For how long it has not responded.</param>
/// <param name="StalledMicros">For how long it has lacked entries, and has stored none.</param>
internal readonly record struct MemberProgress(long UnheardMicros, long StalledMicros);
