using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>Why a source is left, or not asked for history.</summary>
internal enum SourceTrouble : byte
{
    None,
    Silent,
    Behind,
    Stalled,
    Malformed,
    Foreign,
    WrongChain,
    NoTransfer,
}

/// <summary>A source as a subscriber knows it.</summary>
internal sealed class FeedSource(FollowSource who, ulong tie, LogFollowerOptions options)
{
    private LogIndex _commitOfHeartbeat;

    public FollowSource Who { get; set; } = who;

    /// <summary>Whether it is a Logger's named upstream. Other subscribers prefer a source only by its rank.</summary>
    public bool IsUpstream => options.WaitsForUpstream && Who.IsPreferred;

    /// <summary>Whether it is a named upstream that its own followers may be feeding.</summary>
    public bool IsDetoured => IsUpstream && Answer is { IsDetoured: true };

    /// <summary>Decides between sources that are equally good.</summary>
    public ulong Tie { get; } = tie;

    public FeedInterest Interest { get; set; }

    /// <summary>Whether it has ever said something that can be used.</summary>
    public bool HasSpoken { get; private set; }

    /// <summary>Whether it was left for its silence, and its feed has brought nothing since.</summary>
    public bool HasFallenSilent { get; set; }

    /// <summary>When it last did.</summary>
    public long HeardMicros { get; set; }

    public FeedRole Role { get; private set; }

    /// <summary>What it says to be committed.</summary>
    public LogIndex Commit { get; private set; }

    /// <summary>What the heartbeat before the last one said: everything up to there has been published since.</summary>
    public LogIndex CommitBefore { get; private set; }

    /// <summary>When records last came from it, live or fetched.</summary>
    public long SentMicros { get; set; } = long.MinValue / 2;

    /// <summary>When a <see cref="CommitProbe"/> last asked it.</summary>
    public long AskedAtMicros { get; set; } = long.MinValue / 2;

    /// <summary>Its last answer; null if there was none.</summary>
    public CommitAnswer? Answer { get; set; }

    /// <summary>Counts the times that it was left for cause. During a pause it is not used at all.</summary>
    public SourceHealth Health { get; } = new(options.AvoidMicros, options.AvoidMicrosMax);

    /// <summary>The same for fetches of history alone.</summary>
    public SourceHealth FetchHealth { get; } = new(options.AvoidMicros, options.AvoidMicrosMax);

    /// <summary>Whether its log was found to be another one, the last time that this was seen.</summary>
    public bool HasWrongChain { get; set; }

    /// <summary>First index that it keeps, where it refused to send older ones; else 0.</summary>
    public LogIndex FirstKept { get; set; }

    /// <summary>Index of the snapshot that it offered together with <see cref="FirstKept"/>; 0: none.</summary>
    public LogIndex Snapshot { get; set; }

    /// <summary>What was last said about it, and when: the same is not said again at once.</summary>
    public SourceTrouble SaidTrouble { get; set; }

    public long SaidMicros { get; set; }

    /// <summary>The last trouble in words; empty when there was none.</summary>
    public string Trouble { get; set; } = "";

    /// <inheritdoc cref="SourceOrder.RankOf"/>
    public int Rank => SourceOrder.RankOf(
        SourcePurpose.Follow, new(Who.IsLogger || Role == FeedRole.Logger, Role == FeedRole.Leader, Who.IsPreferred));

    /// <summary>Takes what a message says about its publisher.</summary>
    public void Heard(in FeedHeader header, long nowMicros)
    {
        HeardMicros = nowMicros;
        Role = header.Role;
        if (header.Kind == FeedMessageKind.Heartbeat)
        {
            // What the first one knows was published before anybody listened.
            CommitBefore = HasSpoken ? _commitOfHeartbeat : header.Commit;
            _commitOfHeartbeat = header.Commit;
        }
        HasSpoken = true;
        HasFallenSilent = false;
        Commit = header.Commit;
    }

    /// <summary>It delivered what continues the log: nothing is held against it any more.</summary>
    public void Delivered()
    {
        Health.Succeed();
        FetchHealth.Succeed();
        HasWrongChain = false;
        FirstKept = LogIndex.Zero;
        Trouble = "";
    }
}
