using Cronos;

namespace Chorus.Common.Store;

/// <summary>Finds the runs of a cron expression in a time zone, from the zone's offsets alone.</summary>
/// <remarks>
/// <see cref="TimeZoneInfo"/> has the right offsets, but misjudges which local times are skipped or repeated unless the
/// change is one to or from ordinary summer time, and Cronos relies on that. It is wrong in Dublin, whose exception is
/// winter time, and where a country changes its standard time. This follows the rules of Cronos: a run that is skipped
/// takes place at the jump, and one whose time comes twice is repeated only if the expression is for an interval.
/// </remarks>
internal static class ZonedRuns
{
    /// <summary>The first run after a time. Both are in UTC.</summary>
    public static DateTime? NextRun(string cron, CronExpression expression, DateTime after, TimeZoneInfo zone)
    {
        bool isInclusive = false;
        while (true)
        {
            TimeSpan offset = zone.GetUtcOffset(after);
            if (expression.GetNextOccurrence(after + offset, isInclusive) is not { } local)
                return null;
            DateTime run = local - offset;
            DateTime? change = FindChange(zone, after, run);
            if (change is { } jump && local < jump + zone.GetUtcOffset(jump))
                return jump;
            if (change is null && (IsInterval(cron) || !IsRepetition(zone, run)))
                return run;
            after = change ?? run;
            isInclusive = change is not null;
        }
    }

    // The first change of the clocks in (after, until]. No zone changes them twice within a day.
    private static DateTime? FindChange(TimeZoneInfo zone, DateTime after, DateTime until)
    {
        TimeSpan offset = zone.GetUtcOffset(after);
        DateTime time = after.AddTicks(-(after.Ticks % TimeSpan.TicksPerMinute));
        while (time <= until && zone.GetUtcOffset(time.AddDays(1)) == offset)
            time = time.AddDays(1);
        while (time <= until && zone.GetUtcOffset(time) == offset)
            time = time.AddMinutes(1);
        return time <= until ? time : null;
    }

    // Whether the clocks have shown this time once before.
    private static bool IsRepetition(TimeZoneInfo zone, DateTime time)
    {
        TimeSpan earlierOffset = zone.GetUtcOffset(time.AddDays(-1));
        TimeSpan setBack = earlierOffset - zone.GetUtcOffset(time);
        return setBack > TimeSpan.Zero && zone.GetUtcOffset(time - setBack) == earlierOffset;
    }

    private static bool IsInterval(string cron)
    {
        string[] fields = cron.ToLowerInvariant().Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries);
        return fields is ["@hourly" or "@every_minute" or "@every_second"]
            || fields.SkipLast(3).Any(timeField => timeField.AsSpan().ContainsAny("*?-/"));
    }
}
