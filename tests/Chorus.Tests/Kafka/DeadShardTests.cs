using Chorus.Common.Client;
using Chorus.Kafka.Port;
using Chorus.Tests.Shards;

namespace Chorus.Tests.Kafka;

/// <summary>The topics of a shard that is down do not hold up a request that also names others.</summary>
public sealed class DeadShardTests
{
    private readonly ManualTime _time = new();
    private readonly List<TaskCompletionSource<int>> _lookups = [];
    private readonly GroupSilence _group;

    public DeadShardTests() => _group = new GroupSilence(_time);

    [Theory]
    [InlineData("classic")]
    [InlineData("consumer")]
    public void A_member_with_a_short_timeout_reads_the_healthy_topic_of_its_pattern(string protocol)
    {
        int port = FreePorts.Take(1)[0];
        using var store = new RunningStore("-kafka", $":{port}", "-kafka-group-delay", "0");
        store.Init();
        store.Join("b");
        store.Wait();
        string healthy = ShardedTopicTests.TopicIn(0);
        store.Run("publish", healthy, "hello");
        store.Run("publish", ShardedTopicTests.TopicIn(1023), "lost");
        store["b"].Stop();

        using var member = new GroupMember(
            new KafkaClients($"127.0.0.1:{port}"), "^t.*", ("group.id", healthy), ("socket.timeout.ms", "3000"),
            ("group.protocol", protocol));

        Waiting.Poll(() => !member.Values.IsEmpty, "the member reads");
        Assert.Equal(["hello"], member.Values);
    }

    [Fact]
    public async Task After_a_second_of_silence_lookups_fail_at_once_until_the_group_answers()
    {
        Task<int> first = LookUpAsync();
        _time.Advance(TimeSpan.FromSeconds(1));
        await Assert.ThrowsAsync<TopicException>(() => first);

        await Assert.ThrowsAsync<TopicException>(LookUpAsync);
        Assert.Single(_lookups);

        await Task.Run(() => _lookups[0].SetResult(1));
        Task<int> next = LookUpAsync();
        _lookups[1].SetResult(2);
        Assert.Equal(2, await next);
    }

    [Fact]
    public async Task A_group_that_is_only_slow_gets_more_time()
    {
        Task<int> first = LookUpAsync();
        _time.Advance(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAsync<TopicException>(() => first);
        await Task.Run(() => _lookups[0].SetResult(1));

        Task<int> second = LookUpAsync();
        _time.Advance(TimeSpan.FromSeconds(3));
        Task<int> third = LookUpAsync();
        _lookups[1].SetResult(2);
        _lookups[2].SetResult(3);

        Assert.Equal((2, 3), (await second, await third));
    }

    private Task<int> LookUpAsync() => _group.RunAsync(
        _ =>
        {
            _lookups.Add(new TaskCompletionSource<int>());
            return new ValueTask<int>(_lookups[^1].Task);
        },
        default).AsTask();
}
