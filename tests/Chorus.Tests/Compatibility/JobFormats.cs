using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica that has switched command version 6 on.</summary>
internal static class JobFormats
{
    public const string Directory = "with-version-6";

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(CommandVersions.Jobs), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        new(Step(Kind.Publish, ""))
        {
            Messages = new TopicMessages { Messages = { Enumerable.Repeat(new TopicMessage(), 5) } }.ToByteString(),
        },
        Step(Kind.Share, "mail"),
        new(Step(Kind.Take, "mail")) { Count = 2, LeaseMs = 100 },
        Step(Kind.Wake, "mail"),
        new(Step(Kind.Retry, "mail")) { Offset = 1 },
        new(Step(Kind.Take, "mail")) { Count = 3, LeaseMs = 100 },
        new(Step(Kind.Claim, "mail")) { Offset = 2, LeaseMs = 100 },
        Step(Kind.Pause, "mail"),
        Step(Kind.Share, "billing"),
        Step(Kind.Unshare, "billing"),
        new(Step(Kind.Skip, "billing")) { From = 3, Offset = 4 },
        new(Step(Kind.Join, "billing")) { Member = "a", LeaseMs = 100 },
        new(Step(Kind.Join, "billing")) { Member = "b", LeaseMs = 100 },
        new(Step(Kind.Mark, "billing")) { Member = "b" },
        Step(Kind.Expire, ""),
        Step(Kind.Unpause, "mail"),
    ];

    private static TopicStep Step(Kind kind, string consumer) =>
        new() { Kind = kind, Topic = "jobs", Consumer = consumer };
}
