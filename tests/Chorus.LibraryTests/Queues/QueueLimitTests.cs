using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Tests.Topics;
using Google.Protobuf;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>Queues at the real look-ahead, at the memory quota, and on a short disk.</summary>
public sealed class QueueLimitTests : IDisposable
{
    private const string Letters = "{jobs}.c.dead";

    private MessageWorld _world = null!;
    private byte _version = CommandVersions.SafeDefaults;

    private Status Status => _world.Cluster.Leader.Status();

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Beyond_the_look_ahead_a_finding_names_the_key_for_those_who_may_read_it()
    {
        FailFirstOf(1 + 100_000);
        Publish("bob", 1);

        TakenJob ofBob = Assert.Single(Take());
        Assert.Equal(100_001ul, ofBob.Receipt.Offset);
        _world.Do(Settle(ofBob, JobAction.Ack));
        Publish("ann", 10_000);
        Publish("bob", 1);

        Assert.Empty(Take());
        Assert.Matches("look-ahead is full: .* for job 0 of partition 0, whose key is 'ann'", FindingsOf(Status));
        Status ofMonitor = VisibleTopics.For(Status, new Principal("m", "monitor", [], hasToken: true));
        Assert.Contains("look-ahead is full", FindingsOf(ofMonitor));
        Assert.DoesNotContain("\"ann\"", TopicStatus.Of(ofMonitor)!.ToString());
    }

    [Fact]
    public void The_look_ahead_takes_only_a_part_of_the_memory_quota()
    {
        FailFirstOf(60_000, quotaBytes: 8 << 20);

        Assert.Empty(Take());

        Assert.Contains("the memory quota has no room for a longer look-ahead", FindingsOf(Status));
        Assert.InRange(TopicStatus.Of(Status)!.Lags[0].Jobs.ByKey.Holders[0].Behind, 20_000ul, 30_000ul);
    }

    [Theory]
    [InlineData(CommandVersions.SafeDefaults)]
    [InlineData(CommandVersions.KeyTurns)]
    public void A_reset_and_a_trim_empty_the_look_ahead(byte version)
    {
        _version = version;
        FailFirstOf(900);

        _world.Do(new TopicStep(Step(Kind.Reset)) { Offset = 100 });
        Assert.Equal(100ul, Assert.Single(Take()).Receipt.Offset);
        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "jobs", Offset = 800 });
        Assert.Equal(800ul, Assert.Single(Take()).Receipt.Offset);

        _world.Cluster.Run(300);
        Assert.True(TopicStatus.Of(Status)!.Lags is [{ Lag: 100, Jobs: { Waiting: 99, Running: 1 } }]);
    }

    [Fact]
    public void A_parked_backlog_stops_no_other_key_and_takes_no_memory()
    {
        _version = CommandVersions.KeyTurns;
        FailFirstOf(120_000, quotaBytes: 1 << 20);
        Publish("bob", 1);

        Assert.Equal(120_000ul, Assert.Single(Take()).Receipt.Offset);

        Assert.Equal("", FindingsOf(Status));
        Assert.True(TopicStatus.Of(Status)!.Lags is [{ Jobs.ByKey.Longest: [{ Key: "ann", Jobs: 120_000 }] }]);
        Status ofMonitor = VisibleTopics.For(Status, new Principal("m", "monitor", [], hasToken: true));
        Assert.DoesNotContain("\"ann\"", TopicStatus.Of(ofMonitor)!.ToString());
    }

    [Fact]
    public void Failing_keys_beyond_the_limit_of_open_jobs_stop_no_other_key_and_are_listed_in_pages()
    {
        _version = CommandVersions.KeyTurns;
        Begin();
        FailKeys(17_000);
        Publish("bob", 1);

        Assert.Equal(17_000ul, Assert.Single(Take()).Receipt.Offset);

        OpenJobs first = ListFrom(null);
        Assert.Equal(JobRules.ListedMax, first.Jobs.Count);
        Assert.Equal(17_001 - JobRules.ListedMax, ListFrom(first.Next).Jobs.Count);
    }

    [Fact]
    public void A_finding_says_so_if_failing_keys_have_used_their_share_of_the_memory_quota()
    {
        _version = CommandVersions.KeyTurns;
        Begin(quotaBytes: 8 << 20);
        FailKeys(9_000);
        Publish("bob", 1);

        Assert.Empty(Take());

        Assert.Contains("holds up healthy keys, because the memory quota has no room", FindingsOf(Status));
    }

    [Fact]
    public void A_purge_gets_many_jobs_in_a_round_although_many_keys_divide_the_look_ahead()
    {
        _version = CommandVersions.KeyTurns;
        Begin();
        Publish(Enumerable.Range(0, 15_000).Select(number => $"other{number}"));
        Publish("ann", 1_000);
        _world.Do(Step(Kind.ShareByKey));
        _world.Cluster.Run(3_000);
        var claim = new TopicStep(Step(Kind.ClaimKey))
        {
            JobKey = ByteString.CopyFromUtf8("ann"),
            Count = 100,
            Ends = { 16_000 },
        };

        int share = TopicReply.Parser.ParseFrom(Ask(claim).Payload).Results[0].Jobs.Count;
        _world.Cluster.Run(500);

        Assert.InRange(share, 1, 10);
        Assert.Equal(100, TopicReply.Parser.ParseFrom(Ask(claim).Payload).Results[0].Jobs.Count);
    }

    [Fact]
    public void A_queue_with_a_paused_key_keeps_its_order_by_key()
    {
        _version = CommandVersions.KeyTurns;
        FailFirstOf(2);
        _world.Do(new TopicStep(Step(Kind.PauseKey)) { JobKey = ByteString.CopyFromUtf8("ann") });

        Assert.All(
            [Step(Kind.EndByKey), Step(Kind.Unshare), new(Step(Kind.ShareFifo)) { Converts = true }],
            step => Assert.Contains("has paused keys", TopicReply.Parser.ParseFrom(Ask(step).Payload).Message));
        _world.Do(new TopicStep(Step(Kind.ResumeKey)) { JobKey = ByteString.CopyFromUtf8("ann") });
        _world.Do(Step(Kind.EndByKey));
    }

    [Fact]
    public void A_topic_that_a_paused_key_has_filled_says_so()
    {
        _version = CommandVersions.KeyTurns;
        Begin();
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "jobs", Settings = new() { Bytes = 1 << 20 } });
        _world.Do(Step(Kind.ShareByKey));
        _world.Do(new TopicStep(Step(Kind.PauseKey)) { JobKey = ByteString.CopyFromUtf8("ann") });
        var job = new TopicMessage { Key = ByteString.CopyFromUtf8("ann"), Value = ByteString.CopyFrom(new byte[999]) };
        ByteString batch = new TopicMessages { Messages = { Enumerable.Repeat(job, 4) } }.ToByteString();
        var publish = new TopicStep { Kind = Kind.Publish, Topic = "jobs", Messages = batch };

        Response refusal = Enumerable.Range(0, 400).Select(_ => Ask(publish)).First(one => one.Code != Code.Ok);

        Assert.Contains("Resume or purge the paused keys", TopicReply.Parser.ParseFrom(refusal.Payload).Message);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_dead_letter_may_use_half_of_the_reserve_of_the_disk(bool isQueue)
    {
        Begin();
        Publish("ann", 1);
        _world.Do(Step(isQueue ? Kind.ShareFifo : Kind.Reset));
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = Letters });
        _world.Do(new TopicStep { Kind = Kind.Reset, Topic = Letters, Consumer = JobRules.ReplayerOf("jobs", "c") });
        TopicStep finish = isQueue
            ? new(Settle(Take()[0], JobAction.Ack)) { DeadLetters = Letters }
            : new(Step(Kind.Commit)) { Offset = 1 };
        TopicStep letter = MessageWorld.Publish(Letters, 100);

        LeaveFree(MessageWorld.ReserveBytes / 3);
        Assert.Equal(Code.DiskFull, Ask(finish, letter).Code);
        LeaveFree(MessageWorld.ReserveBytes * 9 / 10);

        Assert.Equal(Code.DiskFull, Ask(finish, letter, MessageWorld.Publish("jobs", 100)).Code);
        Assert.Equal(Code.DiskFull, Ask(letter).Code);
        Assert.Equal(Code.Ok, Ask(finish, letter).Code);
    }

    private static TopicStep Step(Kind kind) =>
        new() { Kind = kind, Topic = "jobs", Consumer = "c", Count = 9, LeaseMs = TopicLimits.LeaseMsMax };

    private static TopicStep Settle(TakenJob job, JobAction action) => new(Step(Kind.Settle))
    {
        Receipts = { new JobReceipt(job.Receipt) { Action = action, AfterMs = JobRules.DelayMsMax } },
    };

    private static string FindingsOf(Status status) =>
        string.Join('\n', ConsumerFindings.Of(status, DateTimeOffset.UnixEpoch).Select(finding => finding.Advice));

    private void Begin(long quotaBytes = 0)
    {
        _world = new MessageWorld(voters: 1, quotaBytes: quotaBytes);
        var enable = new Request { Write = ByteString.CopyFrom(CommandVersions.Enable(_version)) };
        Assert.Equal(Code.Ok, _world.Cluster.Ask(enable).Code);
    }

    private void FailFirstOf(int messages, long quotaBytes = 0)
    {
        Begin(quotaBytes);
        Publish("ann", messages);
        _world.Do(Step(Kind.ShareByKey));
        _world.Do(Settle(Assert.Single(Take()), JobAction.Release));
        // The small records of this log take few keys each.
        _world.Cluster.Run(messages / 20);
    }

    // Publishes a job for each of so many keys, and lets all fail that the queue hands out.
    private void FailKeys(int count)
    {
        Publish(Enumerable.Range(0, count).Select(number => $"failing{number}"));
        _world.Do(Step(Kind.ShareByKey));
        for (TakenJob[] jobs; (jobs = Take(count: 250, millisecondsBefore: 100)).Length > 0;)
        {
            var release = new TopicStep(Step(Kind.Settle));
            release.Receipts.Add(jobs.Select(job => Settle(job, JobAction.Release).Receipts[0]));
            _world.Do(release);
        }
    }

    private OpenJobs ListFrom(JobPlace? place)
    {
        byte[] query = TopicCommand.Query("jobs", new TopicQuery { Consumer = "c", OpenJobs = true, JobsFrom = place });
        Response response = _world.Cluster.Ask(new Request { Read = ByteString.CopyFrom(query) });
        return TopicList.Parser.ParseFrom(response.Payload).Topics[0].OpenJobs;
    }

    private void LeaveFree(int bytes)
    {
        _world.Cluster.Leader.Storage.CapacityBytes -= _world.Cluster.Leader.Storage.FreeBytes - bytes;
        _world.Cluster.Run(3_000);
    }

    private void Publish(string key, int count) => Publish(Enumerable.Repeat(key, count));

    private void Publish(IEnumerable<string> keys)
    {
        IEnumerable<TopicMessage> all = keys.Select(key => new TopicMessage { Key = ByteString.CopyFromUtf8(key) });
        foreach (TopicMessage[] batch in all.Chunk(400))
        {
            ByteString messages = new TopicMessages { Messages = { batch } }.ToByteString();
            _world.Do(new TopicStep { Kind = Kind.Publish, Topic = "jobs", Messages = messages });
        }
    }

    // After the leader has had time to read all keys that it may.
    private TakenJob[] Take(uint count = 9, int millisecondsBefore = 1_000)
    {
        _world.Cluster.Run(millisecondsBefore);
        var take = new TopicStep(Step(Kind.Take)) { Count = count };
        return [.. TopicReply.Parser.ParseFrom(Ask(take).Payload).Results[0].Jobs];
    }

    private Response Ask(params TopicStep[] steps) =>
        _world.Cluster.Ask(new Request { Write = ByteString.CopyFrom(TopicCommand.Write(steps)) });
}
