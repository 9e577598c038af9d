using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a topic that gets more partitions between the messages of its producer.</summary>
internal static class OrderFormats
{
    public const string Directory = "with-boundary";

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(10), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        Publish(1),
        Publish(2),
        new() { Kind = Kind.Grow, Topic = "jobs", Settings = new() { Partitions = 3 } },
        Publish(3),
        Publish(2),
        Publish(4),
    ];

    private static TopicStep Publish(ulong sequence) => new()
    {
        Kind = Kind.Publish,
        Topic = "jobs",
        Producer = "payments",
        Sequences = { sequence },
        Messages = new TopicMessages { Messages = { new TopicMessage { Key = ByteString.CopyFromUtf8("ann") } } }
            .ToByteString(),
    };
}
