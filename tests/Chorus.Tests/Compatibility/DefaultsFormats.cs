using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a topic with the defaults of version 10, and of a FIFO job whose leases lapse.</summary>
internal static class DefaultsFormats
{
    public const string Directory = "with-version-10";

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(10), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        Publish(),
        new() { Kind = Kind.ShareFifo, Topic = "jobs", Consumer = "ledger" },
        Take(),
        Take(),
        Take(),
        Publish(),
    ];

    private static TopicStep Publish() => new()
    {
        Kind = Kind.Publish,
        Topic = "jobs",
        Producer = "payment-1",
        Sequences = { 1 },
        Messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString(),
    };

    private static TopicStep Take() =>
        new() { Kind = Kind.TakeFifo, Topic = "jobs", Consumer = "ledger", Count = 1, LeaseMs = 500 };
}
