using System.Collections.Concurrent;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Port;

/// <summary>A limit that the clients of a Kafka port share, so that one of them can use it up for the others.</summary>
/// <param name="Problem">What has happened when it is reached.</param>
/// <param name="Cure">What an operator can do.</param>
internal sealed record KafkaLimit(string Problem, string Cure)
{
    public static readonly KafkaLimit Requests = new(
        "Kafka's requests have waited for the buffer budget",
        "Give the server more memory, or let producers send smaller requests");

    public static readonly KafkaLimit Responses = new(
        "Kafka's consumers have left too many responses unread",
        "Give the server more memory, or lower fetch.max.bytes of consumers that take long between polls");

    public static readonly KafkaLimit Offsets = new(
        "a topic has had no room for the offsets of a Kafka group",
        "Give applications a fixed group.id, and delete unused groups: Client consumer delete");

    public static readonly KafkaLimit Groups = new(
        "a Kafka group, or all groups together, have had no room for a member",
        "Use fewer members or subscriptions in a group, and stop groups that are not needed");

    public static readonly KafkaLimit Producers = new(
        "the table of Kafka's idempotent producers has been full",
        "Keep producers open instead of creating one for each message");
}

/// <summary>Counts how often the limits of a port were reached, for the metrics and for <c>doctor</c>. Thread-safe.
/// </summary>
internal sealed class KafkaLimits
{
    private const long RememberedMs = 3_600_000;

    private readonly ConcurrentDictionary<KafkaLimit, long> _reachedAtMs = [];
    private long _total;

    public void Note(KafkaLimit limit)
    {
        _reachedAtMs[limit] = Environment.TickCount64;
        Interlocked.Increment(ref _total);
    }

    /// <summary>Adds the count, and the limits that were reached within the last hour.</summary>
    public void AddTo(Status status)
    {
        status.Counters["chorus_kafka_limits_reached_total"] = (ulong)Interlocked.Read(ref _total);
        foreach ((KafkaLimit limit, long atMs) in _reachedAtMs)
        {
            if (Environment.TickCount64 - atMs < RememberedMs)
                status.ReachedLimits[limit.Problem] = limit.Cure;
        }
    }
}
