using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>A partition, as one connection writes to it.</summary>
internal readonly record struct Lane(string Topic, int Partition);

/// <summary>What became of a batch: its first offset, or -1 with an error.</summary>
internal readonly record struct Appended(KafkaOutcome Outcome, long Offset = -1)
{
    public bool IsStored => Outcome.Error == KafkaError.None;

    /// <summary>Whether it has failed because the table of producers is full.</summary>
    public bool IsCrowdedOut { get; init; }

    /// <summary>The id of the topic that has it; 0 if that is not known.</summary>
    public ulong TopicId { get; init; }

    /// <summary>The time of its messages if that is the time of the log; otherwise -1.</summary>
    public long LogTimeMs { get; init; } = -1;
}

/// <summary>A checked batch of a Produce.</summary>
/// <param name="Header">The number of its messages, and their producer.</param>
/// <param name="Messages">A serialized <see cref="TopicMessages"/>, or a <see cref="CompressedBatch"/>; several of
/// them if the batch is divided.</param>
/// <param name="WireBytes">Its length as the producer sent it.</param>
internal sealed record ProducedBatch(KafkaBatch Header, PooledBuffer Messages, int WireBytes)
{
    /// <summary>The same as a <see cref="CompressedBatch"/>, until the rules of the topic have chosen a form.</summary>
    public PooledBuffer? Compressed { get; init; }

    /// <summary>If there is any, the batch gets a command of its own, which the cluster may refuse.</summary>
    public BatchExcess Excess { get; init; }

    /// <summary>Cancelled when its client may have sent it elsewhere, so that it could follow later messages.</summary>
    public CancellationToken Abandoned { get; init; }

    /// <summary>Whether the rules of the topic have given its messages the time of the log.</summary>
    public bool HasLogTime { get; set; }

    /// <summary>The positions of its messages without a key; null until the rules of a compacted topic ask.</summary>
    public List<int>? Keyless { get; set; }

    /// <summary>Its messages as one or more serialized <see cref="TopicMessages"/>.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Expand() =>
        StepCompression.PartsOf(Messages.Written).Select(part => CompressedBatch.Expand(part));

    /// <summary>See <see cref="StageTarget.Fingerprint"/>. It leaves the times out, which kafkajs renews in a retry.
    /// </summary>
    public uint ComputeFingerprint()
    {
        uint checksum = 0;
        foreach (ReadOnlyMemory<byte> part in Expand())
        {
            // The complement marks the border between two messages.
            for (var messages = new WireReader(part.Span); messages.Read();)
                checksum = Crc32C.Compute(WithoutTime(messages.Bytes), ~checksum);
        }
        return Math.Max(checksum, 1);
    }

    /// <summary>One of its messages without the time, which the port has put last.</summary>
    public static ReadOnlySpan<byte> WithoutTime(ReadOnlySpan<byte> message) =>
        MessageBatch.OwnTimeMsOf(message) is { } timeMs
            ? message[..^(1 + WireWriter.VarintLength((ulong)timeMs))]
            : message;
}

/// <summary>A batch whose producer waits for its result.</summary>
internal sealed class WaitingBatch(ProducedBatch batch)
{
    public ProducedBatch Batch => batch;

    public KafkaBatch Header => batch.Header;

    public TaskCompletionSource<Appended> Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
}
