using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Keeps the consumer on one connection from going on at a position that belongs to an earlier topic, or to the time
/// before a restore.
/// </summary>
internal sealed class FetchPositions
{
    // Clients learn a new epoch at once. One that never does must not be refused for ever.
    private const long FencedMsMax = 10_000;

    private const int EntriesMax = 65_536;

    private readonly Dictionary<(string Topic, int Partition), Position> _positions = [];
    private readonly Dictionary<(string Topic, int Epoch), long> _fencedSinceMs = [];
    private readonly Dictionary<string, ulong> _firstFiles = [];

    /// <summary>Whether the name has meant another topic, to which an offset beyond the end then belongs.</summary>
    public bool IsReplaced(TopicInfo topic) =>
        !_firstFiles.TryAdd(topic.Name, topic.Files) && _firstFiles[topic.Name] != topic.Files;

    /// <summary>Whether a client must learn the topic's epoch first. It then asks where its own has ended.</summary>
    public bool IsFenced(TopicInfo topic, int epoch, long nowMs)
    {
        if (!KafkaEpochs.IsEarlier(epoch, topic))
            return false;
        if (_fencedSinceMs.Count >= EntriesMax)
            _fencedSinceMs.Clear();
        return _fencedSinceMs.TryAdd((topic.Name, epoch), nowMs)
            || nowMs - _fencedSinceMs[(topic.Name, epoch)] < FencedMsMax;
    }

    /// <summary>For clients without epochs: refuses once to go on in a topic where an earlier one was left.</summary>
    public KafkaError Check(TopicInfo topic, int partition, long offset)
    {
        if (!_positions.TryGetValue((topic.Name, partition), out Position last) || last.Files == topic.Files)
            return KafkaError.None;
        _positions.Remove((topic.Name, partition));
        return offset > 0 && (offset == last.Asked || offset == last.Next)
            ? KafkaError.OffsetOutOfRange
            : KafkaError.None;
    }

    /// <summary>Notes that the messages from an offset on were served, or that there were none.</summary>
    public void Note(TopicInfo topic, int partition, long offset, int count)
    {
        if (_positions.Count >= EntriesMax)
            _positions.Clear();
        _positions[(topic.Name, partition)] = new Position(topic.Files, offset, offset + count);
    }

    private readonly record struct Position(ulong Files, long Asked, long Next);
}
