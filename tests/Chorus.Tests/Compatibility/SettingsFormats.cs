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
        new()
        {
            Kind = Kind.Configure,
            Topic = "orders",
            Settings = new() { Declared = { new DeclaredSetting { Name = "segment.ms" }, Declared("flush.ms", "1") } },
        },
        Resume(partition: 1, "b"),
    ];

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
