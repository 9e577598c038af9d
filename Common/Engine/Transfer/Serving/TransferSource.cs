using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Google.Protobuf;

namespace Chorus.Common.Transfer;

/// <summary>What one transfer service serves.</summary>
internal sealed record TransferSource
{
    /// <summary>Name of the node.</summary>
    public required string Id { get; init; }

    /// <summary>Whether it is a logger; otherwise a replica.</summary>
    public bool IsLogger { get; init; }

    /// <summary>What may be read of its log.</summary>
    public required LogView View { get; init; }

    /// <summary>The directory of the log; only read.</summary>
    public required IStorage Storage { get; init; }

    /// <summary>
    /// What the state machine held before entry 1, in words. An observer learns it when its cluster lets it in.
    /// </summary>
    public string StateBase { get; set; } = "";

    /// <summary>The <see cref="ClusterAncestors"/>. An observer learns them in the same way.</summary>
    internal ByteString Ancestors { get; set; } = ByteString.Empty;

    /// <summary>Takes what observers report; null: reports are ignored.</summary>
    public ObserverReports? Reports { get; init; }

    /// <summary>How it follows its cluster; null: it is no observer.</summary>
    public FollowingView? Following { get; init; }

    /// <summary>Its newest snapshot, in the directory of the log; null: it takes none.</summary>
    public SnapshotView? Snapshots { get; init; }

    /// <summary>The state machine's file; null: there is none, or it is not open yet.</summary>
    public IImageSource? Image { get; set; }

    /// <summary>Its topics; null: it stores none, or has not started yet.</summary>
    internal ITopicSource? Topics { get; set; }

    /// <summary>Adds a Logger's findings to a description that is otherwise complete. Any thread.</summary>
    internal Action<LogDescription>? Examine { get; init; }

    /// <summary>The body of a Describe that asks for <see cref="ListGrants"/> instead of the description.</summary>
    internal static ReadOnlySpan<byte> GrantsQuestion => "grants"u8;

    /// <summary>Lists the callers that the node admits. Any thread.</summary>
    internal Func<GrantList>? ListGrants { get; set; }

    /// <summary>What the node says of its log and of itself. Any thread.</summary>
    /// <param name="extent">What may be read.</param>
    public LogDescription Describe(LogExtent extent)
    {
        var description = new LogDescription
        {
            Id = Id,
            ClusterId = ByteString.CopyFrom(extent.ClusterId.ToByteArray()),
            Kind = IsLogger ? "logger" : "replica",
            FirstIndex = extent.First.Value,
            LastIndex = extent.Limit.Index.Value,
            LastTerm = extent.Limit.Term.Value,
            LastChain = extent.Limit.Chain,
            LastTimeMicros = extent.Limit.TimeMicros,
            StateBase = StateBase,
            Ancestors = Ancestors,
            Leaderless = View.IsLeaderless,
            Leads = View.Leads,
            Members = { View.Configuration.All.Select(MemberMessage.Of) },
            Following = Describe(Following?.Newest),
            SnapshotIndex = Snapshots?.Newest?.Index.Value ?? 0,
        };
        Topics?.Describe(description);
        Examine?.Invoke(description);
        return description;
    }

    /// <summary>Why a logger has no log yet: a description without a cluster. Null if it has not said.</summary>
    internal LogDescription? DescribeWithoutLog() => Describe(Following?.Newest) is { } following
        ? new LogDescription { Id = Id, Kind = "logger", Following = following }
        : null;

    internal static Following? Describe(FollowingReport? report)
    {
        if (report is null)
            return null;
        var following = new Following
        {
            State = report.State,
            Why = report.Why,
            Cure = report.Cure,
            Notice = report.Notice,
            Upstreams = { report.Upstreams },
            Source = report.Source,
            IsDetoured = report.IsDetoured,
            HearsOnlyFollowers = report.HearsOnlyFollowers,
            CommitIndex = report.Commit.Value,
        };
        // The report may be that old by now, and Loggers that ask each other in a circle must not gain time.
        if (report.ContactAgeMicros is { } contactAge)
            following.ContactAgeMicros = contactAge + FollowingView.IntervalMicros;
        if (report.ReceiptAgeMicros is { } receiptAge)
            following.ReceiptAgeMicros = receiptAge + FollowingView.IntervalMicros;
        foreach (KeyValuePair<string, long> counter in report.Counters)
            following.Counters.Add(counter.Key, (ulong)counter.Value);
        return following;
    }
}
