using System.Buffers;
using System.Security.Cryptography;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using LogIndex = Chorus.Raft.LogIndex;

namespace Chorus.Tests.Health;

/// <summary>Provokes each critical finding whose cure is a command, runs that as printed, and sees it clear.</summary>
public sealed class RemedyTests : IDisposable
{
    private readonly OperatorShell _shell = new();
    private readonly List<RunningReplica> _replicas = [];

    public void Dispose()
    {
        _replicas.ForEach(replica => replica.Dispose());
        _shell.Dispose();
    }

    [Fact]
    public async Task A_replica_with_another_state_is_replaced()
    {
        RunningReplica a = Start("a");
        Start("b", a);
        RunningReplica wrong = Start("c", a, () =>
        {
            var store = new KvStateMachine();
            store.Load("stray"u8, "key"u8);
            return store;
        });
        await a.UntilVotersAsync(3);
        string cure = _shell.Await("states_differ");

        wrong.Stop();
        Directory.Move(_shell.In("c"), _shell.In("kept"));
        _shell.Follow(cure, "members replace NAME", "c");
        await Start("c", a, endpoints: wrong.Endpoints).UntilVotersAsync(3);

        _shell.AwaitGone("voter_down");
        _shell.AwaitGone("states_differ");
    }

    [Fact]
    public async Task A_lost_majority_is_recovered_by_the_example_in_the_help()
    {
        Directory.CreateDirectory(_shell.In("data"));
        RunningReplica survivor = Start("data/node2");
        RunningReplica lost = Start("b", survivor);
        await survivor.UntilVotersAsync(2);
        _shell.Run("set k v");
        lost.Stop();

        _shell.Follow(_shell.Await("no_majority"), "force-recovery -h");
        survivor.Stop();
        _shell.Follow(_shell.Program.Out, "force-recovery data/node2 -data data/new0 -id new0 -i-accept-data-loss");
        Start("data/new0");

        _shell.AwaitGone("no_majority");
        _shell.Run("get k");
    }

    [Fact]
    public async Task A_stalled_leader_hands_over()
    {
        using var applies = new ManualResetEventSlim(true);
        RunningReplica a = Start("a", make: () => new StallingMachine(applies));
        Start("b", a, () => new StallingMachine(null));
        await a.UntilVotersAsync(2);
        applies.Reset();
        try
        {
            _ = a.Caller.WriteAsync(new byte[1]).AsTask();
            // A busy machine may have caused an election.
            await Waiting.UntilAsync(
                async () => (await a.Caller.TransferLeadershipAsync("a")).IsOk && _shell.Find("leader_stalled") is [_],
                "the leader is stalled");

            _shell.Follow(_shell.Program.Out, "transfer-leader");

            _shell.AwaitGone("leader_stalled");
        }
        finally
        {
            applies.Set();
            a.Stop();
        }
    }

    [Fact]
    public void Deleting_a_topic_makes_room_for_publishes()
    {
        // A share of its memory stands in for the disk.
        using var server = new Fixtures.ReplicaProcess("a", _shell.In("a"));
        server.Start(("DOTNET_GCHeapHardLimit", "10000000"), "-inmem");
        _shell.Use(server.Client);
        _shell.Run("topic create t -size 1G");
        Waiting.Poll(() => _shell.Program.RunWithInput(Lines(100), "publish", "t") != 0, "a refused publish");
        // The log is being cut too, which makes no room for messages in memory.
        Assert.Contains("Trim or delete a topic", _shell.Program.Error);

        _shell.Follow(_shell.Await("publishes_refused"), "topic delete TOPIC", "t");

        _shell.AwaitGone("publishes_refused");
        _shell.Run("publish t again");
    }

    [Fact]
    public void A_restored_group_is_bound_again()
    {
        RunningReplica lost = Start("a");
        _shell.Run("shards init a");
        _shell.Run("set k v");
        _shell.Run("backup -out kv");
        lost.Stop();
        _shell.Run($"restore kv -data new -id new -port {lost.Client} -raft {lost.Peer}");
        Start("new", endpoints: lost.Endpoints);

        _shell.Follow(_shell.Await("group_not_bound"), "shards rebind -no-other-groups");

        _shell.AwaitGone("group_not_bound");
        _shell.Run("get k");
    }

    [Fact]
    public async Task Messages_that_a_Logger_has_lost_are_given_up()
    {
        RunningReplica a = Start("a", snapshots: new SnapshotOptions { EveryBytes = 50_000 });
        using var logger = new RunningLogger(RunningLogger.Cluster("log", _shell.In("log"), a.Join));
        _shell.Run("topic create t -size 1M");
        _shell.Run("publish t", Lines(2));
        Waiting.Until(() => MessageFiles("log").Sum(file => file.Length) > 200_000, "the Logger has both");
        logger.Stop();
        _shell.Run("publish t", Lines(1));
        Waiting.Until(() => MessageFiles("a").Sum(file => file.Length) > 300_000, "the replica has written all");
        FileInfo[] filesOfTopic = MessageFiles("a");
        _shell.Run("topic trim t -before end");
        // A restart would write the lost message again from the log, unless a snapshot includes the trim.
        ulong trimmedAt = (await a.UntilAsync(_ => true, "its status")).CommitIndex;
        Waiting.Poll(
            () =>
            {
                _shell.Run("publish filler", Lines(1));
                return SnapshotStore.Indexes(new PosixStorage(_shell.In("a"))).Any(index => index.Value >= trimmedAt);
            },
            "a snapshot after the trim");
        // A running replica would still list the file, and the Logger would ask for it for half a minute.
        a.Stop();
        Array.ForEach(filesOfTopic, file => file.Delete());
        a.Start();
        _shell.Run("publish t later");
        logger.Start();
        Waiting.Poll(() => logger.FindingOf(FindingCatalogue.MessagesLost) is not null, "it gives up");

        _shell.Follow(_shell.Await("messages_lost"), "topic accept-loss TOPIC", "t");

        _shell.AwaitGone("messages_lost");
    }

    [Fact]
    public void A_topic_that_fills_the_memory_for_messages_gets_a_size()
    {
        using var server = new Fixtures.ReplicaProcess("a", _shell.In("a"));
        server.Start(("DOTNET_GCHeapHardLimit", "10000000"), "-inmem");
        _shell.Use(server.Client);
        Waiting.Poll(() => _shell.Program.RunWithInput(Lines(10), "publish", "t") != 0, "a refused publish");
        _shell.Run("publish other message");

        _shell.Follow(_shell.Await("topic_refused"), "topic set t -size SIZE", "10M");

        _shell.AwaitGone("topic_refused");
        Waiting.Poll(() => _shell.Program.Run("publish", "t", "message") == 0, "a publish");
    }

    [Fact]
    public void A_limit_is_lifted_before_it_removes_unread_messages()
    {
        Start("a");
        _shell.Run("topic create t -size 4M");
        _shell.Run("consumer reset t c -to start");
        _shell.Run("publish t", Lines(40));

        _shell.Follow(_shell.Await("topic_near_limit"), "topic set t -size none");

        _shell.AwaitGone("topic_near_limit");
    }

    [Fact]
    public void A_compacted_topic_gets_room_for_its_keys()
    {
        Start("a");
        _shell.Run("topic create t -compact -size 1M");
        _shell.Run("publish t -key-separator =", Lines(25));

        _shell.Follow(_shell.Await("topic_losing_keys"), "topic set t -size SIZE", "100M");

        _shell.AwaitGone("topic_losing_keys");
    }

    [Fact]
    public async Task Higher_limits_end_the_losses_of_a_consumer()
    {
        RunningReplica a = Start("a");
        _shell.Run("topic create t -size 1M");
        _shell.Run("consumer reset t c -to start");
        _shell.Run("publish t", Lines(40));

        _shell.Follow(_shell.Await("consumer_losing_messages"), "topic set t -size SIZE -age DURATION", "1G", "30d");
        DateTimeOffset cured = DateTimeOffset.UtcNow;
        _shell.Run("publish t", Lines(40));

        // The finding lasts for 30 seconds after the last loss.
        Status status = await a.UntilAsync(one => TopicStatus.Of(one)!.Bytes > 4_000_000, "all messages are kept");
        Finding left = Assert.Single(ConsumerFindings.Of(status, cured.AddSeconds(31)));
        Assert.Equal(FindingCatalogue.ConsumerLostMessages, left.Kind);
    }

    [Fact]
    public void A_paused_consumer_that_fills_its_topic_is_resumed()
    {
        Start("a");
        _shell.Run("topic create t -size 1M -until-consumed");
        _shell.Run("consumer reset t c -to start");
        _shell.Run("consumer pause t c");
        Waiting.Poll(() => _shell.Program.RunWithInput(Lines(4), "publish", "t") != 0, "a full topic");

        _shell.Follow(_shell.Await("consumer_at_limit"), "consumer resume t c");
        _shell.Run("subscribe t -consumer c -stop-at-end");

        _shell.AwaitGone("consumer_at_limit");
    }

    // Messages of 100 KB that compaction cannot compress.
    private static string Lines(int count) => string.Concat(Enumerable.Range(0, count).Select(
        number => $"{number}={Convert.ToBase64String(RandomNumberGenerator.GetBytes(75_000))}\n"));

    private FileInfo[] MessageFiles(string folder) =>
        new DirectoryInfo(_shell.In(Path.Combine(folder, "topics"))) is { Exists: true } topics
            ? topics.GetFiles("*.messages")
            : [];

    private RunningReplica Start(
        string folder, RunningReplica? join = null, Func<IStateMachine>? make = null, HostEndpoint[]? endpoints = null,
        SnapshotOptions? snapshots = null)
    {
        var replica = new RunningReplica(
            Path.GetFileName(folder), _shell.In(folder), join, snapshots: snapshots, endpoints: endpoints, make: make,
            change: options => options with { AppliesOnThread = make is not null });
        _replicas.Add(replica);
        if (join is null)
            _shell.Use(replica.ClientAddress);
        return replica;
    }

    private sealed class StallingMachine(ManualResetEventSlim? applies) : Replica.EmptyMachine, IStateMachine
    {
        Code IStateMachine.Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> reply)
        {
            applies?.Wait();
            return Code.Ok;
        }
    }
}
