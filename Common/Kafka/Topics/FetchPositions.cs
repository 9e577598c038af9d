using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Keeps the consumer on one connection from going on at a position that belongs to an earlier topic, or to the time
/// before a restore.
/// </summary>
internal sealed class FetchPositions
{
    // A client that never learns a new epoch must not be refused for ever. One that polls rarely still needs several
    // refusals, so they are counted, at most one in each interval.
    private const int RefusalsMax = 20;
    private const long RefusalIntervalMs = 500;

    private const int EntriesMax = 65_536;

    private readonly Dictionary<string, Dictionary<int, Position>> _positions = [];
    private readonly Dictionary<(string Topic, int Epoch), (int Count, long NextAtMs)> _refusals = [];
    private readonly Dictionary<string, ulong> _firstFiles = [];
    private int _positionCount;

    // Saves a fetch of a thousand partitions from hashing their topic's name for each.
    private (string Topic, Dictionary<int, Position> Positions)? _latest;

    /// <summary>Whether the name has meant another topic, to which an offset beyond the end then belongs.</summary>
    public bool IsReplaced(TopicInfo topic)
    {
        if (_firstFiles.TryGetValue(topic.Name, out ulong files))
            return files != topic.Files;
        if (_firstFiles.Count >= EntriesMax)
            _firstFiles.Clear();
        _firstFiles.Add(topic.Name, topic.Files);
        return false;
    }

    /// <summary>Whether a client must learn the topic's epoch first. It then asks where its own has ended.</summary>
    public bool IsFenced(TopicInfo topic, int epoch, long nowMs)
    {
        if (!KafkaEpochs.IsEarlier(epoch, topic))
            return false;
        if (_refusals.Count >= EntriesMax)
            _refusals.Clear();
        (int count, long nextAtMs) = _refusals.GetValueOrDefault((topic.Name, epoch), (0, nowMs));
        if (nowMs >= nextAtMs && count <= RefusalsMax)
            _refusals[(topic.Name, epoch)] = (++count, nowMs + RefusalIntervalMs);
        return count <= RefusalsMax;
    }

    /// <summary>For clients without epochs: refuses once to go on in a topic where an earlier one was left.</summary>
    public KafkaError Check(TopicInfo topic, int partition, long offset)
    {
        Dictionary<int, Position> positions = PositionsOf(topic);
        if (!positions.TryGetValue(partition, out Position last) || last.Files == topic.Files)
            return KafkaError.None;
        positions.Remove(partition);
        _positionCount--;
        return offset > 0 && (offset == last.Asked || offset == last.Next)
            ? KafkaError.OffsetOutOfRange
            : KafkaError.None;
    }

    /// <summary>Notes that the messages between two offsets were served; there may have been none.</summary>
    public void Note(TopicInfo topic, int partition, long offset, long next)
    {
        if (_positionCount + _positions.Count >= EntriesMax)
        {
            _positions.Clear();
            _positionCount = 0;
            _latest = null;
        }
        Dictionary<int, Position> positions = PositionsOf(topic);
        int countBefore = positions.Count;
        positions[partition] = new Position(topic.Files, offset, next);
        _positionCount += positions.Count - countBefore;
    }

    private Dictionary<int, Position> PositionsOf(TopicInfo topic)
    {
        if (_latest is { } latest && latest.Topic == topic.Name)
            return latest.Positions;
        if (!_positions.TryGetValue(topic.Name, out Dictionary<int, Position>? positions))
            _positions[topic.Name] = positions = [];
        _latest = (topic.Name, positions);
        return positions;
    }

    private readonly record struct Position(ulong Files, long Asked, long Next);
}
