using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Tests.Properties;
using CsCheck;
using Google.Protobuf;
using static Chorus.Tests.Topics.MessageWorld;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Tests.Topics;

/// <summary>Compressed batches, and what a replica does with them.</summary>
public sealed class CompressionTests : IDisposable
{
    private static readonly long[] TimesMs = [0, 0, 1, -5, 1L << 41, long.MaxValue];

    private static readonly Gen<TopicMessage> Message = Gen.Select(
        Gen.Int[0, 7], Gen.Int[0, TimesMs.Length - 1], (parts, time) => MessageOf(parts, TimesMs[time]));

    private readonly MessageWorld _world = new(1);

    private Node Leader => _world.Cluster.Leader;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Messages_come_back_from_a_compressed_batch_as_they_were() => Message.Array[2, 9].Holds(300, messages =>
    {
        byte[] plain = new TopicMessages { Messages = { messages } }.ToByteArray();
        byte[] stored = Compress(plain);

        Assert.Equal(plain, CompressedBatch.Expand(stored).ToArray());
        Assert.Equal(MessageBatch.Measure(plain) with { Length = stored.Length }, new CompressedBatch(stored).Summary);
        Assert.Equal(
            MessageBatch.Skip(plain, 1).ToArray(),
            CompressedBatch.Expand(new CompressedBatch(stored).Skip(1)).ToArray());
    });

    [Fact]
    public void A_batch_stays_plain_if_a_record_cannot_hold_its_time_or_it_would_grow()
    {
        byte[] noise = new byte[1_000];
        new Random(1).NextBytes(noise);
        TopicMessage[] messages = [MessageOf(0, timeMs: -1), new() { Value = ByteString.CopyFrom(noise) }];

        Assert.All(messages, message => Assert.False(StepCompression.TryCompress(
            BatchCodec.Zstd, new TopicMessages { Messages = { message } }.ToByteArray(),
            new ArrayBufferWriter<byte>())));
    }

    [Fact]
    public void A_changed_batch_is_refused_or_gives_as_many_valid_messages_as_it_names()
    {
        byte[] stored = Compress(Publish("t", 500).Messages.ToByteArray());
        Gen.Select(Gen.Int[0, stored.Length - 1], Gen.Byte).Holds(1_000, change =>
        {
            byte[] changed = [.. stored];
            changed[change.Item1] = change.Item2;
            ReadOnlyMemory<byte> plain = default;
            Exception? error = Record.Exception(() => plain = CompressedBatch.Expand(changed));

            Assert.True(error is null or InvalidDataException);
            if (error is null && CompressedBatch.Begins(changed))
                Assert.Equal(new CompressedBatch(changed).Summary.Count, MessageBatch.Measure(plain.Span).Count);
        });
    }

    [Fact]
    public void A_new_topic_keeps_the_compression_of_producers()
    {
        _world.Do(Publish("t", 1));

        Assert.Equal(Compression.Producer, Describe("t").Settings.Compression);
    }

    [Fact]
    public void A_page_is_bounded_by_its_decompressed_size_and_is_compressed_only_for_readers_that_ask()
    {
        CreateCompressed();
        for (int i = 0; i < 10; i++)
            _world.Do(Publish("t", 10_000));
        Assert.InRange(Describe("t").Partitions[0].Bytes, 1ul, 2_000ul);

        ReadBothWays();
        _world.Cluster.Run(1_000);
        // Pushes the batches out of the cache.
        for (int i = 0; i < 100; i++)
            _world.Do(Publish("other", 1_000));
        ReadBothWays();

        void ReadBothWays()
        {
            var fetch = new TopicFetch { Offset = 1, BytesMax = 35_000 };
            TopicPage plain = TopicPage.Parser.ParseFrom(Read(TopicCommand.Fetch("t", fetch)));
            ByteString compressed = Read(FetchedPage.Query("t", fetch));
            var page = new FetchedPage(compressed.Memory);

            Assert.Equal((4ul, 4ul), (plain.Next, page.Head.Next));
            Assert.All(plain.Batches, batch => Assert.Equal(Publish("t", 10_000).Messages, batch.Messages));
            Assert.Equal(plain.Batches.Select(one => one.Messages), page.Batches.Select(MessagesOf));
            Assert.InRange(compressed.Length, 1, 1_000);
            Assert.InRange(page.Bytes, 30_000, 35_000);
        }
    }

    [Fact]
    public void The_loop_neither_compresses_nor_decompresses_and_a_connection_keeps_its_order()
    {
        CreateCompressed();
        _world.Do(Publish("t", 1_000));
        _world[Leader].IsHung = true;
        ulong[] requests =
        [
            Leader.Send(Write(Publish("t", 1_000))),
            Leader.Send(Write(Publish("t", 1))),
            Leader.Send(new Request { Read = ByteString.CopyFrom(TopicCommand.Fetch("t", new TopicFetch())) }),
        ];
        Assert.Equal(Code.Ok, Leader.Ask(Replica.ResourceWorld.Set("beside", 1)).Code);
        _world.Cluster.Run(100);
        Assert.DoesNotContain(requests, Leader.Answers.ContainsKey);

        _world[Leader].IsHung = false;
        _world.RunUntil(() => requests.All(Leader.Answers.ContainsKey));

        Assert.Equal(
            [1ul, 2ul],
            requests[..2].Select(id => TopicReply.Parser.ParseFrom(Leader.Answers[id].Payload).Results[0].Offset));
    }

    [Fact]
    public void The_key_of_a_compressed_publish_chooses_and_guards_its_partition()
    {
        CreateCompressed(partitions: 16, Partitioner.Murmur2);
        TopicMessage message = MessageOf(parts: 1, timeMs: 0);
        TopicStep step = Publish("t", 0);
        step.Messages = new TopicMessages { Messages = { message } }.ToByteString();
        TopicReply refusal = TopicReply.Parser.ParseFrom(_world.Cluster.Ask(Write(step)).Payload);
        step.ClearPartition();
        TopicReply reply = TopicReply.Parser.ParseFrom(_world.Cluster.Ask(Write(step)).Payload);

        Assert.Equal(TopicReply.Types.Failure.OtherPartitioner, refusal.Failure);
        Assert.Equal(
            PartitionChoice.Of(16, true, message.Key.Span, "", partitioner: Partitioner.Murmur2),
            (int)reply.Results[0].Partition);
        Assert.InRange(Describe("t").Partitions.Sum(one => (long)one.Bytes), 1, step.Messages.Length);
    }

    [Fact]
    public void Only_a_step_of_the_new_kinds_takes_a_compressed_batch_and_only_from_a_member()
    {
        CreateCompressed();
        TopicStep step = Publish("t", 500);
        step.Messages = ByteString.CopyFrom(Compress(step.Messages.ToByteArray()));
        Assert.Equal(Code.BadRequest, _world.Cluster.Ask(Write(step)).Code);

        step.Kind = Kind.PublishCompressed;
        var writer = new Principal("w", "writer", [], hasToken: false);
        Assert.NotNull(Permissions.Check(writer, Request.WriteFieldNumber, TopicCommand.Write(step), true, out _));
        step.Messages = ByteString.CopyFrom(step.Messages.Span[..^1]);
        Assert.Equal(Code.BadRequest, _world.Cluster.Ask(Write(step)).Code);
    }

    [Fact]
    public void Without_keys_the_leader_refuses_a_batch_that_is_not_what_its_header_says()
    {
        CreateCompressed();
        byte[] sound = Compress(Publish("t", 500).Messages.ToByteArray());
        // The times, the duplicates, the decompressed size, the highest time, and the records.
        int[] places = [1, 12, 17, 28, CompressedBatch.HeaderBytes];
        foreach (int place in places)
        {
            byte[] changed = [.. sound];
            changed[place] ^= 1;
            Assert.Equal(Code.BadRequest, Append(changed, Kind.AppendCompressed));
        }

        Assert.Equal(Code.BadRequest, Append(sound, Kind.PublishCompressed));
        Assert.Equal(Code.Ok, Append(sound, Kind.AppendCompressed));
        Assert.Equal(1ul, Describe("t").Partitions[0].End);

        Code Append(byte[] batch, Kind kind) => _world.Cluster.Ask(Write(new TopicStep
        {
            Kind = kind,
            Topic = "t",
            Messages = ByteString.CopyFrom(batch),
            Batches = { new KafkaBatch { Count = 1 } },
        })).Code;
    }

    [Fact]
    public void A_reader_gets_an_error_and_no_gap_if_a_member_has_stored_what_cannot_be_decompressed()
    {
        byte[] stored = Compress(Publish("t", 500).Messages.ToByteArray());
        stored[CompressedBatch.HeaderBytes] ^= 1;
        byte[] frame = [.. new byte[BatchFrame.HeaderBytes], .. stored];
        BatchFrame.WriteHeader(frame, new ExtentKey(1, 0, 0), offset: 0, count: 1, timeMicros: 1, stored);

        TopicPage plain = TopicPage.Parser.ParseFrom(PageOf(takesCompressed: false));
        var page = new FetchedPage(PageOf(takesCompressed: true));

        Assert.Equal((PageState.Unavailable, 0ul, 0), (plain.State, plain.Next, plain.Batches.Count));
        Assert.Throws<TopicException>(() => ReadResult.Of(new TopicFetch(), page).Messages().ToList());

        byte[] PageOf(bool takesCompressed)
        {
            var builder = new PageBuilder();
            builder.Begin(new TopicFetch { TakesCompressed = takesCompressed });
            builder.TryAdd(new BatchFrame(frame), new BatchFrame(frame).Messages);
            return builder.Finish(new TopicPage()).ToArray();
        }
    }

    [Fact]
    public void The_frame_of_a_compressed_batch_names_no_partition_that_an_older_program_knows()
    {
        byte[] stored = Compress(Publish("t", 500).Messages.ToByteArray());
        byte[] frame = [.. new byte[BatchFrame.HeaderBytes], .. stored];
        var key = new ExtentKey(1, 3, 0);
        BatchFrame.WriteHeader(frame, key, offset: 0, count: 1, timeMicros: 1, stored);

        Assert.True(new BatchFrame(frame).IsValid(key, 0));
        Assert.True(BitConverter.ToInt32(frame, 12) >= TopicLimits.PartitionsMax);
    }

    // The bits of the parts say which of key, header and value of the header it has.
    private static TopicMessage MessageOf(int parts, long timeMs)
    {
        var message = new TopicMessage { TimeMs = timeMs, Value = ByteString.CopyFrom(new byte[400]) };
        if ((parts & 1) != 0)
            message.Key = ByteString.CopyFromUtf8("key");
        if ((parts & 2) != 0)
            message.Headers.Add((parts & 4) != 0 ? new TopicHeader { Value = ByteString.Empty } : new TopicHeader());
        return message;
    }

    private static ByteString MessagesOf(PageBatch batch) => ByteString.CopyFrom(batch.Messages.Span);

    private static byte[] Compress(byte[] plain)
    {
        var output = new ArrayBufferWriter<byte>();
        Assert.True(StepCompression.TryCompress(BatchCodec.Zstd, plain, output));
        return output.WrittenSpan.ToArray();
    }

    private void CreateCompressed(uint partitions = 1, Partitioner partitioner = default)
    {
        _world.Do(new TopicStep
        {
            Kind = Kind.CreateConfigured,
            Topic = "t",
            Settings = new() { Compression = Compression.Zstd, Partitions = partitions, Partitioner = partitioner },
        });
    }

    private ByteString Read(byte[] query) =>
        _world.Cluster.Ask(new Request { Read = ByteString.CopyFrom(query) }).Payload;

    private TopicInfo Describe(string topic) =>
        TopicList.Parser.ParseFrom(Read(TopicCommand.Query(topic, new TopicQuery()))).Topics[0];
}
