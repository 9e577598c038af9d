using System.Buffers;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>Turns the plain batches of valid steps into compressed ones, and back. Thread-safe, and slow.</summary>
internal static class StepCompression
{
    /// <summary>A shorter batch would hardly save the length of its header.</summary>
    public const int BatchBytesMin = 128;

    /// <summary>The codec in which a topic wants all its batches; None if it names none.</summary>
    public static BatchCodec CodecOf(TopicSettings settings)
    {
        if (settings.Compression != Compression.Producer)
            return settings.Compression == Compression.Zstd ? BatchCodec.Zstd : BatchCodec.None;
        // By index, because every publish comes here.
        for (int i = 0; i < settings.Declared.Count; i++)
        {
            if (settings.Declared[i] is { Name: DeclaredSettings.CompressionType } declared)
                return CodecNamed(declared.Value);
        }
        return BatchCodec.None;
    }

    /// <summary>The same command with the batches for some topics compressed, where that makes them shorter.</summary>
    public static byte[] Compress(byte[] command, IReadOnlyDictionary<string, BatchCodec> codecs)
    {
        TopicSteps steps = new StoreCommand(command).ReadTopicSteps()!;
        foreach (TopicStep step in steps.Steps.Where(step => codecs.ContainsKey(step.Topic)))
        {
            if (step.Kind == Kind.Publish)
                CompressPublish(step, codecs[step.Topic]);
            else if (step.Kind is Kind.Append or Kind.Stage)
                CompressAppend(step, codecs[step.Topic]);
        }
        // The other fields keep their bytes, so that no parser can differ on them.
        var output = new ArrayBufferWriter<byte>();
        var fields = new WireReader(command);
        for (int start = 0; fields.Read(); start = fields.Position)
        {
            if (fields.Field == KvCommand.TopicFieldNumber)
                new KvCommand { Topic = steps.ToByteString() }.WriteTo(output);
            else
                output.Write(command.AsSpan(start..fields.Position));
        }
        return output.WrittenCount < command.Length ? output.WrittenSpan.ToArray() : command;
    }

    /// <summary>Whether the compressed batches of a valid command are as Kafka's port sends them.</summary>
    /// <param name="command">The command.</param>
    /// <param name="scratch">Used for the messages of one batch at a time.</param>
    public static bool Verify(byte[] command, ArrayBufferWriter<byte> scratch)
    {
        // Only the leader makes a PUBLISH_COMPRESSED, and only that can be part of a transaction.
        if (new StoreCommand(command).ReadTopicSteps() is not { Steps: [{ } step] } || !step.Kind.IsAppend())
            return false;
        for (ReadOnlyMemory<byte> rest = step.Messages.Memory; !rest.IsEmpty; rest = rest[LengthOfFirst(rest.Span)..])
        {
            scratch.ResetWrittenCount();
            if (CompressedBatch.Begins(rest.Span) && !CompressedBatch.Verify(rest, scratch))
                return false;
        }
        return true;
    }

    /// <summary>The messages of a step as a serialized <see cref="TopicMessages"/>.</summary>
    /// <exception cref="InvalidDataException">A batch cannot be decompressed.</exception>
    public static ReadOnlyMemory<byte> Expand(TopicStep step)
    {
        if (!step.Kind.MayBeCompressed())
            return step.Messages.Memory;
        var output = new ArrayBufferWriter<byte>();
        for (ReadOnlyMemory<byte> rest = step.Messages.Memory; !rest.IsEmpty;)
        {
            int length = LengthOfFirst(rest.Span);
            if (length == 0)
                throw new InvalidDataException("a step has something other than batches");
            output.Write(CompressedBatch.Expand(rest[..length]).Span);
            rest = rest[length..];
        }
        return output.WrittenMemory;
    }

    /// <summary>Each compressed batch among valid ones, and each run of plain messages between them.</summary>
    public static IEnumerable<Memory<byte>> PartsOf(Memory<byte> batches)
    {
        while (!batches.IsEmpty)
        {
            Memory<byte> part = batches[..LengthOfFirst(batches.Span)];
            batches = batches[part.Length..];
            yield return part;
        }
    }

    /// <summary>Writes a valid batch as a <see cref="CompressedBatch"/>, if that is shorter.</summary>
    public static bool TryCompress(BatchCodec codec, ReadOnlySpan<byte> messages, IBufferWriter<byte> output)
    {
        if (messages.Length is < BatchBytesMin or > TopicLimits.BatchBytesMax)
            return false;
        var records = new ArrayBufferWriter<byte>(messages.Length + (messages.Length / 8));
        if (!TryEncode(messages, records, out DecodedRecords content))
            return false;
        byte[] compressed = ArrayPool<byte>.Shared.Rent(messages.Length);
        Span<byte> room = compressed.AsSpan(0, messages.Length - CompressedBatch.HeaderBytes - 1);
        bool isShorter = BatchCodecs.TryCompress(codec, records.WrittenSpan, room, out int length);
        if (isShorter)
            CompressedBatch.Write(output, codec, content, room[..length]);
        ArrayPool<byte>.Shared.Return(compressed);
        return isShorter;
    }

    // Those that Compression has no value for.
    private static BatchCodec CodecNamed(string name) => name.ToLowerInvariant() switch
    {
        "gzip" => BatchCodec.Gzip,
        "snappy" => BatchCodec.Snappy,
        "lz4" => BatchCodec.Lz4,
        _ => BatchCodec.None,
    };

    // Of a compressed batch, or of all messages up to the next one.
    private static int LengthOfFirst(ReadOnlySpan<byte> batches) =>
        new CompressedBatch(batches) is { IsValid: true } first ? first.Length : MessageBatch.Measure(batches).Length;

    private static void CompressPublish(TopicStep step, BatchCodec codec)
    {
        ReadOnlySpan<byte> messages = step.Messages.Span;
        var output = new ArrayBufferWriter<byte>();
        if (!TryCompress(codec, messages, output))
            return;
        step.Kind = Kind.PublishCompressed;
        step.HasKeys = MessageBatch.HasKeys(messages);
        step.HasKeyless = MessageBatch.HasKeyless(messages);
        step.ClearFirstKey();
        if (!step.HasPartition && MessageBatch.TryGetFirstKey(messages, out ReadOnlySpan<byte> key))
            step.FirstKey = ByteString.CopyFrom(key);
        step.Messages = UnsafeByteOperations.UnsafeWrap(output.WrittenMemory);
    }

    private static void CompressAppend(TopicStep step, BatchCodec codec)
    {
        ReadOnlySpan<byte> rest = step.Messages.Span;
        var output = new ArrayBufferWriter<byte>();
        foreach (KafkaBatch batch in step.Batches)
        {
            for (int left = (int)batch.Count; left > 0;)
            {
                BatchSummary part = MessageBatch.Measure(rest, left, TopicLimits.AppendedPartBytes);
                if (TryCompress(codec, rest[..part.Length], output))
                    step.Kind = step.Kind.IsStage() ? Kind.StageCompressed : Kind.AppendCompressed;
                else
                    output.Write(rest[..part.Length]);
                rest = rest[part.Length..];
                left -= part.Count;
            }
        }
        step.Messages = UnsafeByteOperations.UnsafeWrap(output.WrittenMemory);
    }

    // False if a reader would not get the same messages back.
    private static bool TryEncode(
        ReadOnlySpan<byte> messages, ArrayBufferWriter<byte> records, out DecodedRecords content)
    {
        content = default;
        BatchSummary summary = MessageBatch.Measure(messages);
        bool hasTimes = summary.HighestOwnTimeMs != BatchSummary.NoTime;
        long baseTimeMs = RecordDecoder.NoTime;
        int count = 0;
        for (var all = new WireReader(messages); all.Read(); count++)
        {
            var record = new RecordEncoder(all.Bytes);
            if (record.TimeMs is RecordDecoder.NoTime or 0)
                return false;
            long timeMs = record.TimeMs ?? RecordDecoder.NoTime;
            if (count == 0)
                baseTimeMs = timeMs;
            record.Write(records, timeMs - baseTimeMs, count);
        }
        BatchTimes times = BatchTimes.All;
        if (summary.HasUntimed)
            times = hasTimes ? BatchTimes.Some : BatchTimes.None;
        int plainBytes = Math.Max(messages.Length, records.WrittenCount);
        content = new(RecordsFault.None, count, plainBytes, baseTimeMs, summary.HighestOwnTimeMs, times);
        return plainBytes <= TopicLimits.AppendBytesMax;
    }
}
