using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica whose snapshot was taken in the middle of a pass.</summary>
internal static class CompactionFormats
{
    public const string Directory = "with-compaction";
    public const string Topic = "prices";

    private static readonly TopicMessage[] Messages =
        [.. "abacbd".Select(key => new TopicMessage { Key = ByteString.CopyFromUtf8($"{key}") })];

    /// <summary>From index 3 on. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [.. Steps().Select(step => TopicCommand.Write(new TopicStep(step) { Topic = Topic }))];

    /// <summary>The batch of the message at an offset, as a block has it.</summary>
    public static TopicBatch BatchAt(int offset) =>
        new() { Offset = (ulong)offset, TimeMicros = 1, Messages = Batch(Messages[offset]) };

    private static TopicStep[] Steps() =>
    [
        new() { Kind = Kind.CreateCompacted, Settings = new() { Compact = true } },
        new() { Kind = Kind.ConfigureCompaction, Settings = new() { Compact = true, Bytes = 1 << 24 } },
        new() { Kind = Kind.AppendLarge, Messages = Batch(Messages), Batches = { new KafkaBatch { Count = 6 } } },
        Keep(new() { Horizon = 4, Until = 2 }, 1),
        Keep(new() { After = 6, Until = 4, KeepsTombstones = true }, 2, 3),
        Keep(new() { After = 7, Horizon = 6, Until = 3 }, 2),
        Keep(new() { After = 8, Until = 5 }, 3, 4),
        Keep(new() { After = 9, Until = 6, KeepsTombstones = true }, 5),
    ];

    private static ByteString Batch(params TopicMessage[] messages) =>
        new TopicMessages { Messages = { messages } }.ToByteString();

    // A zstd frame with one raw block, because the output of the library may change.
    private static TopicStep Keep(KeepStep keep, params int[] offsets)
    {
        byte[] page = new TopicPage { Batches = { offsets.Select(BatchAt) } }.ToByteArray();
        int header = (page.Length << 3) | 1;
        byte[] frame = [0x28, 0xB5, 0x2F, 0xFD, 0x20, (byte)page.Length, (byte)header, (byte)(header >> 8), 0, .. page];
        keep.Block = new BlockInfo
        {
            End = (ulong)offsets[^1] + 1,
            Count = (uint)offsets.Length,
            PlainBytes = (uint)page.Length,
            LastMicros = 1,
            HighestTimeMs = 2,
        };
        var message = new TopicMessage { Value = ByteString.CopyFrom(frame) };
        return new TopicStep { Kind = Kind.Keep, Keep = keep, Messages = Batch(message) };
    }
}
