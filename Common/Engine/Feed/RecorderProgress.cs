using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>Knows when a recorder last got records, and when it was last in touch with its cluster.</summary>
/// <remarks>
/// The feed of a Logger says nothing about the cluster behind it. That Logger may be receiving a long record, which is
/// worth waiting for. Or it may have lost the replicas and follow this one, so that each finds the other's feed alive.
/// So a recorder that gets nothing asks the Logger that it follows for both times, and takes them over. An answer is
/// dated by its question, so Loggers that ask each other in a circle cannot make it any younger. See "Loggers that
/// follow Loggers" in docs/design/copying.md.
/// </remarks>
internal sealed class RecorderProgress(RecordLog log, LogFollower follower, long startMicros)
{
    /// <summary>After so long without contact, a recorder near the replicas calls itself cut off.</summary>
    public const long IsolationMicros = 6_000_000;

    // It asks the Logger that it follows if it has made no progress for so long, and otherwise now and then.
    private const long QuietMicros = 1_000_000;
    private const long AskMicros = 5_000_000;

    // A part of a record counts for so long after it has come.
    private const long PartMicros = 500_000;

    // Beyond this the process was not running, and could not have heard anybody.
    private const long PauseMicros = 1_000_000;

    private LogIndex _durable = log.DurableIndex;
    private long _watchedAtMicros = startMicros;

    /// <summary>When it last got a part of a record; null if it has not.</summary>
    public long? ReceivedAtMicros { get; private set; }

    /// <summary>The same, or when it last lacked no record that it knew of.</summary>
    public long DeliveredAtMicros { get; private set; } = startMicros;

    /// <summary>When it last got a part of a record, or heard a source that would know of a new record.</summary>
    /// <remarks>A start is no contact, or the followers of a Logger that restarts would call themselves live.</remarks>
    public long ContactAtMicros { get; private set; } = startMicros - IsolationMicros;

    /// <summary>Whether its contact, also through other Loggers, ends at a follower, which may be cut off.</summary>
    public bool HearsOnlyFollowers { get; private set; }

    /// <summary>When it began to look for the cluster.</summary>
    public long StartMicros { get; } = startMicros;

    /// <summary>Called several times a second.</summary>
    public void Watch(Configuration members, bool isFetchingSnapshot, long nowMicros)
    {
        if (nowMicros - _watchedAtMicros > PauseMicros)
            ContactAtMicros += nowMicros - _watchedAtMicros;
        _watchedAtMicros = nowMicros;
        bool isWritten = log.LastIndex == log.DurableIndex;
        if (log.DurableIndex != _durable || (isWritten && follower.IsReceiving(PartMicros)))
            ReceivedAtMicros = DeliveredAtMicros = ContactAtMicros = nowMicros;
        _durable = log.DurableIndex;
        if (isFetchingSnapshot || (isWritten && follower.HighestCommit <= _durable))
            DeliveredAtMicros = nowMicros;
        ContactAtMicros = isFetchingSnapshot ? nowMicros : Math.Max(ContactAtMicros, HeardClusterAt(members));
        HearsOnlyFollowers = !follower.Heard.Any(one => one.Role == FeedRole.Leader) && !HearsMajority(members)
            && follower.Followed is not { Role: FeedRole.Logger, Answer.HearsOnlyFollowers: false };
        if (follower.Followed is { Role: FeedRole.Logger } source)
            TakeOver(source, hasAll: isWritten && source.Commit == _durable, nowMicros);
    }

    private void TakeOver(FeedSource source, bool hasAll, long nowMicros)
    {
        long quietMicros = nowMicros - Math.Min(DeliveredAtMicros, ContactAtMicros);
        if (quietMicros >= QuietMicros || nowMicros - source.AskedAtMicros >= AskMicros)
            follower.Ask(source);
        ContactAtMicros = Math.Max(ContactAtMicros, source.Answer?.ContactAtMicros ?? long.MinValue);
        if (!hasAll || source.Answer?.ReceivedAtMicros is not { } receivedAtMicros)
            return;
        ReceivedAtMicros = Math.Max(ReceivedAtMicros ?? long.MinValue, receivedAtMicros);
        DeliveredAtMicros = Math.Max(DeliveredAtMicros, receivedAtMicros);
    }

    // The feed of a replica that is cut off from the majority is alive, too. A named upstream is trusted if it does not
    // tell its contact, because it is a replica.
    private long HeardClusterAt(Configuration members)
    {
        bool hearsMajority = HearsMajority(members);
        return follower.Heard
            .Where(source => source.Role == FeedRole.Leader || (hearsMajority && IsVoter(source, members))
                || (source.Who.IsPreferred && source.Answer?.ContactAtMicros is null))
            .Select(source => source.HeardMicros).DefaultIfEmpty(long.MinValue).Max();
    }

    private bool HearsMajority(Configuration members) =>
        2 * follower.Heard.Count(source => IsVoter(source, members)) > members.Voters.Count;

    private static bool IsVoter(FeedSource source, Configuration members) =>
        members.Voters.Any(voter => voter.Value == source.Who.Id);
}
