using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>Where an observer shows how it follows its cluster. Written by its loop, read by any thread.</summary>
internal sealed class FollowingView
{
    /// <summary>The time between two reports.</summary>
    internal const long IntervalMicros = 250_000;

    private volatile FollowingReport? _newest;

    /// <summary>What was shown last; null before the first.</summary>
    public FollowingReport? Newest => _newest;

    /// <summary>Shows a new report.</summary>
    public void Show(FollowingReport report) => _newest = report;
}

/// <summary>How an observer follows its cluster, for operators. Never changes.</summary>
internal sealed record FollowingReport
{
    /// <summary>Where it stands, in words: <c>live</c>, <c>catching up</c>, <c>removed</c>.</summary>
    public required string State { get; init; }

    /// <summary>Why it records nothing; empty while it does.</summary>
    public string Why { get; init; } = "";

    /// <summary>What to do about <see cref="Why"/>.</summary>
    public string Cure { get; init; } = "";

    /// <summary>What an operator should know although it records; empty: nothing.</summary>
    internal string Notice { get; init; } = "";

    /// <summary>Its named upstream, that one's upstream, and so on.</summary>
    internal IReadOnlyList<string> Upstreams { get; init; } = [];

    /// <summary>See <see cref="Protocol.Following.IsDetoured"/>.</summary>
    internal bool IsDetoured { get; init; }

    /// <summary>The time since it last got records or heard its cluster; null while it has no recorder.</summary>
    internal long? ContactAgeMicros { get; init; }

    /// <summary>Whether that contact says nothing about writes which a majority has acknowledged since.</summary>
    internal bool HearsOnlyFollowers { get; init; }

    /// <summary>The time since it last got a part of a record; null if it has not.</summary>
    internal long? ReceiptAgeMicros { get; init; }

    /// <summary>Whether its disk has no room for the next file.</summary>
    internal bool IsDiskFull { get; init; }

    /// <summary>Whether its disk has made no progress for ten seconds.</summary>
    internal bool DiskHangs { get; init; }

    /// <summary>How long most recent flushes took at least; 0 unless its disk is slow.</summary>
    internal long SlowFlushMicros { get; init; }

    /// <summary>How far its clock is ahead of the time in the log; 0 unless that is over a minute either way.</summary>
    internal long ClockAheadMs { get; init; }

    /// <summary>Name of the source that it follows; empty when there is none.</summary>
    public string Source { get; init; } = "";

    /// <summary>Last index that it knows to be committed.</summary>
    public LogIndex Commit { get; init; }

    /// <summary>What it has counted since its start, by the names that metrics use.</summary>
    public IReadOnlyList<KeyValuePair<string, long>> Counters { get; init; } = [];
}
