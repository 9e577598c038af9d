using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Kafka;

namespace Chorus.Tests.Topics;

/// <summary>Readers share their waits at a modelled server, in seeded orders of events.</summary>
public sealed class IdlePartitionsTests
{
    private const int Partitions = 6;
    private const int WaitMs = 1_000;

    // Without a synchronization context, a reader continues within the call that answers it, so a seed repeats.
    [Fact]
    public Task No_reader_misses_a_message_and_idle_ones_end_up_in_one_fetch() => Task.Run(
        () => Assert.All(Enumerable.Range(0, 200), seed =>
        {
            // Of several plain awaits of one task, all but the first would continue on other threads.
            using var stop = new CancellationTokenSource();
            var world = new World(new Random(seed), stop.Token);
            for (int step = 0; step < 500; step++)
                world.Step();
            for (int round = 0; round < 5 * Partitions; round++)
                world.PassWait(readers: Partitions);

            Assert.Equal(world.Ends, world.Offsets);
            Assert.Equal(Partitions, Assert.Single(world.Requests).Fetch.Positions().Count());

            // The message of a partition whose reader has left must not end every further wait.
            world.Ends[^1]++;
            world.PassWait(readers: Partitions - 1);
            Assert.Equal(Partitions - 1, Assert.Single(world.Requests).Fetch.Positions().Count());
        }));

    private sealed record Request(TopicFetch Fetch, long UntilMs, TaskCompletionSource<ReadResult> Response);

    private sealed class World(Random random, CancellationToken stop) : IPageSource
    {
        private readonly ManualTime _time = new();
        private readonly Task<ReadResult>?[] _reads = new Task<ReadResult>?[Partitions];

        public ulong[] Ends { get; } = new ulong[Partitions];

        public ulong[] Offsets { get; } = new ulong[Partitions];

        public List<Request> Requests { get; } = [];

        private IdlePartitions Idle => field ??= new IdlePartitions(this, _time);

        public ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
        {
            var request = new Request(fetch.Clone(), _time.NowMs() + fetch.WaitMs, new());
            Requests.Add(request);
            return new(request.Response.Task);
        }

        public void Step()
        {
            int partition = random.Next(Partitions);
            switch (random.Next(100))
            {
                case < 5:
                    Ends[partition]++;
                    break;
                case < 6:
                    // A consumer loses the partition, and gets it back at an earlier offset.
                    _reads[partition] = null;
                    Offsets[partition] /= 2;
                    break;
                case < 20:
                    _time.Advance(TimeSpan.FromMilliseconds(random.Next(WaitMs)));
                    break;
                case < 50 when Requests.Count > 0:
                    Answer(Requests[random.Next(Requests.Count)], fails: random.Next(20) == 0);
                    break;
                default:
                    Continue(partition);
                    break;
            }
            AssertServerKnowsAllWaits();
        }

        public void PassWait(int readers)
        {
            _time.Advance(TimeSpan.FromMilliseconds(WaitMs));
            foreach (Request request in Requests.ToArray())
                Answer(request, fails: false);
            for (int partition = 0; partition < readers; partition++)
                Continue(partition);
        }

        // Otherwise a message would not wake its reader.
        private void AssertServerKnowsAllWaits()
        {
            HashSet<(uint, ulong)> known = [.. Requests.SelectMany(request => request.Fetch.Positions())];
            for (uint partition = 0; partition < Partitions; partition++)
            {
                if (_reads[partition] is { IsCompleted: false })
                    Assert.Contains((partition, Offsets[partition]), known);
            }
        }

        private void Continue(int partition)
        {
            if (_reads[partition] is { IsCompleted: false })
                return;
            if (_reads[partition]?.Result is { } read)
            {
                Assert.Equal(((uint)partition, Offsets[partition]), (read.Partition, read.Offset));
                Assert.Equal(read.Outcome == ReadOutcome.Messages, read.Next != read.Offset);
                Assert.InRange(read.Next, read.Offset, Ends[partition]);
                Offsets[partition] = read.Next;
            }
            var fetch = new TopicFetch { Partition = (uint)partition, Offset = Offsets[partition], WaitMs = WaitMs };
            _reads[partition] = Idle.ReadAsync(fetch, stop).AsTask();
        }

        private void Answer(Request request, bool fails)
        {
            if ((fails ? ReadResult.Silence(request.Fetch) : ResponseTo(request)) is not { } response)
                return;
            Requests.Remove(request);
            request.Response.SetResult(response);
        }

        // Null while the request waits.
        private ReadResult? ResponseTo(Request request)
        {
            TopicFetch fetch = request.Fetch;
            ReadResult[] news =
            [
                .. fetch.Positions().Where(at => at.Offset < Ends[at.Partition]).Select((at, index) =>
                    index > 0 && random.Next(2) == 0
                        ? new ReadResult(ReadOutcome.Deferred, at.Partition, at.Offset)
                        : new ReadResult(ReadOutcome.Messages, at.Partition, at.Offset) { Next = Ends[at.Partition] }),
            ];
            if (news.Length > 0)
                return news[0] with { Further = news[1..] };
            return _time.NowMs() < request.UntilMs ? null : new(ReadOutcome.AtEnd, fetch.Partition, fetch.Offset);
        }
    }
}
