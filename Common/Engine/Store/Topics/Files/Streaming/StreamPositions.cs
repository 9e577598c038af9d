using System.Buffers;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>How far a message stream has sent each partition, and which one has the next turn.</summary>
internal sealed class StreamPositions(IMessageSource source)
{
    // Bounds the time that one chunk takes from the other users of the transfer thread.
    private const int TurnsPerChunkMax = 256;

    // One chunk in so many begins with a backlog, or a flood of new messages would keep backlogs waiting for ever.
    private const int BacklogChunkPeriod = 4;

    private readonly Dictionary<PartitionKey, Position> _positions = [];
    private readonly Queue<Position> _news = new();
    private readonly Queue<Position> _backlogs = new();
    private ulong _lastId;
    private uint _chunks;

    public int Count => _positions.Count;

    /// <summary>See <see cref="MessageFollow.ForgottenUntil"/>.</summary>
    public ulong ForgottenUntil { get; set; }

    /// <summary>Whether some partition waits for its turn.</summary>
    public bool HasMore => _news.Count + _backlogs.Count > 0;

    /// <summary>Takes a position from the Logger.</summary>
    public void Set(FollowedPartition followed)
    {
        Position position = FindOrAdd(new PartitionKey(followed.Files, followed.Partition));
        int bytes = (int)Math.Min(followed.Bytes, int.MaxValue);
        position.Sent = new ExtentPrefix(position.Partition.ExtentAt(followed.Extent), bytes, followed.Next, Hash: 0);
        position.IsStopped = followed.Stopped;
        Schedule(position, _backlogs);
    }

    /// <summary>Takes a full catalog that is being sent. Partitions that the Logger has not named begin at 0.</summary>
    public void Take(TopicCatalog catalog)
    {
        Queue<Position> queue = _lastId == 0 ? _backlogs : _news;
        _lastId = catalog.LastId;
        foreach (TopicInfo topic in catalog.Topics.Concat(catalog.Deletions?.Topics ?? []))
        {
            if (topic.Deleted && topic.Files <= ForgottenUntil && !_positions.ContainsKey(new(topic.Files, 0)))
                continue;
            foreach ((int number, PartitionInfo range) in topic.Partitions.Index())
                FindOrAdd(new PartitionKey(topic.Files, (uint)number)).End = range.End;
        }
        HashSet<ulong> present = [.. catalog.Topics.Select(topic => topic.Files)];
        foreach (Position position in _positions.Values)
        {
            ulong files = position.Partition.Files;
            position.IsGone = files <= _lastId && !present.Contains(files);
            if (position.IsGone && position.IsStopped)
                _positions.Remove(position.Partition);
            Schedule(position, queue);
        }
    }

    /// <summary>Takes the new end of a partition; false if no catalog has told the Logger of it yet.</summary>
    public bool TryExtend(PartitionKey partition, ulong end)
    {
        if (!_positions.TryGetValue(partition, out Position? position))
            return false;
        position.End = end;
        Schedule(position, _news);
        return true;
    }

    /// <summary>Reads whole batches until a chunk has about so many bytes. It needs the lock to be free.</summary>
    public void Fill(MessageChunk chunk, ArrayBufferWriter<byte> batches, int bytesMax)
    {
        bool prefersBacklog = ++_chunks % BacklogChunkPeriod == 0;
        int roomBytes = bytesMax;
        // The last bit of room would be spent on reading a batch that does not fit.
        for (int turn = 0; turn < TurnsPerChunkMax && HasMore && roomBytes > bytesMax / 4; turn++)
        {
            bool takesBacklog = _news.Count == 0 || (prefersBacklog && _backlogs.Count > 0);
            Position position = (takesBacklog ? _backlogs : _news).Dequeue();
            position.IsQueued = false;
            if (position.IsDue)
                chunk.Pieces.Add(Continue(position, batches, roomBytes));
            Schedule(position, _backlogs);
            roomBytes = bytesMax - batches.WrittenCount;
        }
    }

    private static void Schedule(Position position, Queue<Position> queue)
    {
        if (position.IsQueued || !position.IsDue)
            return;
        position.IsQueued = true;
        queue.Enqueue(position);
    }

    private Position FindOrAdd(PartitionKey partition)
    {
        if (!_positions.TryGetValue(partition, out Position? position))
            _positions[partition] = position = new Position(partition) { IsGone = partition.Files <= _lastId };
        return position;
    }

    // A piece without batches tells the Logger that the partition has stopped.
    private MessagePiece Continue(Position position, ArrayBufferWriter<byte> batches, int roomBytes)
    {
        ExtentPrefix from = ExtentPrefix.Empty(position.Partition.ExtentAt(position.Sent.End));
        int leftBytes;
        lock (source.Lock)
        {
            if (source.LengthOf(from.Key) == 0)
                from = position.Sent;
            leftBytes = source.LengthOf(from.Key) - from.Bytes;
        }
        position.Sent = leftBytes < BatchFrame.HeaderBytes ? from : Read(from, leftBytes, roomBytes, batches);
        position.IsStopped = position.Sent == from;
        if (position.IsStopped && position.IsGone)
            _positions.Remove(position.Partition);
        return new MessagePiece
        {
            Files = from.Key.Files,
            Partition = (uint)from.Key.Partition,
            Extent = from.Key.First,
            Position = (uint)from.Bytes,
            Bytes = (uint)(position.Sent.Bytes - from.Bytes),
        };
    }

    // Takes the valid batches that fit, but at least one.
    private ExtentPrefix Read(ExtentPrefix from, int leftBytes, int roomBytes, ArrayBufferWriter<byte> batches)
    {
        int wanted = Math.Clamp(roomBytes, BatchFrame.HeaderBytes, leftBytes);
        Span<byte> read = batches.GetSpan(wanted)[..wanted];
        read = read[..source.Read(from.Key, from.Bytes, read)];
        int firstBytes = read.Length == wanted ? new BatchFrame(read).Length : 0;
        if (firstBytes > wanted && firstBytes <= leftBytes)
            return Read(from, leftBytes, firstBytes, batches);
        ExtentPrefix after = from.Extend(read);
        batches.Advance(after.Bytes - from.Bytes);
        return after;
    }

    private sealed class Position(PartitionKey partition)
    {
        public PartitionKey Partition { get; } = partition;

        /// <summary>What the Logger will have of its last file. The hash means nothing.</summary>
        public ExtentPrefix Sent { get; set; } = ExtentPrefix.Empty(partition.ExtentAt(0));

        /// <summary>Where the partition ends here. The Logger may be further, from another source.</summary>
        public ulong End { get; set; }

        /// <summary>Whether its topic is deleted. Its end may be unknown, so it is sent until it stops.</summary>
        public bool IsGone { get; set; }

        /// <summary>Whether the Logger copies it in another way, until it names a new position.</summary>
        public bool IsStopped { get; set; }

        public bool IsQueued { get; set; }

        public bool IsDue => !IsStopped && (Sent.End < End || IsGone);
    }
}
