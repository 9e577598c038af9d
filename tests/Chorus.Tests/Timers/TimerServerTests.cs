using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Chorus.Tests.Replica;
using Chorus.Tests.Shards;
using Chorus.Tests.Topics;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Timers;

/// <summary>Timers at running replicas: the shell, the memory quota, and a sharded store.</summary>
public sealed class TimerServerTests
{
    [Fact]
    public async Task At_the_quota_a_timer_can_be_replaced_fired_and_cancelled_but_not_added()
    {
        using var folder = new TemporaryDirectory();
        using var replica = new RunningReplica(
            "a", folder.Path, change: options => options with { MemoryQuotaBytes = 25_000 });
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = Waiting.Patience });
        await using var store = new KeyValueStore(client);
        TopicClient topic = store.Topic("t");
        await SetAsync("a");
        await SetAsync("b");

        Assert.Contains("quota", (await Assert.ThrowsAnyAsync<ChorusClientException>(() => SetAsync("c"))).Message);
        await SetAsync("a", hours: 0);
        await Waiting.UntilAsync(async () => await topic.DescribeAsync() is { Timers: 1 }, "it has fired");
        await SetAsync("c");
        Assert.True(await topic.CancelTimerAsync("b"));
        await topic.DeleteAsync();
        await replica.UntilAsync(status => status.StateBytes == 0, "the memory is free");

        Task SetAsync(string name, int hours = 1) =>
            topic.ScheduleAsync(new byte[10_000], TimerSchedule.After(TimeSpan.FromHours(hours)), name);
    }

    [Fact]
    public async Task A_full_topic_refuses_new_timers_and_fires_its_own_when_their_memory_is_needed()
    {
        using var folder = new TemporaryDirectory();
        using var replica = new RunningReplica(
            "a", folder.Path, change: options => options with { MemoryQuotaBytes = 25_000 });
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = Waiting.Patience });
        var store = new KeyValueStore(client);
        TopicClient topic = store.Topic("t");
        var now = TimerSchedule.After(TimeSpan.Zero);
        await topic.CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true });
        await topic.ScheduleAsync(0, TimerSchedule.After(TimeSpan.FromHours(1)), "a");
        await topic.PublishAsync(new byte[600_000]);
        await topic.PublishAsync(new byte[600_000]);
        await topic.ScheduleAsync(new byte[20_000], now, "a");

        TopicException refusal = await Assert.ThrowsAsync<TopicException>(() => topic.ScheduleAsync(0, now));
        Assert.Equal(TopicError.Full, refusal.Error);
        await Assert.ThrowsAnyAsync<ChorusClientException>(SetKeyAsync);

        await Waiting.UntilAsync(async () => await topic.DescribeAsync() is { Timers: 0 }, "it has fired");
        await SetKeyAsync();

        async Task SetKeyAsync() => await store.SetAsync("effect", new byte[10_000]);
    }

    [Fact]
    public void Publishes_that_keep_a_topic_full_do_not_starve_its_timers()
    {
        using var world = new MessageWorld(1);
        ResourceWorld.Node leader = world.Cluster.Leader;
        world.Do(new() { Kind = Kind.Create, Topic = "t", Settings = new() { Bytes = 1 << 20, UntilConsumed = true } });
        void SetTimer(long delayMicros) => world.Do(new TopicStep(MessageWorld.Publish("t", 1))
        {
            Kind = Kind.Schedule,
            Timer = new TimerStep { Name = "a", DelayMicros = delayMicros },
        });
        SetTimer(TimerRules.DelayMicrosMax);
        for (int i = 0; i < 220; i++)
            world.Cluster.Ask(MessageWorld.Write(MessageWorld.Publish("t", 5_000)));
        SetTimer(delayMicros: 0);
        world.Cluster.Run(1_000);
        Assert.Equal(1ul, MessageWorld.SummaryOf(leader).Timers);

        leader.Send(MessageWorld.Write(new() { Kind = Kind.Set, Topic = "t", Settings = new() { Bytes = 1_055_000 } }));
        leader.Send(MessageWorld.Write(MessageWorld.Publish("t", 7_000)));

        world.RunUntil(() => MessageWorld.SummaryOf(leader).Timers == 0);
    }

    [Fact]
    public void The_shell_sets_lists_and_cancels_timers_in_a_group_of_a_sharded_store()
    {
        using var store = new RunningStore();
        store.Init();
        store.Join("b");
        store.Wait();
        string topic = ShardedTopicTests.TopicIn(1023);

        Assert.StartsWith("set timer a/1,", store.Run("publish", topic, "x", "-after", "1h", "-timer", "a/1"));
        store.Run("publish", topic, "x", "-at", "2100-01-01T01:00:00+01:00", "-timer", "a/2");
        store.Run(
            "txn", $"set {{{topic}}}k v", $"cancel {topic} a/1", $"publish {topic} tick -cron @every_second -timer c");

        Assert.Equal("tick", store.Run("subscribe", topic, "-from", "start", "-count", "1").Trim());
        Assert.Contains("2100-01-01T00:00:00.000Z", store.Run("timer", "list", topic, "a/"));
        Assert.Contains("has no timer a/1", store.Run("timer", "cancel", topic, "a/1"));
        Assert.Contains("no longer repeats", store.Run("publish", topic, "x", "-after", "1h", "-timer", "c"));
        Assert.NotEqual(0, store.TryRun("timer", "cancel", topic, "-prefix", ""));
        Assert.NotEqual(0, store.TryRun("timer", "cancel", "mistyped", "c"));
        Assert.StartsWith("cancelled 2 timers", store.Run("timer", "cancel", topic, "-all"));
        Assert.Contains("has passed", store.Run("publish", topic, "x", "-at", "2001-01-01"));
    }
}
