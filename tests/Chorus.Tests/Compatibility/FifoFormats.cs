using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of two FIFO queues, of which one gives up its order after the snapshot.</summary>
internal static class FifoFormats
{
    public const string Directory = "with-version-9";

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(CommandVersions.FifoQueues), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        new() { Kind = Kind.Create, Topic = "jobs", Settings = new() { Partitions = 2 } },
        Publish(partition: 0),
        Publish(partition: 1),
        Step(Kind.ShareFifo, "ledger"),
        Step(Kind.ShareFifo, "mail"),
        new(Step(Kind.TakeFifo, "ledger")) { Count = 1, LeaseMs = 60_000 },
        new(Step(Kind.Take, "ledger")) { Count = 4, LeaseMs = 60_000 },
        Step(Kind.EndFifo, "mail"),
    ];

    private static TopicStep Publish(uint partition) => new()
    {
        Kind = Kind.Publish,
        Topic = "jobs",
        Partition = partition,
        Messages = new TopicMessages { Messages = { Enumerable.Repeat(new TopicMessage(), 2) } }.ToByteString(),
    };

    private static TopicStep Step(Kind kind, string consumer) =>
        new() { Kind = kind, Topic = "jobs", Consumer = consumer };
}
