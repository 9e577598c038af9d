using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>What a recorder speaks to the world through.</summary>
internal sealed record RecorderPorts
{
    /// <summary>The feeds that it follows.</summary>
    public required IFeedInlet Inlet { get; init; }

    /// <summary>For history, and for reports.</summary>
    public required ITransferClientTransport Transfer { get; init; }

    /// <summary>Its own feed: what it has made durable; null when it publishes none.</summary>
    public IFeedOutlet? Feed { get; init; }

    /// <summary>See <see cref="FeedPublisher.Groups"/>.</summary>
    internal Func<byte[]?>? Groups { get; init; }

    /// <summary>Where other threads see what they may read of its record; null when nobody does.</summary>
    public LogView? View { get; init; }

    /// <summary>Where other threads see how it follows; null when nobody does.</summary>
    public FollowingView? Following { get; init; }

    /// <summary>First index that a running transfer still needs; null when nobody fetches.</summary>
    public Func<LogIndex>? LowestPinned { get; init; }

    /// <summary>First index that must be kept however long the log becomes; null: there is none.</summary>
    internal Func<LogIndex>? FirstNeeded { get; init; }

    /// <summary>Whether a bucket's log ends after the record, so that waiting at a gap would upload nothing.</summary>
    internal Func<bool>? IsCopyAhead { get; init; }

    /// <summary>How much of the log to cut for disk space, before <see cref="FirstNeeded"/>.</summary>
    internal Func<long>? ShortageBytes { get; init; }

    /// <summary>What it reports of its messages; null: it archives none.</summary>
    internal Func<CopyReport>? Copied { get; init; }

    /// <summary>See <see cref="ObserverReport.Findings"/>. It must not block; null: none are reported.</summary>
    internal Func<ulong>? Findings { get; init; }

    /// <summary>See <see cref="ObserverReport.History"/>. It must not block; null: none is reported.</summary>
    internal Func<HistoryReport>? History { get; init; }

    /// <summary>What other observers that follow this one have reported; null when nobody takes reports.</summary>
    public ObserverReports? Reports { get; init; }

    /// <summary>The snapshot before its record; null: the record can only begin at index 1.</summary>
    internal RecordBasePorts? Base { get; init; }

    /// <summary>Time.</summary>
    public required IClock Clock { get; init; }
}
