using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica that has switched command version 5 on.</summary>
internal static class SettingsFormats
{
    public const string Directory = "with-version-5";

    // Given out before the cluster began.
    private const ulong Producer = 1_780_000_000_000_000ul << 11;

    private const ulong TopicId = 0x00065bfeda62e900;

    /// <summary>From index 3 on. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(CommandVersions.Settings), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        new()
        {
            Kind = Kind.CreateConfigured,
            Topic = "orders",
            Settings = new()
            {
                Partitions = 2,
                AgeMs = 0,
                PartitionBytes = 1 << 20,
                Declared = { Declared("segment.ms", "1000"), Declared("retention.bytes", "1000000") },
            },
        },
        new() { Kind = Kind.Grow, Topic = "orders", Settings = new() { Partitions = 3 } },
        Resume(partition: 0, "a"),
        Queue(Kind.Share),
        new(Queue(Kind.Take)) { Count = 1, LeaseMs = 100 },
        Queue(Kind.Wake),
        new(Queue(Kind.Settle))
        {
            Receipts =
            {
                new JobReceipt { Epoch = TopicId, Index = 8, Action = JobReceipt.Types.Action.Release, AfterMs = 500 },
            },
        },
        new() { Kind = Kind.Configure, Topic = "orders", Settings = new() { Compression = Compression.Zstd } },
        new() { Kind = Kind.PublishCompressed, Topic = "orders", Partition = 2, Messages = Compressed() },
        new()
        {
            Kind = Kind.AppendCompressed,
            Topic = "orders",
            Partition = 2,
            Messages = Compressed(),
            Batches = { new KafkaBatch { Count = 1 } },
        },
        new()
        {
            Kind = Kind.Configure,
            Topic = "orders",
            Settings = new() { Declared = { new DeclaredSetting { Name = "segment.ms" }, Declared("flush.ms", "1") } },
        },
        Resume(partition: 1, "b"),
    ];

    // The message "z". Its zstd frame has one raw block, so that no version of the library changes these bytes.
    private static ByteString Compressed()
    {
        byte[] frame = [0x28, 0xB5, 0x2F, 0xFD, 0x20, 8, 0x41, 0, 0, 14, 0, 0, 0, 1, 2, (byte)'z', 0];
        var content = new DecodedRecords(
            RecordsFault.None, Count: 1, PlainBytes: 8, BaseTimeMs: 1_000, HighestOwnTimeMs: 1_000);
        var output = new ArrayBufferWriter<byte>();
        CompressedBatch.Write(output, BatchCodec.Zstd, content, frame);
        Assert.Equal("z"u8, TopicMessages.Parser.ParseFrom(CompressedBatch.Expand(output.WrittenMemory).Span)
            .Messages[0].Value.Span);
        return ByteString.CopyFrom(output.WrittenSpan);
    }

    private static TopicStep Queue(Kind kind) => new() { Kind = kind, Topic = "orders", Consumer = "mail" };

    private static DeclaredSetting Declared(string name, string value) => new() { Name = name, Value = value };

    private static TopicStep Resume(uint partition, string value) => new()
    {
        Kind = Kind.Resume,
        Topic = "orders",
        Partition = partition,
        Messages = new TopicMessages { Messages = { new TopicMessage { Value = ByteString.CopyFromUtf8(value) } } }
            .ToByteString(),
        Batches = { new KafkaBatch { Producer = Producer, Sequence = 40, Count = 1 } },
    };
}
