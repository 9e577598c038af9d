using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Groups;

/// <summary>All that the rules of Kafka's groups know of the world, so that the simulator can run them.</summary>
internal interface IKafkaGroupStore
{
    /// <summary>The wall clock, in microseconds since 1970.</summary>
    long NowMicros { get; }

    /// <summary>Sends a command to the cluster that serves its key. Failures are results.</summary>
    ValueTask<ClientResult> WriteAsync(byte[] command, CancellationToken cancellation);

    /// <summary>The same for a query.</summary>
    ValueTask<ClientResult> ReadAsync(byte[] query, ReadMode reads, CancellationToken cancellation);

    /// <summary>Waits.</summary>
    Task DelayAsync(long ms, CancellationToken cancellation);

    /// <summary>Lists the topics of all clusters that answer.</summary>
    async ValueTask<IReadOnlyList<TopicInfo>> ListTopicsAsync(CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query("", new TopicQuery { Prefix = true });
        ClientResult result = await ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
        return result.IsOk ? TopicList.Parser.ParseFrom(result.Payload.Span).Topics : [];
    }

    /// <summary>The first message that a consumer can read, also from a Logger; null if that is unknown.</summary>
    ValueTask<long?> FindFirstAsync(TopicInfo topic, int partition, CancellationToken cancellation) =>
        new((long)topic.Partitions[partition].First);

    /// <summary>Logs what an operator should know, and for which Kafka's responses have no room.</summary>
    void Warn(string message)
    {
    }

    /// <summary>Reports that a group has no room, where no response says so.</summary>
    void NoteFullGroup(string consequence) => Warn(consequence);

    /// <summary>Reports that a topic has no room for the offsets of another group.</summary>
    void NoteFullTopic(string consequence)
    {
    }
}

/// <summary>The requests that the rules of Kafka's groups send.</summary>
internal static class KafkaGroupRequests
{
    /// <summary>How many topics of one request are read or written at a time.</summary>
    public const int TopicsAtOnce = 32;

    // All topics of a subscription are looked up within one heartbeat, for which librdkafka waits three seconds.
    private const int LookupsAtOnce = 256;

    /// <summary>Sends a command.</summary>
    public static async ValueTask<KafkaGroupReply> ChangeAsync(
        this IKafkaGroupStore store, byte[] command, CancellationToken cancellation) =>
        ReplyOf(await store.WriteAsync(command, cancellation).ConfigureAwait(false));

    /// <summary>Sends a linearizable query.</summary>
    /// <returns>The reply, and the version of the state that gave it.</returns>
    public static async ValueTask<(KafkaGroupReply Reply, ulong Version)> AskAsync(
        this IKafkaGroupStore store, byte[] query, CancellationToken cancellation)
    {
        ClientResult result = await store.ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
        KafkaGroupReply reply = ReplyOf(result);
        return (reply, unchecked(result.Index + (ulong)reply.VersionOffset));
    }

    /// <summary>Finds a topic, with the consumer of a group unless that name is empty; null if there is none.</summary>
    public static async ValueTask<(TopicInfo? Topic, KafkaGroupError Error)> FindTopicAsync(
        this IKafkaGroupStore store, string topic, string group, ReadMode reads, CancellationToken cancellation)
    {
        if (TopicRules.CheckName("topic", topic) is not null)
            return (null, KafkaGroupError.None);
        byte[] query = TopicCommand.Query(topic, new TopicQuery { Consumers = group.Length > 0, Consumer = group });
        ClientResult result = await store.ReadAsync(query, reads, cancellation).ConfigureAwait(false);
        return result.IsOk
            ? (TopicList.Parser.ParseFrom(result.Payload.Span).Topics.FirstOrDefault(), KafkaGroupError.None)
            : (null, KafkaGroupError.CoordinatorNotAvailable);
    }

    /// <summary>The same for several topics: those that exist and could be read, and whether all could.</summary>
    public static async Task<(Dictionary<string, TopicInfo> Topics, bool IsComplete)> FindTopicsAsync(
        this IKafkaGroupStore store, IEnumerable<string> topics, string group, ReadMode reads,
        CancellationToken cancellation)
    {
        Dictionary<string, TopicInfo> found = [];
        bool isComplete = true;
        foreach (string[] some in topics.Chunk(LookupsAtOnce))
        {
            foreach ((TopicInfo? topic, KafkaGroupError error) in await Task
                .WhenAll(some.Select(name => store.FindTopicAsync(name, group, reads, cancellation).AsTask()))
                .ConfigureAwait(false))
            {
                isComplete &= error == KafkaGroupError.None;
                if (topic is not null)
                    found[topic.Name] = topic;
            }
        }
        return (found, isComplete);
    }

    /// <summary>Logs that a group was refused because Chorus' own members have its consumer.</summary>
    public static void WarnOfOwnMembers(this IKafkaGroupStore store, string group, string topic) =>
        store.Warn(OwnMembersText(group, topic));

    /// <summary>The cause and the fix of that.</summary>
    public static string OwnMembersText(string group, string topic) =>
        $"consumer {group} of topic {topic} is a work queue or has members that use Chorus' own client, so Kafka's "
        + "cannot use it; stop those first, or choose another group.id";

    /// <summary>Reads a response. Every request may be repeated, so an unknown outcome is a retriable error.</summary>
    public static KafkaGroupReply ReplyOf(in ClientResult result) => result.IsAnswer
        ? KafkaGroupReply.Parser.ParseFrom(result.Payload.Span)
        : new KafkaGroupReply
        {
            Error = result.Code == Code.TooLarge
                ? KafkaGroupError.GroupMaxSizeReached
                : KafkaGroupError.CoordinatorNotAvailable,
        };
}
