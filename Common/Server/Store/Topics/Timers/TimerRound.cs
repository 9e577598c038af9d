using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>The times by which a leader judges timers.</summary>
/// <param name="LogMicros">The time of the log.</param>
/// <param name="WallMicros">The time that the clocks of a majority of the voters have reached.</param>
/// <param name="FollowsClocks">Whether dates go by that time even if the log has not reached it.</param>
internal readonly record struct TimerTimes(long LogMicros, long WallMicros, bool FollowsClocks)
{
    // How long a date waits for a log that lags. The majority's time can seem to go back by the travel time of a
    // message. Without this margin, a cron timer that is set again just after a run could then get that run once more:
    // Apply prevents that only for runs that the log's time has reached.
    private const long LogPatienceMicros = 1_000_000;

    /// <summary>The present ones.</summary>
    public static TimerTimes Of(LogClock time)
    {
        long logMicros = time.NowMicros;
        if (time.Voters.Agreed() is not { } agreed)
            return new(logMicros, time.Voters.EarliestMicros, FollowsClocks: false);
        // Clocks that are further ahead than the longest pause are more likely wrong.
        return new(logMicros, agreed.ReachedMicros, agreed.ReachedMicros - logMicros <= LogClock.PauseMicrosMax);
    }

    /// <summary>Up to when timers are due.</summary>
    public long ReachedMicros(bool isDelay)
    {
        if (isDelay)
            return LogMicros;
        long bothMicros = Math.Min(LogMicros, WallMicros);
        return FollowsClocks ? Math.Max(bothMicros, WallMicros - LogPatienceMicros) : bothMicros;
    }

    /// <summary>Up to when timers should have fired, if the later of the two times is right.</summary>
    public long ExpectedMicros(bool isDelay) => isDelay ? LogMicros : Math.Max(LogMicros, WallMicros);

    /// <summary>What is left of a delay that was set while the log lagged, and that has ended by the log.</summary>
    public long RestMicrosOf(WallDelay delay)
    {
        // Unless the log has got to where those clocks were, it has not jumped, and they may have been wrong.
        if (LogMicros + LogClock.DifferenceMaxMicros < delay.FromMicros)
            return 0;
        long nowMicros = Math.Max(LogMicros, WallMicros);
        return Math.Max(nowMicros, delay.UntilMicros) - nowMicros;
    }
}

/// <summary>Chooses the timers that fire in one round, within its limits. Needs the lock of the state.</summary>
internal sealed class TimerRound(TimerTable table, CronTimes cron, TimerOptions options, TimerTimes times)
{
    // What a FIRE takes beside the names: for its topic and route, and for each timer.
    private const int CommandBytes = 64;
    private const int FiredBytes = 32;

    private int _countLeft = options.RoundCountMax;
    private int _bytesLeft = options.RoundBytes;

    /// <summary>The due time of a topic's first timer that can fire now; null if none can.</summary>
    public long? FirstDueMicros(TopicTimers timers)
    {
        long? firstMicros = null;
        foreach (TimerQueue queue in timers.Queues.Values)
        {
            if (IsDue(queue))
                firstMicros = Math.Min(firstMicros ?? long.MaxValue, table.FirstDueMicros(queue));
        }
        return firstMicros;
    }

    /// <summary>The FIRE for a topic, which gets an equal share of what is left. It may name no timer.</summary>
    /// <param name="timers">Those of the topic.</param>
    /// <param name="topicsLeft">The topics that have yet to get their share, with this one.</param>
    /// <param name="commandBytesMax">The longest command that the log takes.</param>
    public TopicStep Plan(TopicTimers timers, int topicsLeft, int commandBytesMax)
    {
        var step = new TopicStep { Kind = TopicStep.Types.Kind.Fire, Topic = timers.Topic.Name };
        int countKept = _countLeft - (_countLeft / topicsLeft);
        int bytesKept = _bytesLeft - (_bytesLeft / topicsLeft);
        int commandBytes = CommandBytes + (2 * step.Topic.Length);
        foreach (TimerInfo timer in DueInOrder(timers))
        {
            commandBytes += FiredBytes + timer.Name.Length;
            if (commandBytes > commandBytesMax)
                break;
            if (FiringOf(timer) is { } fired)
                step.Fired.Add(fired);
            _countLeft--;
            _bytesLeft -= timer.Message.Length;
            if (_countLeft <= countKept || _bytesLeft <= bytesKept)
                break;
        }
        return step;
    }

    // Null if the timer must wait.
    private FiredTimer? FiringOf(TimerInfo timer)
    {
        var fired = new FiredTimer { Name = timer.Name, Serial = timer.Serial };
        if (timer.Cron.Length > 0)
        {
            // The next run counts from now, so runs that were missed become one message.
            long nowMicros = times.ReachedMicros(isDelay: false);
            if (cron.FindNext(timer.Cron, timer.Zone, nowMicros, out long nextMicros) is not null)
                return null;
            fired.NextMicros = nextMicros;
        }
        else if (timer.Wall is { } wall && times.RestMicrosOf(wall) is > 0 and var restMicros)
        {
            fired.Postpones = true;
            fired.NextMicros = times.LogMicros + restMicros;
        }
        return fired;
    }

    private bool IsDue(TimerQueue queue) =>
        table.FirstDueMicros(queue) <= times.ReachedMicros(queue.Clock.IsDelay) && cron.Knows(queue.Clock.Zone);

    // Merges the queues of a topic.
    private IEnumerable<TimerInfo> DueInOrder(TopicTimers timers)
    {
        var heads = new PriorityQueue<IEnumerator<TimerInfo>, (long DueMicros, ulong Serial)>();
        foreach (TimerQueue queue in timers.Queues.Values.Where(IsDue))
            Advance(table.DueBy(queue, times.ReachedMicros(queue.Clock.IsDelay)).GetEnumerator());
        while (heads.TryDequeue(out IEnumerator<TimerInfo>? head, out _))
        {
            yield return head.Current;
            Advance(head);
        }

        void Advance(IEnumerator<TimerInfo> queue)
        {
            if (queue.MoveNext())
                heads.Enqueue(queue, (queue.Current.DueMicros, queue.Current.Serial));
        }
    }
}
