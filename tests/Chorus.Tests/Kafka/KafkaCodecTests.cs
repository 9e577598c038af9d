using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Tests.Properties;
using CsCheck;
using Google.Protobuf;
using K4os.Compression.LZ4.Streams;
using Snappier;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>Kafka's fields and record batches, written and read.</summary>
public sealed class KafkaCodecTests
{
    private static readonly Gen<ByteString?> Field = Gen.Select(
        Gen.Int[0, 3], Gen.Byte.Array[0, 200], (kind, bytes) => kind == 0 ? null : ByteString.CopyFrom(bytes));

    private static readonly Gen<TopicMessages> Batches = Gen
        .Select(Field, Field, Gen.Select(Field, Field).Array[0, 3], Gen.Long[1, 1L << 50], MessageOf).Array[1, 8]
        .Select(messages => new TopicMessages { Messages = { messages } });

    private readonly MemoryBudget _budget = new(64 << 20);

    [Fact]
    public void Fields_are_read_as_they_were_written() =>
        Gen.Select(Gen.Bool, Gen.Long.Array[0, 200], Gen.Byte.Array[0, 300], Gen.Int[0, 20_000]).Holds(200, input =>
        {
            (bool isFlexible, long[] numbers, byte[] bytes, int expected) = input;
            using var output = new PooledBuffer(_budget);
            var writer = new KafkaWriter(output, isFlexible);
            writer.Structs(numbers, number => writer.Int64(number).String(number < 0 ? null : $"é{number}"))
                .Bytes(expected, () => bytes.CopyTo(output.Append(bytes.Length)));
            var reader = new KafkaReader(output.Written, isFlexible);
            Assert.Equal(
                numbers.Select(number => (number, number < 0 ? null : $"é{number}")),
                reader.Structs(() => (reader.Int64(), reader.NullableString())));
            Assert.Equal(bytes, reader.Bytes().ToArray());
            Assert.True(reader.Rest.IsEmpty);
        });

    [Fact]
    public void Any_bytes_are_read_or_called_malformed() =>
        Gen.Select(Gen.Bool, Property.Bytes("\0\0\0\u0001\u0002", 0, 60)).Holds(1_000, input =>
        {
            var reader = new KafkaReader(input.Item2, input.Item1);
            Assert.True(Record.Exception(
                () => reader.Structs(() => (reader.String(), reader.Bytes(), reader.Array(reader.Int32))))
                is null or InvalidDataException);
        });

    [Fact]
    public void Messages_survive_a_record_batch_with_each_compression() =>
        Gen.Select(Batches, Gen.Int[0, 5]).Holds(200, input =>
        {
            using var read = new PooledBuffer(_budget);
            Assert.Equal(default, RecordBatchReader.Read(Encode(input.Item1, input.Item2), read, new(), null, out _));
            Assert.Equal(input.Item1, TopicMessages.Parser.ParseFrom(read.Written.Span));
        });

    [Theory]
    [InlineData(0)]
    [InlineData(4)]
    public void The_time_0_is_kept_apart_from_no_time(int codec)
    {
        ByteString value = ByteString.CopyFrom(new byte[500]);
        TopicMessage[] sent = [MessageOf(null, value, [], 7), MessageOf(null, value, [], 1_007)];
        byte[] batch = Encode(new TopicMessages { Messages = { sent } }, codec);
        BinaryPrimitives.WriteInt64BigEndian(batch.AsSpan(RecordBatch.BaseTimeAt), 0);
        using var read = new PooledBuffer(_budget);
        using var compressed = new PooledBuffer(_budget);

        Assert.Equal(default, RecordBatchReader.Read(Seal(batch), read, new KafkaBatch(), compressed, out _));

        List<(long?, long)> times = [];
        for (var messages = new WireReader(read.Written.Span); messages.Read();)
            times.Add((new RecordEncoder(messages.Bytes).TimeMs, MessageBatch.TimeMsOf(messages.Bytes, 5_000_000)));
        Assert.Equal([(0, 0), (1_000, 1_000)], times);
        Assert.False(StepCompression.TryCompress(BatchCodec.Zstd, read.Written.Span, compressed));
        Assert.Equal(0, compressed.Length);
    }

    [Fact]
    public void A_damaged_batch_is_refused_or_gives_valid_messages()
    {
        Gen.Select(Batches, Gen.Int[0, 5], Gen.Int[0, 1 << 20], Gen.Byte).Holds(1_000, input =>
        {
            byte[] bytes = Encode(input.Item1, input.Item2);
            bytes[input.Item3 % Math.Min(bytes.Length, input.Item3 % 2 == 0 ? 100 : int.MaxValue)] = input.Item4;
            using var read = new PooledBuffer(_budget);
            using var compressed = new PooledBuffer(_budget);
            var batch = new KafkaBatch();
            if (RecordBatchReader.Read(Seal(bytes), read, batch, compressed, out _).Error == KafkaError.None)
                Assert.Equal((int)batch.Count, MessageBatch.Measure(read.Written.Span).Count);
            if (compressed.Length > 0)
                Assert.Equal(read.Written.ToArray(), CompressedBatch.Expand(compressed.Written).ToArray());
        });
        Assert.Equal(0, _budget.UsedBytes);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public void A_compressed_batch_is_kept_unless_it_is_cut_short(int codec)
    {
        byte[] batch = Encode(Zeros(count: 3), codec);

        Assert.Equal((KafkaError.None, true), Read(batch));
        for (int cut = 1; cut <= 12; cut++)
            Assert.False(Read(Seal(batch[..^cut])).IsKept, $"without {cut} bytes");
        Assert.False(Read(Seal([.. batch, 1, 2, 3])).IsKept);
        if (codec is 1 or 3)
            Assert.False(Read(Seal([.. batch[..RecordBatch.HeaderBytes], .. EmptyFrame(), .. Body()])).IsKept);

        byte[] Body() => batch[RecordBatch.HeaderBytes..];

        // Consumers read only the first frame.
        byte[] EmptyFrame() =>
            Convert.FromHexString(codec == 1 ? "1F8B080000000000000303000000000000000000" : "04224D1860408200000000");

        (KafkaError Error, bool IsKept) Read(byte[] bytes)
        {
            using var read = new PooledBuffer(_budget);
            using var compressed = new PooledBuffer(_budget);
            return (RecordBatchReader.Read(bytes, read, new(), compressed, out _).Error, compressed.Length > 0);
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void A_batch_that_expands_past_a_command_is_divided_into_compressed_parts(int codec)
    {
        TopicMessages sent = Zeros(count: 43);
        byte[] batch = Encode(sent, codec);
        using var parts = new PooledBuffer(_budget);

        Assert.Equal(default, RecordBatchReader.Read(batch, parts, new(), null, out BatchExcess excess));

        Assert.Equal(BatchExcess.Divided, excess);
        Assert.All(StepCompression.PartsOf(parts.Written), part =>
        {
            Assert.Equal((BatchCodec)codec, new CompressedBatch(part.Span).Codec);
            Assert.True(CompressedBatch.Verify(part, new ArrayBufferWriter<byte>()));
        });
        var step = new TopicStep { Kind = Kind.AppendCompressed, Messages = ByteString.CopyFrom(parts.Written.Span) };
        Assert.Equal(sent, TopicMessages.Parser.ParseFrom(StepCompression.Expand(step).Span));
        BinaryPrimitives.WriteInt32BigEndian(batch.AsSpan(RecordBatch.CountAt), 44);
        BinaryPrimitives.WriteInt32BigEndian(batch.AsSpan(RecordBatch.LastOffsetDeltaAt), 43);
        Assert.Equal(KafkaError.InvalidRecord, RecordBatchReader.Read(Seal(batch), parts, new(), null, out _).Error);
    }

    [Fact]
    public void A_batch_that_expands_past_the_bound_is_refused()
    {
        using var zstd = new ZstdSharp.Compressor(1);
        byte[] header = Encode(Zeros(count: 1), codec: 4)[..RecordBatch.HeaderBytes];
        byte[] batch = Seal([.. header, .. zstd.Wrap(new byte[ExpandingBatch.PlainBytesMax + 1])]);
        using var parts = new PooledBuffer(_budget);

        Assert.Equal(ExpandingBatch.TooLarge, RecordBatchReader.Read(batch, parts, new(), null, out _));
    }

    [Fact]
    public async Task A_partition_has_one_command_under_way_and_its_waiting_batches_share_the_next()
    {
        (var lanes, var store) = (new AppendLanes(), new HeldStore());
        var appendStore = new AppendStore(store, _budget, TimeProvider.System);
        Task<Appended>[] appends = [.. Enumerable.Range(0, 3).Select(i =>
        {
            var messages = new PooledBuffer(_budget);
            new TopicMessages { Messages = { new TopicMessage() } }.WriteTo(messages);
            var batch = new ProducedBatch(new() { Count = 1, Sequence = (uint)i }, messages, WireBytes: 0);
            return lanes.AppendAsync(appendStore, new Lane("t", 0), batch);
        })];
        Assert.Single(store.Steps);
        store.Outcome.SetResult(new ClientResult(Code.OutcomeUnknown, default, 0, "", ""));
        Assert.All(
            await Task.WhenAll(appends),
            one => Assert.Equal((KafkaError.RequestTimedOut, -1), (one.Outcome.Error, one.Offset)));
        Assert.Equal(["0", "1,2"], store.Steps.Select(step => string.Join(',', step.Batches.Select(b => b.Sequence))));
    }

    [Fact]
    public async Task A_batch_that_its_client_has_abandoned_is_not_sent()
    {
        var store = new HeldStore();
        var messages = new PooledBuffer(_budget);
        new TopicMessages { Messages = { new TopicMessage() } }.WriteTo(messages);
        var batch = new ProducedBatch(new() { Count = 1 }, messages, WireBytes: 0) { Abandoned = new(canceled: true) };

        Task<Appended> append = new AppendLanes()
            .AppendAsync(new AppendStore(store, _budget, TimeProvider.System), new Lane("t", 0), batch);

        Assert.Empty(store.Steps);
        Assert.Equal((KafkaError.RequestTimedOut, 0), ((await append).Outcome.Error, _budget.UsedBytes));
    }

    private static TopicMessage MessageOf(
        ByteString? key, ByteString? value, (ByteString? Name, ByteString? Value)[] headers, long timeMs)
    {
        var message = new TopicMessage { TimeMs = timeMs };
        if (key is not null)
            message.Key = key;
        if (value is not null)
            message.Value = value;
        foreach ((ByteString? name, ByteString? content) in headers)
        {
            message.Headers.Add(content is null ? new TopicHeader() : new TopicHeader { Value = content });
            message.Headers[^1].Name = name ?? ByteString.Empty;
        }
        return message;
    }

    private static TopicMessages Zeros(int count) => new()
    {
        Messages = { Enumerable.Repeat(MessageOf(null, ByteString.CopyFrom(new byte[100_000]), [], 1), count) },
    };

    private static byte[] Seal(byte[] batch)
    {
        BinaryPrimitives.WriteInt32BigEndian(batch.AsSpan(RecordBatch.LengthAt), batch.Length - 12);
        BinaryPrimitives.WriteUInt32BigEndian(batch.AsSpan(RecordBatch.ChecksumAt), RecordBatch.ChecksumOf(batch));
        return batch;
    }

    private static byte[] Through(Func<Stream, Stream> open, byte[] plain)
    {
        var output = new MemoryStream();
        using (Stream stream = open(output))
            stream.Write(plain);
        return output.ToArray();
    }

    private static byte[] XerialBlock(byte[] plain)
    {
        byte[] block = Snappy.CompressToArray(plain);
        return [0, 0, (byte)(block.Length >> 8), (byte)block.Length, .. block];
    }

    // The codecs 0 to 4, and as 5 snappy in Java's frames.
    private byte[] Encode(TopicMessages messages, int codec)
    {
        var page = new TopicPage { Batches = { new TopicBatch { Offset = 5, Messages = messages.ToByteString() } } };
        using var output = new PooledBuffer(_budget);
        RecordBatchWriter.Write(output, new FetchedPage(page.ToByteArray()), 5, 1, int.MaxValue, new(-1, false));
        byte[] plain = output.Written[RecordBatch.HeaderBytes..].ToArray();
        using var zstd = new ZstdSharp.Compressor();
        byte[] records = codec switch
        {
            0 => plain,
            1 => Through(stream => new GZipStream(stream, CompressionLevel.Fastest), plain),
            2 => Snappy.CompressToArray(plain),
            3 => Through(stream => LZ4Stream.Encode(stream, new LZ4EncoderSettings { ChainBlocks = false }), plain),
            4 => zstd.Wrap(plain).ToArray(),
            _ => [0x82, .. "SNAPPY"u8, 0, 0, 0, 0, 1, 0, 0, 0, 1, .. plain.Chunk(500).SelectMany(XerialBlock)],
        };
        byte[] batch = [.. output.Written.Span[..RecordBatch.HeaderBytes], .. records];
        batch[RecordBatch.AttributesAt + 1] = (byte)(codec == 5 ? 2 : codec);
        return Seal(batch);
    }

    private sealed class HeldStore : ICommandClient
    {
        public List<TopicStep> Steps { get; } = [];

        public TaskCompletionSource<ClientResult> Outcome { get; } = new();

        public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
        {
            Steps.Add(new StoreCommand(command.Span).ReadTopicSteps()!.Steps[0]);
            return new(Outcome.Task);
        }

        public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
        {
            var list = new TopicList { Topics = { new TopicInfo { Settings = new TopicSettings() } } };
            return new(new ClientResult(Code.Ok, list.ToByteArray(), 0, "", ""));
        }
    }
}
