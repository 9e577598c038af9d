using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;

namespace Chorus.Simulation.KafkaClients;

/// <summary>Where a consumer goes on in a partition, and the leader epoch of the message before that.</summary>
internal sealed record Position(int Partition, long Offset, int Epoch);

/// <summary>What a Fetch gives for one partition.</summary>
internal sealed record Fetched(Position Asked, KafkaError Error, StoredMessage[] Messages);

/// <summary>A response, with the topic as the door has found it.</summary>
internal sealed record TopicResponse<T>(TopicInfo Topic, T[] Partitions);

/// <summary>
/// Answers the Fetch and OffsetForLeaderEpoch of one connection by the port's rules. The messages come from the ledger;
/// the runs with topics check those that replicas serve. A response is null if the topic was not found.
/// </summary>
internal sealed class DoorReads(KafkaWorld world, Door door)
{
    private const int MessagesMax = 20;

    private readonly FetchPositions _positions = new();

    /// <summary>Fetches for a client that takes an epoch for the present one.</summary>
    public async Task<TopicResponse<Fetched>?> FetchAsync(Position[] positions, int epoch) =>
        await FindAsync() is { } topic ? new(topic, [.. positions.Select(one => Fetch(topic, one, epoch))]) : null;

    /// <summary>Gives each position the offset at which its epoch has ended.</summary>
    public async Task<TopicResponse<Position>?> EndEpochsAsync(Position[] positions) =>
        await FindAsync() is { } topic ? new(topic, [.. positions.Select(one => EndEpoch(topic, one))]) : null;

    private async Task<TopicInfo?> FindAsync()
    {
        (TopicInfo? topic, _) = await door.FindTopicAsync(KafkaWorld.Topic, group: "", ReadMode.Index, default);
        // A replica serves no messages for an id that is outdated.
        return topic?.Id == world.Cluster.State.Topics.Find(KafkaWorld.Topic)?.Id ? topic : null;
    }

    private Fetched Fetch(TopicInfo topic, Position asked, int epoch)
    {
        if (world.Messages.Contents.Partitions.ElementAtOrDefault(asked.Partition) is not { } stored)
            return new(asked, KafkaError.UnknownTopicOrPartition, []);
        if (_positions.IsFenced(topic, epoch, world.WallMicros / 1_000))
            return new(asked, KafkaError.FencedLeaderEpoch, []);
        if (_positions.Check(topic, asked.Partition, asked.Offset) != KafkaError.None || asked.Offset > stored.Count)
            return new(asked, KafkaError.OffsetOutOfRange, []);
        StoredMessage[] messages = [.. stored.Skip((int)asked.Offset).Take(MessagesMax)];
        _positions.Note(topic, asked.Partition, asked.Offset, asked.Offset + messages.Length);
        return new(asked, KafkaError.None, messages);
    }

    private Position EndEpoch(TopicInfo topic, Position asked)
    {
        List<StoredMessage> stored = world.Messages.Contents.Partitions.ElementAtOrDefault(asked.Partition) ?? [];
        long endMicros = KafkaEpochs.IsEarlier(asked.Epoch, topic)
            ? KafkaEpochs.EndMicrosOf(asked.Epoch, topic)
            : long.MaxValue;
        int end = stored.TakeWhile(message => message.TimeMicros < endMicros).Count();
        return new Position(asked.Partition, end, KafkaEpochs.Of(topic));
    }
}
