using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>Measures for how long a recorder has stood still, with or without records that it knows to lack.</summary>
/// <remarks>
/// The feed of a Logger says nothing about the cluster behind it. That Logger may be receiving a long record, which is
/// worth waiting for. Or it may have lost the replicas and follow this one, so that each finds the other's feed alive.
/// So a recorder that gets nothing asks the Logger that it follows when that last made progress, and takes over the
/// answer. An answer is dated by its question, so Loggers that ask each other in a circle cannot make it any younger.
/// See "Loggers that follow Loggers" in docs/design/copying.md.
/// </remarks>
internal sealed class RecorderProgress(RecordLog log, LogFollower follower, long startMicros)
{
    // It asks the Logger that it follows if it has made no progress for so long, and otherwise now and then.
    private const long QuietMicros = 1_000_000;
    private const long AskMicros = 5_000_000;

    // A part of a record counts for so long after it has come.
    private const long PartMicros = 500_000;

    private LogIndex _durable;

    /// <summary>When it last got a part of a record, or lacked none that it knew of.</summary>
    public long DeliveredAtMicros { get; private set; } = startMicros;

    /// <summary>When it last got a part of a record, or heard a source that would know of a new one.</summary>
    public long ConnectedAtMicros { get; private set; } = startMicros;

    /// <summary>The earlier of the two.</summary>
    public long ProgressAtMicros => Math.Min(DeliveredAtMicros, ConnectedAtMicros);

    /// <summary>Called several times a second.</summary>
    public void Watch(Configuration members, bool isFetchingSnapshot, long nowMicros)
    {
        bool isWritten = log.LastIndex == log.DurableIndex;
        bool isGetting =
            isFetchingSnapshot || log.DurableIndex != _durable || (isWritten && follower.IsReceiving(PartMicros));
        _durable = log.DurableIndex;
        if (isGetting || (isWritten && follower.HighestCommit <= _durable))
            DeliveredAtMicros = nowMicros;
        ConnectedAtMicros = isGetting ? nowMicros : Math.Max(ConnectedAtMicros, HeardClusterAt(members));
        if (follower.Followed is not { Role: FeedRole.Logger } source)
            return;
        if (nowMicros - ProgressAtMicros >= QuietMicros || nowMicros - source.AskedAtMicros >= AskMicros)
            follower.Ask(source);
        if (source.Answer?.ProgressAtMicros is not { } progressAtMicros)
            return;
        ConnectedAtMicros = Math.Max(ConnectedAtMicros, progressAtMicros);
        if (isWritten && source.Commit == _durable)
            DeliveredAtMicros = Math.Max(DeliveredAtMicros, progressAtMicros);
    }

    // The feed of a replica that is cut off from the majority is alive, too. A named upstream is trusted if it does not
    // tell its progress, because it is a replica or a Logger of 0.10.0.
    private long HeardClusterAt(Configuration members)
    {
        bool IsVoter(FeedSource source) => members.Voters.Any(voter => voter.Value == source.Who.Id);
        bool hearsMajority = 2 * follower.Heard.Count(IsVoter) > members.Voters.Count;
        return follower.Heard
            .Where(source => source.Role == FeedRole.Leader || (hearsMajority && IsVoter(source))
                || (source.Who.IsPreferred && source.Answer?.ProgressAtMicros is null))
            .Select(source => source.HeardMicros).DefaultIfEmpty(long.MinValue).Max();
    }
}
