using System.Buffers;
using Chorus.Common.Health;
using Chorus.Common.KeyValue;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Tests.Recovery;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>What the simulator does not check of FIFO queues: turns, restores, rights and the status.</summary>
public sealed class FifoStateTests
{
    private const uint HourMs = 3_600_000;

    private KvStateMachine _store = new();
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    /// <summary>Three partitions with three jobs each.</summary>
    public FifoStateTests()
    {
        Write(new TopicStep { Kind = Kind.Create, Topic = "t", Settings = new() { Partitions = 3 } });
        ByteString three = new TopicMessages { Messages = { Enumerable.Repeat(new TopicMessage(), 3) } }.ToByteString();
        for (uint partition = 0; partition < 3; partition++)
            Write(new TopicStep { Kind = Kind.Publish, Topic = "t", Partition = partition, Messages = three });
    }

    private JobQueue Queue => _store.Topics.Find("t")!.Consumers["c"].Queue!;

    [Fact]
    public void Partitions_take_turns_also_after_a_snapshot()
    {
        Write(Step(Kind.ShareFifo));
        List<TakenJob> jobs = [];
        for (int i = 0; i < 5; i++)
        {
            jobs.AddRange(Take(1).Jobs);
            Settle(jobs[^1], JobAction.Ack);
            Reload();
        }

        Assert.Equal("0/0 1/0 2/0 0/1 1/1", PlacesOf(jobs));
    }

    [Fact]
    public void Waits_and_has_more_count_only_free_partitions()
    {
        Write(Step(Kind.ShareFifo));
        TopicResult first = Take(2);
        Assert.True(first.HasMore);
        Assert.False(Take(1).HasMore);
        Settle(first.Jobs[0], JobAction.Release, HourMs);
        Assert.Equal(0, Queue.CountAvailable(withSuspects: true));

        Settle(first.Jobs[1], JobAction.Ack);

        Assert.Equal(1, Queue.CountAvailable(withSuspects: true));
        Assert.Equal("1/1", PlacesOf(Take(9).Jobs));
    }

    [Fact]
    public void After_a_restore_the_same_jobs_come_first()
    {
        Write(Step(Kind.ShareFifo));
        TakenJob[] before = [.. Take(9).Jobs];
        Reload();

        _store.Topics.Renumber(_timeMicros);

        Assert.Equal("0/0 1/0 2/0", PlacesOf(Take(9).Jobs));
        Assert.Equal(JobOutcome.LeaseLost, Settle(before[0], JobAction.Ack));
    }

    [Fact]
    public void A_queue_that_begins_to_keep_order_waits_for_its_running_jobs_and_voids_lapsed_receipts()
    {
        Write(Step(Kind.Share));
        TakenJob[] jobs = [.. Take(9).Jobs.Where(job => job.Receipt.Partition == 0)];
        Write(Step(Kind.ShareFifo));
        Assert.False(Queue.IsFifo);
        Write(new TopicStep(Step(Kind.ShareFifo)) { Converts = true });
        Settle(jobs[0], JobAction.Release);
        Assert.Empty(Take(9).Jobs);

        _timeMicros += 60_000_000;
        Write(Step(Kind.Wake));

        Assert.Equal("0/0 1/0 2/0", PlacesOf(Take(9).Jobs));
        Assert.Equal(JobOutcome.LeaseLost, Settle(jobs[1], JobAction.Ack));
    }

    [Fact]
    public void A_worker_may_create_a_FIFO_queue_but_not_change_a_queue()
    {
        var convert = new TopicStep(Step(Kind.ShareFifo)) { Converts = true };
        TopicStep[] steps = [Step(Kind.ShareFifo), Step(Kind.TakeFifo), convert, Step(Kind.EndFifo)];

        Assert.Equal(
            [Rights.Consume, Rights.Consume, Rights.Write, Rights.Write],
            steps.Select(step => ConsumerRights.OfSteps([step])));
    }

    [Fact]
    public void The_status_and_a_finding_name_the_job_that_holds_up_its_partition()
    {
        Write(Step(Kind.ShareFifo));
        while (Take(9).Jobs is { Count: > 0 } jobs)
        {
            foreach (TakenJob job in jobs)
                Settle(job, PlacesOf([job]) == "2/1" ? JobAction.Release : JobAction.Ack, HourMs);
        }
        var clock = new ManualClock();
        var monitor = new ConsumerMonitor(_store.Topics, new NodeId("a"), clock, NullLogger.Instance);
        for (int look = 0; look < 3; look++)
        {
            monitor.Work(leads: false);
            clock.MonotonicMicros += 1_000_000_000;
        }

        ConsumerLag status = monitor.Describe().Single();

        var holder = new HoldingJob { Partition = 2, Offset = 1, Attempts = 1, Behind = 1 };
        Assert.Equal([holder], status.Jobs.Fifo.Holders);
        Finding finding = Assert.Single(ConsumerFindings.Of(status, DateTimeOffset.UnixEpoch));
        Assert.Contains("job 1 has held up partition 2", finding.Advice);
        Assert.Contains("consumer give-up t c -job 1 -partition 2", finding.Advice);
        Assert.True(finding.Kind.FailsCheck);
    }

    [Fact]
    public void The_last_job_of_a_partition_fails_the_check_although_none_waits_behind_it()
    {
        Write(Step(Kind.ShareFifo));
        while (Take(9).Jobs is { Count: > 0 } jobs)
        {
            foreach (TakenJob job in jobs)
                Settle(job, PlacesOf([job]) == "1/2" ? JobAction.Release : JobAction.Ack, HourMs);
        }

        Assert.Equal(FindingCatalogue.PartitionHeld, FindingAfterLongWait().Kind);
    }

    [Fact]
    public void With_order_by_key_the_finding_names_the_key_that_a_failing_job_holds_up()
    {
        Write(Step(Kind.ShareByKey));
        Write(new TopicStep(Step(Kind.NoteKeys)) { Keys = { new KeyRange { Partition = 1, KeyHashes = { 7, 7 } } } });
        Settle(Assert.Single(Take(9).Jobs), JobAction.Release, HourMs);
        var named = new KeyRange { Partition = 1, KeyHashes = { 7 }, Label = "ann" };
        Write(new TopicStep(Step(Kind.NoteKeys)) { Keys = { named } });
        Reload();

        Finding finding = FindingAfterLongWait();

        Assert.Equal(FindingCatalogue.PartitionHeld, finding.Kind);
        Assert.Contains("job 0 of partition 1 has held up its key 'ann' in consumer c", finding.Advice);
    }

    [Fact]
    public void A_job_in_its_first_attempt_does_not_fail_the_check()
    {
        Write(Step(Kind.ShareFifo));
        Take(9);

        Assert.Equal(FindingCatalogue.ConsumerStalled, FindingAfterLongWait().Kind);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_ordered_consumer_that_stands_still_fails_the_check_only_while_it_runs(bool runs)
    {
        Write(new TopicStep(Step(runs ? Kind.Join : Kind.Reset)) { Member = "m" });

        Assert.Equal(runs, FindingAfterLongWait().Kind.FailsCheck);
    }

    [Fact]
    public void A_partition_that_waits_for_a_busy_worker_is_not_stalled()
    {
        Write(Step(Kind.ShareFifo));
        var clock = new ManualClock();
        var monitor = new ConsumerMonitor(_store.Topics, new NodeId("a"), clock, NullLogger.Instance);
        for (int turn = 0; turn < 6; turn++)
        {
            TakenJob job = Assert.Single(Take(1).Jobs);
            for (int minute = 0; minute < 10; minute++, clock.MonotonicMicros += 60_000_000)
            {
                monitor.Work(leads: false);
                Assert.InRange(monitor.Describe().Single().Progress.StalledSeconds, 0u, 600u);
            }
            Settle(job, JobAction.Ack);
        }
    }

    private static TopicStep Step(Kind kind) => new() { Kind = kind, Topic = "t", Consumer = "c", LeaseMs = 10_000 };

    private static string PlacesOf(IEnumerable<TakenJob> jobs) =>
        string.Join(' ', jobs.Select(job => $"{job.Receipt.Partition}/{job.Receipt.Offset}"));

    private Finding FindingAfterLongWait()
    {
        var clock = new ManualClock();
        var monitor = new ConsumerMonitor(_store.Topics, new NodeId("a"), clock, NullLogger.Instance);
        for (int minute = 0; minute < 20; minute++, clock.MonotonicMicros += 60_000_000)
            monitor.Work(leads: false);
        return Assert.Single(ConsumerFindings.Of(monitor.Describe().Single(), DateTimeOffset.UnixEpoch));
    }

    private void Reload()
    {
        List<byte[]> records = _store.Topics.Encode();
        _store = new KvStateMachine();
        Assert.All(records, record => Assert.True(_store.Topics.TryLoad(record)));
    }

    private TopicResult Take(uint count) => Write(new TopicStep(Step(Kind.Take)) { Count = count });

    private JobOutcome Settle(TakenJob job, JobAction action, uint afterMs = 0)
    {
        TopicStep settle = Step(Kind.Settle);
        settle.Receipts.Add(new JobReceipt(job.Receipt) { Action = action, AfterMs = afterMs });
        return Write(settle).Outcomes[0];
    }

    private TopicResult Write(TopicStep step)
    {
        var response = new ArrayBufferWriter<byte>();
        Assert.Equal(Code.Ok, _store.Apply(new LogIndex(++_index), ++_timeMicros, TopicCommand.Write(step), response));
        return TopicReply.Parser.ParseFrom(response.WrittenSpan).Results[0];
    }
}
