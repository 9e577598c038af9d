using System.Collections.Concurrent;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Where the consumer on a connection goes on after "out of range", if a Logger has later messages that the replicas
/// have trimmed. Without <c>-history</c> the earliest offset is that of the replicas, which would skip those messages.
/// </summary>
internal sealed class OffsetResets
{
    private readonly ConcurrentDictionary<(ulong TopicId, int Partition), ulong> _offsets = [];

    public void Note(TopicInfo topic, int partition, ulong offset) => _offsets[(topic.Id, partition)] = offset;

    /// <summary>Gives each offset once, since a later question for the start has another reason.</summary>
    public bool TryTake(TopicInfo topic, int partition, out ulong offset) =>
        _offsets.TryRemove((topic.Id, partition), out offset);
}
