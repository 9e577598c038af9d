using System.Buffers.Binary;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Client.Topics;

/// <summary>Compares the lines for one topic with those that their producer has published before.</summary>
/// <remarks>
/// Each line has a hash that covers all lines up to it. The cluster keeps that of the last line in each of the last
/// batches of a partition, so a match there proves that the whole input up to that line is the same.
/// </remarks>
internal sealed class ProducerInput
{
    /// <summary>The code of the error about other input.</summary>
    public const string OtherContent = "other_content";

    private readonly string _producer;
    private readonly TopicInfo _topic;
    private readonly Dictionary<(int Partitions, uint Partition), ulong> _lastStored;
    private readonly int[] _partitionCounts;

    // The lines whose hash the cluster has, and which the input has not reached, in the order of their numbers.
    private readonly Queue<(ulong Number, ulong Hash)> _checks;
    private byte[] _buffer = [];
    private ulong _hash;
    private long _last;
    private long _lastChecked;

    /// <param name="producer">Its name.</param>
    /// <param name="topic">The response to <see cref="QueryFor"/>.</param>
    public ProducerInput(string producer, TopicInfo topic)
    {
        _producer = producer;
        _topic = topic;
        TopicRecord.Types.Producer[] known = [.. topic.FormerPublishes, .. topic.CurrentPublishes];
        _lastStored = known.ToDictionary(one => (PartitionsAt(one), one.Partition), one => one.Sequences[^1]);
        _partitionCounts = [.. known.Select(PartitionsAt).Distinct()];
        _checks = new(known.SelectMany(one => one.Sequences.Zip(one.Contents)).Where(one => one.Second != 0).Order());

        int PartitionsAt(TopicRecord.Types.Producer one) =>
            one.Boundary == 0 ? Partitions : topic.Boundaries[(int)one.Boundary - 1].Ends.Count;
    }

    /// <summary>The number of the topic's partitions.</summary>
    public int Partitions => (int)_topic.Settings.Partitions;

    /// <summary>Whether the lines so far may still turn out to be other input, and so must not be published.</summary>
    public bool IsInDoubt => _checks.Count > 0 && _lastChecked < _last;

    /// <summary>Asks a topic what it remembers of a producer.</summary>
    public static TopicQuery QueryFor(string producer) => new() { Producer = producer, CurrentPublishes = true };

    /// <summary>Takes the next line, and returns its <see cref="TopicStep.Content"/>.</summary>
    /// <param name="number">Higher than that of the line before.</param>
    /// <param name="message">Its message.</param>
    /// <param name="partition">The partition that it names, or from which it was read.</param>
    /// <exception cref="ChorusException">The producer has published other input.</exception>
    public ulong Add(long number, TopicMessage message, int? partition)
    {
        Span<byte> before = stackalloc byte[sizeof(ulong) + sizeof(long) + sizeof(int)];
        BinaryPrimitives.WriteUInt64LittleEndian(before, _hash);
        BinaryPrimitives.WriteInt64LittleEndian(before[sizeof(ulong)..], number);
        BinaryPrimitives.WriteInt32LittleEndian(before[^sizeof(int)..], partition ?? -1);
        int length = message.CalculateSize();
        if (_buffer.Length < length)
            _buffer = new byte[2 * length];
        message.WriteTo(_buffer.AsSpan(0, length));
        // 0 stands for no hash.
        _hash = Math.Max(1, KvDigest.OfEntry(before, _buffer.AsSpan(0, length)));
        _last = number;
        while (_checks.TryPeek(out (ulong Number, ulong Hash) check) && check.Number <= (ulong)number)
        {
            if (_checks.Dequeue() != ((ulong)number, _hash))
                throw Differs();
            _lastChecked = number;
        }
        return _hash;
    }

    /// <summary>Whether the cluster has a message with the number of this line where this line would go.</summary>
    /// <param name="number">That of the line.</param>
    /// <param name="message">Its message.</param>
    /// <param name="partition">The partition that it names.</param>
    /// <param name="origin">The partition from which it was read.</param>
    public bool IsStored(long number, TopicMessage message, int? partition, int? origin)
    {
        foreach (int count in _partitionCounts)
        {
            int? chosen = partition ?? (origin % count) ?? PartitionChoice.Of(
                count, message.HasKey, message.Key.Span, _producer, number, _topic.Settings.Partitioner);
            if (_lastStored.GetValueOrDefault((count, (uint)chosen!.Value)) >= (ulong)number)
                return true;
        }
        return false;
    }

    /// <summary>The input has ended.</summary>
    /// <exception cref="ChorusException">It is too short to be compared.</exception>
    public void End()
    {
        if (IsInDoubt)
            throw Refusal($"has published a longer input to topic {_topic.Name}, up to line {_checks.Last().Number}");
    }

    /// <summary>The error about input that is not the same as before.</summary>
    public ChorusException Differs() => Refusal(
        $"has published other input to topic {_topic.Name}: "
            + (_lastChecked + 1 == _last ? $"line {_last}" : $"one of the lines {_lastChecked + 1} to {_last}")
            + " differs");

    private ChorusException Refusal(string cause) => ChorusException.Failed(
        OtherContent, $"producer {KeyText.Printable(_producer)} {cause}. Nothing new was published to that topic",
        "Give new input a new name, such as one with its date. To finish an interrupted run, repeat its whole input, "
            + "with the same -key, -header and -partition");
}
