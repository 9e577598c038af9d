using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A place in the order of a topic's messages, which compares its fields in turn.</summary>
/// <remarks>The log's time can stand still while a topic grows, so the boundaries before a message count too.</remarks>
internal readonly record struct MessageRank(long TimeMicros, int Boundaries, int Partition, ulong Offset)
{
    public static MessageRank Lowest => new(long.MinValue, 0, 0, 0);

    public static Comparer<MessageRank> Order { get; } = Comparer<MessageRank>.Create(static (a, b) =>
        (a.TimeMicros, a.Boundaries, a.Partition, a.Offset).CompareTo(
            (b.TimeMicros, b.Boundaries, b.Partition, b.Offset)));

    public static MessageRank Of(StoredMessage message, IReadOnlyList<TopicBoundary> boundaries) => new(
        message.TimeMicros, boundaries.CountBefore(message.Partition, (ulong)message.Offset), message.Partition,
        (ulong)message.Offset);

    public bool IsBefore(MessageRank other) => Order.Compare(this, other) < 0;
}

/// <summary>Keeps the newest of the messages that it is given, in whatever order they come.</summary>
/// <param name="countMax">How many it keeps.</param>
/// <param name="bytesMax">Their size together; a single message may be larger. Null: it keeps only their places.
/// </param>
/// <param name="boundaries">Those of the topic.</param>
internal sealed class NewestMatches(int countMax, long? bytesMax, IReadOnlyList<TopicBoundary> boundaries)
{
    private const int OverheadBytesPerMessage = 100;

    private readonly PriorityQueue<StoredMessage, MessageRank> _kept = new(MessageRank.Order);
    private readonly Dictionary<int, ulong> _droppedUntil = [];

    /// <summary>Messages before this rank are not wanted. It only rises, so those that are kept have no hole.</summary>
    public MessageRank Cut { get; private set; } = MessageRank.Lowest;

    public bool IsFull => Cut != MessageRank.Lowest;

    /// <summary>The memory that it holds.</summary>
    public long Bytes { get; private set; }

    /// <summary>In no particular order.</summary>
    public IEnumerable<StoredMessage> Messages => _kept.UnorderedItems.Select(item => item.Element);

    /// <summary>The offset after the newest message of a partition that it has dropped; 0 if there is none.</summary>
    public ulong DroppedUntil(int partition) => _droppedUntil.GetValueOrDefault(partition);

    /// <summary>Adds a copy, because the message itself would keep its whole page in memory.</summary>
    public void Add(StoredMessage message) =>
        Keep(message with { Bytes = bytesMax is null ? default : message.Bytes.ToArray() });

    /// <summary>Has the same effect as adding all that another one with the same limits was given.</summary>
    public void Merge(NewestMatches other)
    {
        RaiseCut(other.Cut);
        foreach ((int partition, ulong until) in other._droppedUntil)
            NoteDropped(partition, until);
        foreach (StoredMessage message in other.Messages)
            Keep(message);
    }

    private void Keep(StoredMessage message)
    {
        _kept.Enqueue(message, MessageRank.Of(message, boundaries));
        Bytes += message.Bytes.Length + OverheadBytesPerMessage;
        while (_kept.TryPeek(out _, out MessageRank oldest)
            && (oldest.IsBefore(Cut) || _kept.Count > countMax || (_kept.Count > 1 && Bytes > bytesMax)))
        {
            Bytes -= _kept.Dequeue().Bytes.Length + OverheadBytesPerMessage;
            NoteDropped(oldest.Partition, oldest.Offset + 1);
            RaiseCut(oldest with { Offset = oldest.Offset + 1 });
        }
        if (_kept.Count == countMax)
            RaiseCut(MessageRank.Of(_kept.Peek(), boundaries));
    }

    private void NoteDropped(int partition, ulong until) =>
        _droppedUntil[partition] = Math.Max(DroppedUntil(partition), until);

    private void RaiseCut(MessageRank rank)
    {
        if (Cut.IsBefore(rank))
            Cut = rank;
    }
}
