using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

public sealed class BatchWaitTests
{
    private const long WaitMicros = 4_000;
    private const long CommitMicros = 1_000;
    private const long RunMicros = 10_000_000;

    [Theory]
    [InlineData(4)]
    [InlineData(16)]
    [InlineData(64)]
    public void Callers_that_come_back_at_once_share_one_batch(int callers)
    {
        Load waiting = new Load(WaitMicros).Closed(callers, turnMicros: 300);
        Load hasty = new Load(0).Closed(callers, turnMicros: 300);

        Assert.InRange(waiting.Writes / (double)waiting.Flushes, callers * 0.95, callers);
        Assert.True(waiting.Writes > hasty.Writes * 1.4, $"{waiting.Writes} against {hasty.Writes}");
        Assert.Equal(0, hasty.LongestWait);
    }

    [Fact]
    public void Callers_share_one_batch_also_if_a_flush_takes_longer_than_the_wait()
    {
        Load load = new Load(WaitMicros, flushMicros: 200_000).Closed(callers: 8, turnMicros: 10_000);

        Assert.InRange(load.MeanMicros, 200_000, 240_000);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void Few_callers_never_wait(int callers) =>
        Assert.Equal(0, new Load(WaitMicros).Closed(callers, turnMicros: 300).LongestWait);

    [Theory]
    [Trait("Run", "long")]
    [InlineData(500)]
    [InlineData(2_000)]
    [InlineData(5_000)]
    [InlineData(20_000)]
    [InlineData(50_000)]
    [InlineData(100_000)]
    public void Writes_that_come_by_chance_are_hardly_delayed(int perSecond)
    {
        Load waiting = new Load(WaitMicros).Open(perSecond);

        Assert.InRange(waiting.MeanMicros / new Load(0).Open(perSecond).MeanMicros, 0, 1.1);
        Assert.InRange(waiting.LongestWait, 0, WaitMicros);
    }

    [Theory]
    [InlineData(1_500)]
    [InlineData(3_000)]
    [InlineData(20_000)]
    public void Callers_that_take_their_time_lose_little(int turnMicros)
    {
        double writes = new Load(WaitMicros).Closed(32, turnMicros).Writes;

        Assert.InRange(writes / new Load(0).Closed(32, turnMicros).Writes, 0.9, 2);
    }

    [Fact]
    public void Entries_leave_in_time_while_nothing_is_committed()
    {
        BatchWait wait = Holding();
        wait.Lead(WaitMicros - 1, new LogIndex(12), LogIndex.Zero, 0);
        Assert.Equal(WaitMicros, wait.NextWorkMicros);

        wait.Lead(WaitMicros, new LogIndex(12), LogIndex.Zero, 0);

        Assert.Equal((false, new LogIndex(12)), (wait.IsHolding, wait.Released));
    }

    [Theory]
    [InlineData(BatchWait.EntriesMax, 0)]
    [InlineData(2, BatchWait.BytesMax)]
    public void A_full_batch_leaves_at_once(ulong entries, long bytes)
    {
        BatchWait wait = Holding();

        wait.Lead(1, new LogIndex(10 + entries), LogIndex.Zero, bytes);

        Assert.False(wait.IsHolding);
    }

    [Fact]
    public void A_leader_that_steps_down_holds_nothing()
    {
        BatchWait wait = Holding();

        wait.Follow(new LogIndex(5));

        Assert.Equal((false, new LogIndex(5)), (wait.IsHolding, wait.Released));
    }

    private static BatchWait Holding()
    {
        var wait = new BatchWait(WaitMicros);
        wait.Lead(0, new LogIndex(10), LogIndex.Zero, 0);
        wait.Lead(0, new LogIndex(11), LogIndex.Zero, 0);
        Assert.Equal((true, new LogIndex(10)), (wait.IsHolding, wait.Released));
        return wait;
    }

    /// <summary>Callers, and a disk that commits one batch at a time.</summary>
    private sealed class Load(long waitMicros, long flushMicros = CommitMicros)
    {
        private readonly Random _random = new(1);
        private readonly PriorityQueue<long, long> _arrivals = new();
        private readonly List<long> _log = [];
        private long _micros;

        public int Writes { get; private set; }

        public int Flushes { get; private set; }

        public long LongestWait { get; private set; }

        public double MeanMicros => _micros / (double)Writes;

        public Load Closed(int callers, int turnMicros)
        {
            for (int i = 0; i < callers; i++)
                Arrive(_random.Next(turnMicros));
            return Run(answered: now => Arrive(now + 1 + _random.Next(turnMicros)));
        }

        public Load Open(int perSecond)
        {
            for (double at = 0; at < RunMicros; at -= Math.Log(1 - _random.NextDouble()) * 1e6 / perSecond)
                Arrive((long)at);
            return Run(answered: _ => { });
        }

        private void Arrive(long at) => _arrivals.Enqueue(at, at);

        private Load Run(Action<long> answered)
        {
            var wait = new BatchWait(waitMicros) { FlushMicros = flushMicros };
            (int flushing, int released, long flushedAt) = (0, 0, long.MaxValue);
            for (long now = 0; now < RunMicros;)
            {
                for (; now == flushedAt && Writes < flushing; Writes++)
                {
                    _micros += now - _log[Writes];
                    answered(now);
                }
                while (NextArrival <= now)
                    _log.Add(_arrivals.Dequeue());
                wait.Lead(now, new LogIndex((ulong)_log.Count), new LogIndex((ulong)Writes), 0);
                for (; released < (int)wait.Released.Value; released++)
                    LongestWait = Math.Max(LongestWait, now - _log[released]);
                if (Writes == flushing)
                {
                    (flushing, flushedAt) = (released, released > Writes ? now + flushMicros : long.MaxValue);
                    Flushes += released > Writes ? 1 : 0;
                }
                now = Math.Min(NextArrival, Math.Min(flushedAt, wait.NextWorkMicros));
            }
            return this;
        }

        private long NextArrival => _arrivals.Count > 0 ? _arrivals.Peek() : long.MaxValue;
    }
}
