using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>How often a message that fails is tried, and after which delays. The same for all workers.</summary>
/// <remarks>
/// A span becomes a number of tries whose delays add up to it. So no time is stored, and a message does not use its
/// span up while it waits in a backlog, or while its consumer is paused.
/// </remarks>
internal sealed class RetrySchedule
{
    // The longest delay is this fraction of the span, so that jobs go on soon after an outage.
    private const int DelaysPerSpan = 24;
    private const int DoublingsMax = 30;
    private const double JitterShareMax = 0.25;

    private static readonly TimeSpan ShortestSpreadDelay = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan LongestSpreadDelay = TimeSpan.FromHours(1);

    private readonly TimeSpan _first;
    private readonly TimeSpan _span;
    private readonly bool _isEndless;

    /// <summary>Makes a schedule.</summary>
    /// <param name="tries">The least number of attempts; null if the user has named none.</param>
    /// <param name="first">The delay after the first failure.</param>
    /// <param name="span">The least time from the first attempt to the last; zero: only the tries count.</param>
    /// <param name="keepsOrder">
    /// Whether the consumer promises order. Later messages would overtake a dead letter, so only a limit that the user
    /// has set ends the retries.
    /// </param>
    public RetrySchedule(int? tries, TimeSpan first, TimeSpan span, bool keepsOrder = false)
    {
        _first = first;
        _span = Min(span, SpanMax);
        _isEndless = keepsOrder && tries is null && span == TimeSpan.Zero;
        int needed = 1;
        for (TimeSpan sum = TimeSpan.Zero; sum < _span; needed++)
            sum += SpreadDelayAfter(needed);
        Tries = _isEndless ? int.MaxValue : Math.Max(tries ?? WorkerOptions.DefaultTries, needed);
    }

    public static TimeSpan SpanMax { get; } = TimeSpan.FromDays(30);

    /// <summary>After this many attempts a message is a dead letter.</summary>
    public int Tries { get; }

    public static TimeSpan Max(TimeSpan one, TimeSpan other) => one > other ? one : other;

    public static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    /// <summary>Whether a job that was just handed out must become a dead letter without another attempt.</summary>
    public bool IsExhausted(TakenJob job) =>
        _isEndless ? job.Crashes >= WorkerOptions.DefaultTries : job.Attempt > Tries;

    /// <summary>The error in the dead letter of such a job.</summary>
    public string CauseOfExhaustion(TakenJob job) => _isEndless
        ? $"its worker has crashed, hung or lost its lease {job.Crashes} times in a row"
        : $"the job has had its {Plural.Grouped(Tries, "attempt")}; its last worker has crashed, hung, or not said why";

    /// <summary>The attempts that a dead letter reports. The take that finds a job exhausted is not one.</summary>
    public long AttemptsOf(TakenJob job) => IsExhausted(job) ? Math.Min(job.Attempt - 1, Tries) : job.Attempt;

    /// <summary>The delay before a retry.</summary>
    /// <param name="attempt">The one that has failed, from 1.</param>
    /// <param name="asked">What the handler has asked for. It cannot shorten a span.</param>
    /// <param name="chance">A random number from 0 to 1.</param>
    public TimeSpan DelayAfter(long attempt, TimeSpan? asked, double chance)
    {
        if (_span > TimeSpan.Zero)
            return Max(SpreadDelayAfter(attempt) * (1 + (chance * JitterShareMax)), asked ?? TimeSpan.Zero);
        TimeSpan delay = asked ?? WorkerOptions.DelayAfter(attempt, _first);
        // Many tries without any delay would be a busy loop.
        return delay == TimeSpan.Zero && attempt > WorkerOptions.DefaultTries
            ? WorkerOptions.DelayAfter(attempt - WorkerOptions.DefaultTries, TimeSpan.FromMilliseconds(1))
            : delay;
    }

    private TimeSpan SpreadDelayAfter(long attempt)
    {
        TimeSpan first = Max(_first, ShortestSpreadDelay);
        TimeSpan longest = Max(first, Min(_span / DelaysPerSpan, LongestSpreadDelay));
        double doubledMs = first.TotalMilliseconds * (1 << (int)Math.Clamp(attempt - 1, 0, DoublingsMax));
        return TimeSpan.FromMilliseconds(Math.Min(doubledMs, longest.TotalMilliseconds));
    }
}
