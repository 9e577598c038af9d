using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica that has switched command version 7 on.</summary>
internal static class JobErrorFormats
{
    public const string Directory = "with-version-7";

    private const int PublishIndex = 4;
    private const ulong TakeIndex = 6;

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(CommandVersions.JobErrors), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        new()
        {
            Kind = Kind.Publish,
            Topic = "jobs",
            Messages = new TopicMessages { Messages = { Enumerable.Repeat(new TopicMessage(), 3) } }.ToByteString(),
        },
        Step(Kind.Share),
        new(Step(Kind.Take)) { Count = 3, LeaseMs = 100 },
        Release(0, "in the snapshot"),
        Release(1, new string('x', 2_000)),
        Step(Kind.Wake),
    ];

    private static TopicStep Release(ulong offset, string error) => new(Step(Kind.Settle))
    {
        Receipts =
        {
            new JobReceipt
            {
                Offset = offset,
                Epoch = (ulong)FormatsWriter.TimeOf(PublishIndex),
                Index = TakeIndex,
                Action = JobReceipt.Types.Action.Release,
                AfterMs = 60_000,
                Error = ByteString.CopyFromUtf8(error),
            },
        },
    };

    private static TopicStep Step(Kind kind) => new() { Kind = kind, Topic = "jobs", Consumer = "mail" };
}
