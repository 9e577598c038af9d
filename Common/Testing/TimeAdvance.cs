using Chorus.Common.KeyValue;

namespace Chorus.Testing;

/// <summary>
/// Carries out <see cref="ChorusTestCluster.Advance"/>. The machines sleep through most of a long span. They wake when
/// a timer or the retry of a job is due, and stay awake until the hosted consumers have done their work.
/// </summary>
/// <param name="world">Time.</param>
/// <param name="leaderState">The topics at the leader, or null. Needs the lock of the world.</param>
internal sealed class TimeAdvance(TestWorld world, Func<TopicState?> leaderState)
{
    // Bounds the real time that a frequent cron timer adds.
    private const int WakesMax = 1_000;

    // A wait for consumers has rounds of a real millisecond, which a busy machine stretches together with the handlers.
    // It gives up on a handler that the test itself holds, and on one that keeps making work for itself.
    private const int RoundsWithoutProgressMax = 5_000;
    private const int RoundsMax = 30_000;

    private const long RoundMicros = 50_000;

    // Enough for a leader to fire a round of timers, and to commit it.
    private const long WakeMicros = 150_000;

    // At both ends of a long span, for elections and expiries.
    private const long AwakeMicros = 5_000_000;

    private long NowMicros => world.Do(() => world.Clock.UnixMicros);

    public void Run(TimeSpan span)
    {
        long spanMicros = (long)span.TotalMicroseconds;
        long endMicros = NowMicros + spanMicros;
        bool sleeps = spanMicros > 2 * AwakeMicros;
        bool bringsWork = sleeps || NextWakeMicros() <= endMicros;
        if (sleeps)
        {
            StayAwake(AwakeMicros);
            SleepUntil(endMicros - AwakeMicros);
        }
        StayAwake(endMicros - NowMicros);
        // A test that advances by exactly the delay of a timer expects its message.
        world.RunUntil(() => NextWakeMicros() > endMicros, TimeSpan.FromMicroseconds(AwakeMicros));
        if (bringsWork)
            AwaitConsumers(NextWakeMicros(), hurriesUntilMicros: endMicros);
    }

    private void StayAwake(long micros) => world.RunUntil(() => false, TimeSpan.FromMicroseconds(Math.Max(0, micros)));

    private void SleepUntil(long endMicros)
    {
        for (int wakes = 0; ; wakes++)
        {
            AwaitConsumers(Math.Min(NextWakeMicros(), endMicros), endMicros);
            long wakeMicros = Math.Max(NextWakeMicros(), NowMicros);
            bool isLast = wakes == WakesMax || wakeMicros > endMicros - WakeMicros;
            world.Sleep(TimeSpan.FromMicroseconds(Math.Max(0, (isLast ? endMicros : wakeMicros) - NowMicros)));
            if (isLast)
                return;
            StayAwake(WakeMicros);
        }
    }

    // Handlers run on the thread pool, in real time, and need the lock of the world for their requests. The pacer lets
    // time pass meanwhile. It may pass faster only between their calls, or they would run into their timeouts.
    private void AwaitConsumers(long untilMicros, long hurriesUntilMicros)
    {
        TestConsumers consumers = world.Consumers;
        long endedCalls = consumers.EndedCalls;
        int lastProgress = 0;
        for (int round = 0; round < RoundsMax && NowMicros < untilMicros; round++)
        {
            if (consumers.EndedCalls > endedCalls)
            {
                endedCalls = consumers.EndedCalls;
                lastProgress = round;
            }
            if (!ConsumersHaveWork(areStuck: round - lastProgress >= RoundsWithoutProgressMax))
                return;
            Thread.Sleep(1);
            if (!consumers.IsHandlerRunning)
                StayAwake(Math.Min(RoundMicros, hurriesUntilMicros - NowMicros));
        }
    }

    private bool ConsumersHaveWork(bool areStuck) => world.Do(() =>
    {
        if (leaderState() is not { } state)
            return false;
        if (areStuck)
            world.Consumers.MarkStuck(state);
        return world.Consumers.HaveWork(state);
    });

    private long NextWakeMicros() => world.Do(() =>
    {
        if (leaderState() is not { } state)
            return long.MaxValue;
        return state.Timers.Topics.Where(timers => !Retention.IsFull(timers.Topic))
            .SelectMany(timers => timers.Queues.Values)
            .Select(queue => state.Timers.FirstDueMicros(queue))
            .Append(world.Consumers.NextRetryMicros(state))
            .Min();
    });
}
