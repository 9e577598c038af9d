using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Shards;

/// <summary>What <c>shards init</c> says before its step that cannot be undone.</summary>
public sealed class InitCheckTests
{
    private const long DayMs = 86_400_000;

    private readonly MemoryGroups _groups = new("a", "follower");

    [Fact]
    public async Task A_write_to_two_topics_needs_force_for_a_day_and_while_they_exist()
    {
        Write("a", Publish("shop.orders"), Publish("shop.bills"));
        InitObstacle obstacle = Assert.Single(await CheckAsync());
        Assert.Equal(ObstacleWeight.NeedsForce, obstacle.Weight);
        Assert.EndsWith("shop.bills{shop.orders}", obstacle.Cure);

        _groups.NowMs += DayMs;
        Assert.Equal(ObstacleWeight.Warning, Assert.Single(await CheckAsync()).Weight);

        Write("a", Publish("shop.orders"), Publish("shop.bills"));
        Write("a", Publish("trial"), Publish("other"));
        Write("a", new TopicStep { Kind = Kind.Delete, Topic = "trial" });
        Assert.Equal(
            [ObstacleWeight.NeedsForce, ObstacleWeight.Warning], (await CheckAsync()).Select(one => one.Weight));
    }

    [Fact]
    public async Task A_transaction_of_keys_needs_force_however_old_it_is()
    {
        var edit = new KvCommand { Operation = KvCommand.Types.Operation.Edit, Key = ByteString.CopyFromUtf8("x") };
        edit.Also.Add(new KvCommand { Key = ByteString.CopyFromUtf8("y") }.ToByteString());
        _groups["a"].Apply(edit.ToByteArray(), _groups.NowMs);
        _groups.NowMs += 9 * DayMs;

        InitObstacle obstacle = Assert.Single(await CheckAsync());

        Assert.Contains("x and y", obstacle.Cause);
        Assert.Equal((true, false), (obstacle.Refuses(force: false), obstacle.Refuses(force: true)));
    }

    [Fact]
    public async Task What_only_a_follower_remembers_counts_and_a_silent_one_is_a_warning()
    {
        _groups.Followers.Add(new MemberStatus { Member = new Member { Id = "follower", ClientAddress = "follower" } });
        Write("a", Publish("orders"));
        Write("a", Publish("bills"));
        Write("follower", Publish("orders"), Publish("bills"));
        Assert.Equal(ObstacleWeight.NeedsForce, Assert.Single(await CheckAsync()).Weight);

        _groups["follower"].IsDown = true;

        Assert.Equal(ObstacleWeight.Warning, Assert.Single(await CheckAsync()).Weight);
    }

    [Fact]
    public async Task The_dead_letters_of_an_ordered_consumer_are_found_by_its_replayer()
    {
        string replayer = JobRules.ReplayerOf("orders", "kitchen");
        Consume("orders", "kitchen");
        Consume(JobRules.DeadLettersOf("orders", "kitchen"), replayer);
        Write("a", Publish("orders"), Publish("bills{orders}"));
        Assert.Empty(await CheckAsync());

        Consume("errors", replayer);
        _groups.NowMs += 2 * DayMs;
        Assert.Equal(ObstacleWeight.NeedsForce, Assert.Single(await CheckAsync()).Weight);

        Write("a", new TopicStep { Kind = Kind.Delete, Topic = "errors" });
        Assert.Empty(await CheckAsync());
    }

    [Fact]
    public void A_dry_run_changes_nothing_its_cure_works_and_the_doctor_mentions_refusals()
    {
        using var store = new RunningStore();
        store.Run("shards", "init", "a", "-dry-run");
        store.Run("txn", "publish shop.orders 1", "publish shop.bills 1");

        Assert.Equal(ExitCodes.Failed, store.TryRun("shards", "init", "a", "-dry-run", "-o", "json"));
        Assert.Contains("shop.bills{shop.orders}", store.Program.Error);
        Assert.Equal(ExitCodes.Failed, store.TryRun("shards", "init", "a"));
        Assert.Contains("cannot see programs", store.Run("shards", "init", "a", "-dry-run", "-force"));
        store.Run("shards", "init", "a", "-force");

        store.Run("txn", "publish shop.orders 2", "publish shop.bills{shop.orders} 2");
        Assert.NotEqual(ExitCodes.Ok, store.TryRun("txn", "publish shop.orders 3", "publish shop.bills 3"));
        store.TryRun("doctor");
        Assert.Contains("advice: since their start, the replicas have refused 1 write ", store.Program.Out);
    }

    private static TopicStep Publish(string topic) => new()
    {
        Kind = Kind.Publish,
        Topic = topic,
        Messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString(),
    };

    private void Consume(string topic, string consumer)
    {
        Write("a", Publish(topic));
        Write("a", new TopicStep { Kind = Kind.Join, Topic = topic, Consumer = consumer, Member = "m", LeaseMs = 999 });
    }

    private void Write(string replica, params TopicStep[] steps) =>
        Assert.Equal(Code.Ok, _groups[replica].Apply(TopicCommand.Write(steps), _groups.NowMs).Code);

    private async Task<IReadOnlyList<InitObstacle>> CheckAsync() =>
        (await new InitCheck(new ShardCalls(_groups, default)).RunAsync()).Obstacles;
}
