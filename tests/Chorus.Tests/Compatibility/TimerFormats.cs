using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica that has timers.</summary>
internal static class TimerFormats
{
    public const string Directory = "with-timers";

    /// <summary>From index 3 on, a second apart. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
        [CommandVersions.Enable(CommandVersions.Timers), .. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        Schedule(new() { Name = "fired", DelayMicros = 0 }),
        Schedule(new() { Name = "cron", Cron = "@daily", Zone = "Asia/Tokyo", FirstMicros = FormatsWriter.TimeOf(9) }),
        Schedule(new() { Name = "delay", DelayMicros = 60_000_000 }),
        Schedule(new() { Name = "date", AtMicros = FormatsWriter.TimeOf(100) }),
        Fire(new() { Name = "fired", Serial = 1 }),
        Fire(new() { Name = "cron", Serial = 2, NextMicros = FormatsWriter.TimeOf(200) }),
        new() { Kind = Kind.Cancel, Topic = "mails", Timer = new TimerStep { Name = "date" } },
    ];

    private static TopicStep Fire(FiredTimer fired) => new() { Kind = Kind.Fire, Topic = "mails", Fired = { fired } };

    private static TopicStep Schedule(TimerStep timer) => new()
    {
        Kind = Kind.Schedule,
        Topic = "mails",
        Timer = timer,
        Messages = new TopicMessages { Messages = { new TopicMessage { Value = ByteString.CopyFromUtf8("hello") } } }
            .ToByteString(),
    };
}
