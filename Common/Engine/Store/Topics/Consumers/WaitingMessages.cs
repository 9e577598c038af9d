using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>A message whose key a queue knows, and which it has not handed out yet.</summary>
internal readonly record struct WaitingMessage(ulong Offset, ulong KeyHash);

/// <summary>
/// The look-ahead of a queue: the messages below <see cref="ConsumerPosition.Untaken"/> that are neither open, parked
/// nor finished. Only order by key adds any. A queue that has lost that setting hands them out before other new jobs.
/// </summary>
internal sealed class WaitingMessages(TopicState state, Topic topic, string consumer, ParkedMessages parked)
{
    // Neighbouring messages share a record of the snapshot, which the digest encodes again after each change.
    private const int OffsetsPerRecord = 128;

    // For the memory quota. They include the share of KeyOrder, and the unused capacity of both.
    private const int MessageBytes = 96;
    private const int RecordBytes = 320;

    // By partition and by the number of the record. Invariant: no record is empty.
    private readonly SortedDictionary<uint, SortedDictionary<ulong, Record>> _records = [];

    public int Count { get; private set; }

    /// <summary>What it takes of the memory quota.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>Its entries for a snapshot, in a fixed order.</summary>
    public IEnumerable<TopicEntry> Entries => _records.Values.SelectMany(records => records.Values);

    /// <summary>Those of a partition, the oldest first.</summary>
    public IEnumerable<WaitingMessage> Of(uint partition) =>
        _records.GetValueOrDefault(partition)?.Values.SelectMany(record => record.Messages) ?? [];

    /// <summary>The offset of the oldest one of a partition; null if it has none.</summary>
    public ulong? OldestOf(uint partition) => Count == 0
        ? null
        : _records.GetValueOrDefault(partition)?.Values.FirstOrDefault()?.Messages[0].Offset;

    public bool Contains(uint partition, ulong offset) => Find(partition, offset)?.IndexOf(offset) >= 0;

    /// <summary>Adds one that is not there.</summary>
    public void Add(uint partition, WaitingMessage message)
    {
        if (!_records.TryGetValue(partition, out SortedDictionary<ulong, Record>? records))
            _records[partition] = records = [];
        ulong number = message.Offset / OffsetsPerRecord;
        if (!records.TryGetValue(number, out Record? record))
        {
            records[number] = record = new Record(topic.Files, consumer, partition);
            Charge(RecordBytes);
        }
        record.Add(message);
        parked.CountWaiting(partition, message.KeyHash, change: 1);
        Count++;
        Charge(MessageBytes);
        state.Digest.Change(record);
    }

    /// <summary>Removes one that is there, and returns the hash of its key.</summary>
    public ulong Remove(uint partition, ulong offset)
    {
        Record record = Find(partition, offset)!;
        ulong keyHash = record.Remove(offset);
        parked.CountWaiting(partition, keyHash, change: -1);
        Count--;
        Charge(-MessageBytes);
        if (record.Messages.Count > 0)
        {
            state.Digest.Change(record);
            return keyHash;
        }
        _records[partition].Remove(offset / OffsetsPerRecord);
        Charge(-RecordBytes);
        state.Digest.Remove(record);
        return keyHash;
    }

    /// <summary>Removes those of a partition before an offset, and returns them.</summary>
    public WaitingMessage[] RemoveBefore(uint partition, ulong offset)
    {
        WaitingMessage[] older = [.. Of(partition).TakeWhile(message => message.Offset < offset)];
        foreach (WaitingMessage message in older)
            Remove(partition, message.Offset);
        return older;
    }

    /// <summary>Takes a record of a snapshot; false if it is malformed.</summary>
    public bool TryLoad(TopicRecord.Types.Waiting record)
    {
        if (record.Offsets.Count != record.KeyHashes.Count || record.Partition >= topic.Partitions.Length)
            return false;
        foreach ((ulong offset, ulong keyHash) in record.Offsets.Zip(record.KeyHashes))
            Add(record.Partition, new WaitingMessage(offset, keyHash));
        return true;
    }

    private Record? Find(uint partition, ulong offset) =>
        Count == 0 ? null : _records.GetValueOrDefault(partition)?.GetValueOrDefault(offset / OffsetsPerRecord);

    private void Charge(int bytes)
    {
        UsedBytes += bytes;
        state.LookAheadBytes += bytes;
    }

    private sealed class Record(ulong files, string consumer, uint partition) : TopicEntry
    {
        private static readonly Comparer<WaitingMessage> ByOffset =
            Comparer<WaitingMessage>.Create(static (one, other) => one.Offset.CompareTo(other.Offset));

        // As for a job: a snapshot takes all records in one round of the loop, and must not encode them again.
        private byte[]? _encoded;

        public List<WaitingMessage> Messages { get; } = [];

        public int IndexOf(ulong offset) => Messages.BinarySearch(new WaitingMessage(offset, 0), ByOffset);

        public void Add(WaitingMessage message)
        {
            Messages.Insert(~IndexOf(message.Offset), message);
            _encoded = null;
        }

        public ulong Remove(ulong offset)
        {
            int index = IndexOf(offset);
            ulong keyHash = Messages[index].KeyHash;
            Messages.RemoveAt(index);
            // The few messages of a failing key may stay for days.
            if (Messages.Count < Messages.Capacity / 3)
                Messages.TrimExcess();
            _encoded = null;
            return keyHash;
        }

        public override TopicRecord ToRecord() => new()
        {
            Waiting = new()
            {
                Files = files,
                Consumer = consumer,
                Partition = partition,
                Offsets = { Messages.Select(message => message.Offset) },
                KeyHashes = { Messages.Select(message => message.KeyHash) },
            },
        };

        public override byte[] Encode() => _encoded ??= base.Encode();
    }
}
