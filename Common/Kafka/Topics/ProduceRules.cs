using System.Globalization;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>What the settings of a topic demand of the batches of Kafka's producers.</summary>
internal sealed class ProduceRules
{
    public const string BatchSize = "max.message.bytes";
    public const string TimeType = "message.timestamp.type";
    public const string TimeDifference = "message.timestamp.difference.max.ms";
    public const string TimeBefore = "message.timestamp.before.max.ms";
    public const string TimeAfter = "message.timestamp.after.max.ms";
    public const string LogAppendTime = "LogAppendTime";

    // Kafka's default, which counts some bytes of the batch.
    private const long KafkaBatchBytesMax = 1_048_588;

    // A response names no more of the records that are at fault.
    private const int NamedRecordsMax = 1_024;

    private readonly TimeProvider _time;
    private readonly long? _batchBytesMax;
    private readonly long _beforeMsMax;
    private readonly long _afterMsMax;
    private readonly bool _usesLogTime;
    private readonly bool _needsKeys;
    private readonly Compression? _compression;
    private readonly BatchCodec _codec;

    public ProduceRules(TopicSettings settings, TimeProvider time)
    {
        _time = time;
        _batchBytesMax = ValueOf(settings, BatchSize) is null ? null : LimitOf(settings, BatchSize) ?? long.MaxValue;
        long differenceMsMax = LimitOf(settings, TimeDifference) ?? long.MaxValue;
        _beforeMsMax = LimitOf(settings, TimeBefore) ?? differenceMsMax;
        _afterMsMax = LimitOf(settings, TimeAfter) ?? differenceMsMax;
        _usesLogTime = UsesLogTime(settings);
        _needsKeys = settings.Compact;
        _compression = settings.HasCompression ? settings.Compression : null;
        _codec = StepCompression.CodecOf(settings);
    }

    /// <summary>Whether the messages of a topic have the time of the log instead of their producer's.</summary>
    public static bool UsesLogTime(TopicSettings settings) => ValueOf(settings, TimeType) == LogAppendTime;

    /// <summary>The declared value of a setting; null if there is none.</summary>
    public static string? ValueOf(TopicSettings settings, string name) =>
        settings.Declared.FirstOrDefault(setting => setting.Name == name)?.Value;

    /// <summary>Puts the compressed form of a batch in place of its messages, if the topic keeps that.</summary>
    /// <remarks>
    /// It empties that form, so a second call changes nothing. The leader compresses the plain batches of a topic that
    /// names a codec.
    /// </remarks>
    public void ChooseForm(ProducedBatch batch)
    {
        // While the messages are plain.
        if (_needsKeys)
            batch.Keyless ??= FindKeyless(batch);
        using PooledBuffer? compressed = batch.Compressed;
        if (compressed is not { Length: > 0 } || _compression is null or Compression.None)
            return;
        if (_codec != BatchCodec.None && new CompressedBatch(compressed.Written.Span).Codec != _codec)
            return;
        batch.Messages.Dispose();
        compressed.Written.Span.CopyTo(batch.Messages.Append(compressed.Length));
    }

    /// <summary>Checks a batch, and removes the times of its messages if those of the log are to count.</summary>
    public KafkaOutcome Enforce(ProducedBatch batch)
    {
        // Without the setting, release 0.5.0 took a larger batch of small messages.
        long bytesMax = _batchBytesMax ?? (batch.Excess == BatchExcess.None ? long.MaxValue : KafkaBatchBytesMax);
        if (batch.WireBytes > bytesMax)
        {
            return new(
                KafkaError.MessageTooLarge,
                $"the batch has {batch.WireBytes} bytes, and the topic's {BatchSize} is {bytesMax}");
        }
        ChooseForm(batch);
        if (_needsKeys && batch.Keyless is [_, ..] keyless)
            return new(KafkaError.InvalidRecord, "a compacted topic needs a key in each message") { Records = keyless };
        if (batch.Excess.HasFlag(BatchExcess.Divided) && !TryFitParts(batch.Messages))
            return ExpandingBatch.TooLarge;
        batch.HasLogTime = _usesLogTime;
        if (_usesLogTime)
            RemoveTimes(batch.Messages);
        else if (Math.Min(_beforeMsMax, _afterMsMax) < long.MaxValue)
            return batch.Expand().Select(part => CheckTimes(part.Span)).FirstOrDefault(one => one != default);
        return default;
    }

    private static List<int> FindKeyless(ProducedBatch batch)
    {
        List<int> keyless = [];
        int position = 0;
        foreach (ReadOnlyMemory<byte> part in batch.Expand())
        {
            for (var messages = new WireReader(part.Span); messages.Read(); position++)
            {
                if (!MessageBatch.TryGetKey(messages.Bytes, out _, out _) && keyless.Count < NamedRecordsMax)
                    keyless.Add(position);
            }
        }
        return keyless;
    }

    private static long? LimitOf(TopicSettings settings, string name) =>
        long.TryParse(ValueOf(settings, name), CultureInfo.InvariantCulture, out long limit) && limit >= 0
            ? limit
            : null;

    private static void RemoveTimes(PooledBuffer batch)
    {
        int length = 0;
        foreach (Memory<byte> part in StepCompression.PartsOf(batch.Written))
        {
            Span<byte> kept = part.Span;
            if (CompressedBatch.Begins(kept))
                CompressedBatch.RemoveTimes(kept);
            else
                kept = kept[..RemoveTimes(kept)];
            kept.CopyTo(batch.Written.Span[length..]);
            length += kept.Length;
        }
        batch.Length = length;
    }

    // In place: a message only gets shorter.
    private static int RemoveTimes(Span<byte> batch)
    {
        int length = 0;
        for (var messages = new WireReader(batch); messages.Read();)
        {
            ReadOnlySpan<byte> rest = ProducedBatch.WithoutTime(messages.Bytes);
            length += WireWriter.WriteDelimiter(batch[length..], TopicMessages.MessagesFieldNumber, rest.Length);
            rest.CopyTo(batch[length..]);
            length += rest.Length;
        }
        return length;
    }

    // A topic from before command version 5 has not asked for plain batches, so it keeps the producer's codec here.
    private bool TryFitParts(PooledBuffer parts)
    {
        if (_codec != BatchCodec.None)
            ExpandingBatch.Convert(parts, _codec);
        return _compression != Compression.None && parts.Length <= TopicLimits.AppendBytesMax;
    }

    private KafkaOutcome CheckTimes(ReadOnlySpan<byte> batch)
    {
        long nowMs = _time.GetUtcNow().ToUnixTimeMilliseconds();
        for (var messages = new WireReader(batch); messages.Read();)
        {
            long timeMs = MessageBatch.TimeMsOf(messages.Bytes, nowMs * 1_000);
            if (timeMs < nowMs - _beforeMsMax || (timeMs > nowMs && timeMs - nowMs > _afterMsMax))
            {
                return new(
                    KafkaError.InvalidTimestamp,
                    $"a message has the time {timeMs}, which is further from the server's time {nowMs} than the "
                        + "topic's settings allow");
            }
        }
        return default;
    }
}
