using System.Globalization;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Schedule = Chorus.Common.Protocol.TimerStep.ScheduleOneofCase;

namespace Chorus.Common.Protocol;

/// <summary>The limits of timers, and what makes their steps valid. A check returns the error.</summary>
/// <remarks><c>Apply</c> runs these checks, so they must not interpret cron expressions or time zones.</remarks>
internal static class TimerRules
{
    /// <summary>The header with the name of the timer that has published a message.</summary>
    public const string NameHeader = "chorus-timer";

    /// <summary>The header with the time at which it was due; see <see cref="TextOf"/>.</summary>
    public const string DueHeader = "chorus-due";

    /// <summary>Largest message of a timer, serialized with its key and headers.</summary>
    public const int MessageBytesMax = 64 << 10;

    /// <summary>Most timers that one step fires or cancels.</summary>
    public const int CountMax = 1024;

    /// <summary>Most timers in a page of a listing.</summary>
    public const int ListedMax = 1000;

    /// <summary>Longest delay, a hundred years.</summary>
    public const long DelayMicrosMax = (long)TopicLimits.AgeMsMax * 1_000;

    /// <summary>The refusal of what only a publish can have.</summary>
    public const string NoProducerText =
        "a timer can have neither a producer nor an expected offset; name it, so that a repeat replaces it";

    // The end of the year 9999.
    private const long TimeMicrosMax = 253_402_300_799_999_999;
    private const int CronLengthMax = 256;
    private const int ZoneLengthMax = 64;

    /// <summary>Checks a SCHEDULE, a CANCEL or a FIRE.</summary>
    public static string? Check(TopicStep step)
    {
        if (step.Kind == Kind.Fire)
        {
            bool isValid = step.Fired.Count is > 0 and <= CountMax
                && step.Fired.All(fired => TopicRules.CheckName("timer", fired.Name) is null);
            return isValid ? null : $"a FIRE must name 1 to {CountMax} timers";
        }
        if (step.Timer is not { } timer)
            return "the step must name a timer";
        if (step.Kind == Kind.Cancel)
            return timer is { Prefix: true, Name: "" } ? null : TopicRules.CheckName("timer", timer.Name);
        // HTTP clients would resolve such a part, and send the request that cancels this timer to something else.
        if (timer.Name.Contains("/.", StringComparison.Ordinal) && timer.Name.Split('/').Any(one => one is "." or ".."))
            return "the name of a timer cannot have . or .. as a part after a slash";
        return TopicRules.CheckName("timer", timer.Name) ?? CheckSchedule(timer) ?? CheckMessage(step);
    }

    /// <summary>Checks the size of the message, if the step is a SCHEDULE.</summary>
    public static string? CheckSize(TopicStep step) =>
        step.Kind == Kind.Schedule && step.Messages.Length > MessageBytesMax
            ? $"the message has {step.Messages.Length} bytes with its key and headers, and the limit for a timer is "
                + $"{MessageBytesMax}; store the data in a key, and schedule its name"
            : null;

    /// <summary>The due time that users see. That of a delay would be in the past if the log's time lags.</summary>
    public static long ShownDueMicros(TimerInfo timer) => timer.Wall?.UntilMicros ?? timer.DueMicros;

    /// <summary>A due time as a date.</summary>
    public static DateTimeOffset TimeOf(long micros) =>
        DateTimeOffset.UnixEpoch.AddTicks(Math.Clamp(micros, 0, TimeMicrosMax) * TimeSpan.TicksPerMicrosecond);

    /// <summary>The opposite, rounded up so that nothing is due early.</summary>
    public static long MicrosOf(DateTimeOffset time) => MicrosOf(time - DateTimeOffset.UnixEpoch);

    /// <summary>A delay, rounded up.</summary>
    public static long MicrosOf(TimeSpan span) =>
        (span.Ticks / TimeSpan.TicksPerMicrosecond) + (span.Ticks % TimeSpan.TicksPerMicrosecond > 0 ? 1 : 0);

    /// <summary>A due time as text. <c>Apply</c> writes it into messages, so its form must never change.</summary>
    public static string TextOf(long micros) =>
        TimeOf(micros).ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    private static string? CheckSchedule(TimerStep timer) => timer switch
    {
        { ScheduleCase: Schedule.None } => "a timer needs a delay, a time or a cron expression",
        { DelayMicros: < 0 or > DelayMicrosMax } => "the delay of a timer must be between 0 and 100 years",
        { AtMicros: < 0 or > TimeMicrosMax } => "the time of a timer must be in the years 1970 to 9999",
        { ScheduleCase: Schedule.Cron, Cron.Length: 0 or > CronLengthMax } =>
            $"a cron expression must have 1 to {CronLengthMax} characters",
        { ScheduleCase: not Schedule.Cron, Zone.Length: > 0 } => "only a cron expression can have a time zone",
        { Zone.Length: > ZoneLengthMax } => $"the name of a time zone can have up to {ZoneLengthMax} characters",
        _ => null,
    };

    private static string? CheckMessage(TopicStep step)
    {
        if (step.Producer.Length > 0 || step.Sequences.Count > 0 || step.After > 0 || step.HasOffset)
            return NoProducerText;
        BatchSummary batch = MessageBatch.Measure(step.Messages.Span);
        return batch.Count == 1 && batch.Length == step.Messages.Length
            ? null
            : "a timer must hold a TopicMessages with exactly one message, and no unknown fields";
    }
}
