using System.Text.RegularExpressions;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Cronos;

namespace Chorus.Common.Store;

/// <summary>
/// Computes the runs of cron expressions. Only a leader does, before the log, because the result depends on the time
/// zone data of its machine. Used by the loop's thread.
/// </summary>
internal sealed partial class CronTimes(Func<string, TimeZoneInfo?> findZone, IClock clock)
{
    private const string FormCure =
        "Write minute, hour, day of the month, month and day of the week, such as '30 2 * * MON-FRI', or one of "
        + "@hourly, @daily, @weekly, @monthly and @yearly";

    private const string OtherCure = "Set the timer with another expression or time zone";

    // A lookup reads a file. A missing zone is tried again, so that installing it needs no restart.
    private const long RetryMicros = 5_000_000;
    private const int MissingZonesMax = 1024;

    // Cronos computes no later times.
    private const int YearMax = 2499;

    private readonly Dictionary<string, TimeZoneInfo> _zones = new() { [""] = TimeZoneInfo.Utc };
    private readonly HashSet<string> _missing = [];
    private long _retryAtMicros;

    /// <summary>Finds a zone by its exact IANA name, which means the same on every machine.</summary>
    public static TimeZoneInfo? FindSystemZone(string name)
    {
        if (!ZoneNamePattern().IsMatch(name))
            return null;
        try
        {
            // .NET ignores the case only for zones that this process has loaded, so the next leader might not.
            TimeZoneInfo zone = TimeZoneInfo.FindSystemTimeZoneById(name);
            return zone.Id == name ? zone : null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <summary>Abbreviates the names of days and months, such as Monday to Mon.</summary>
    public static string WithShortNames(string cron) => LongNamePattern().Replace(cron, name => name.Value[..3]);

    /// <summary>A run and those that follow it, for people to check. Any thread.</summary>
    public static IEnumerable<long> RunsFrom(long firstMicros, string cron, TimeZoneInfo zone)
    {
        long micros = firstMicros;
        do
            yield return micros;
        while (TryCompute(cron, zone, micros, out micros) is null);
    }

    /// <summary>Whether this machine has a zone; the empty name is UTC.</summary>
    public bool Knows(string zone) => ZoneOf(zone) is not null;

    /// <summary>Finds the first run after a time.</summary>
    /// <param name="cron">Any text.</param>
    /// <param name="zoneName">Any text.</param>
    /// <param name="afterMicros">A Unix time.</param>
    /// <param name="nextMicros">The run; 0 if there is none.</param>
    /// <returns>Why there is none, or null.</returns>
    public TimerObstacle? FindNext(string cron, string zoneName, long afterMicros, out long nextMicros)
    {
        nextMicros = 0;
        if (ZoneOf(zoneName) is not { } zone)
        {
            return new(
                $"the leader does not know the time zone '{ByteText.Show(zoneName)}'",
                "Use an IANA name, such as Europe/Berlin, and install tzdata on all replicas");
        }
        return TryCompute(cron, zone, afterMicros, out nextMicros);
    }

    private static TimerObstacle? TryCompute(string cron, TimeZoneInfo zone, long afterMicros, out long nextMicros)
    {
        nextMicros = 0;
        try
        {
            return Compute(cron, zone, afterMicros, out nextMicros);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // With a stored timer, the exception would stop each leader in turn.
            return Invalid(cron, $"cannot be computed: {error.Message.TrimEnd('.')}", OtherCure);
        }
    }

    private static TimerObstacle? Compute(string cron, TimeZoneInfo zone, long afterMicros, out long nextMicros)
    {
        nextMicros = 0;
        if (Parse(cron, out CronExpression? expression) is { } mistake)
            return mistake;
        DateTime after = TimerRules.TimeOf(afterMicros).UtcDateTime;
        if (after.Year >= YearMax || ZonedRuns.NextRun(cron, expression!, after, zone) is not { } next)
            return Invalid(cron, "never occurs", "Check its day and month");
        // Apply would take such a time for the end of the timer.
        if (next <= after)
            return Invalid(cron, "has no next run at present", OtherCure);
        nextMicros = TimerRules.MicrosOf(next - DateTime.UnixEpoch);
        return null;
    }

    private static TimerObstacle? Parse(string cron, out CronExpression? expression)
    {
        expression = null;
        string[] fields = cron.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries);
        if (cron.Any(letter => letter is not ('\t' or (>= ' ' and <= '~'))))
            return Invalid(cron, "has a character that is not printable ASCII", FormCure);
        if (fields is [var first, ..] && first.Split('=') is ["CRON_TZ" or "TZ", _])
            return Invalid(cron, "names a time zone", "Remove that part, and give it as the timer's zone (-zone)");
        if (fields is ["@every", ..])
            return Invalid(cron, "uses @every, which is not supported", "Write '*/5 * * * *' for every five minutes");
        if (fields is not ([['@', ..]] or { Length: 5 or 6 }))
            return Invalid(cron, "must have five fields, or six that begin with seconds", FormCure);
        // The six fields of AWS end with the year, so a daily job would run every hour.
        if (fields is [_, _, "?", _, _, _] or [_, _, _, _, "?", _])
            return Invalid(cron, "seems to end with a year, which is not supported", FormCure);
        try
        {
            expression =
                CronExpression.Parse(cron, fields.Length == 6 ? CronFormat.IncludeSeconds : CronFormat.Standard);
        }
        catch (MissingSeedException)
        {
            return Invalid(cron, "uses H, which is not supported", "Write a number in its place");
        }
        catch (FormatException error)
        {
            string reason = error.Message.Replace("The given cron expression has an invalid format. ", "");
            return Invalid(cron, $"is not valid: {reason.TrimEnd('.')}", FormCure);
        }
        // Cronos would run it when both match, and crontab when either does.
        if (fields is [.., [not ('*' or '?'), ..], _, [not ('*' or '?'), ..]])
        {
            return Invalid(
                cron, "restricts both the day of the month and the day of the week",
                "Set one timer for each, or write MON#1 for the first Monday of a month");
        }
        return null;
    }

    private static TimerObstacle Invalid(string cron, string problem, string cure) =>
        new($"the cron expression '{ByteText.Show(cron)}' {problem}", cure);

    // The capital excludes files such as localtime and right/UTC.
    [GeneratedRegex(@"^[A-Z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*\z")]
    private static partial Regex ZoneNamePattern();

    [GeneratedRegex(
        @"\b((mon|tues|wednes|thurs|fri|satur|sun)day|january|february|march|april|june|july|august|september|october"
            + @"|november|december)\b",
        RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex LongNamePattern();

    private TimeZoneInfo? ZoneOf(string name)
    {
        if (_zones.TryGetValue(name, out TimeZoneInfo? zone))
            return zone;
        if (clock.MonotonicMicros >= _retryAtMicros || _missing.Count >= MissingZonesMax)
        {
            _missing.Clear();
            _retryAtMicros = clock.MonotonicMicros + RetryMicros;
        }
        zone = _missing.Contains(name) ? null : findZone(name);
        if (zone is null)
            _missing.Add(name);
        else
            _zones[name] = zone;
        return zone;
    }
}

/// <summary>Why a timer cannot be set or fired, and what to do about it.</summary>
internal sealed record TimerObstacle(string Cause, string Cure);
