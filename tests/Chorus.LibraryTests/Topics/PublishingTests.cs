using System.Text.Json;
using System.Text.Json.Serialization;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Testing;
using Microsoft.Extensions.DependencyInjection;

namespace Chorus.Tests.Topics;

/// <summary>What a first service does with topics: it does not await, starts early, and reads foreign JSON.</summary>
public sealed class PublishingTests : IAsyncLifetime
{
    private ChorusTestCluster _cluster = null!;
    private KeyValueStore _store = null!;

    public async Task InitializeAsync()
    {
        _cluster = await ChorusTestCluster.StartAsync(1, () => new KvStateMachine());
        _store = new KeyValueStore(_cluster.Client);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task A_host_has_topics_with_its_serializer_and_sends_what_waits_when_it_ends()
    {
        Task[] publishes;
        await using (ServiceProvider services = new ServiceCollection()
            .AddSingleton<IStateSerializer>(new JsonStateSerializer(JsonSerializerOptions.Web))
            .AddChorusClient("127.0.0.1:1").AddChorusClient(_cluster.Client).BuildServiceProvider())
        {
            ITopics topics = services.GetRequiredService<ITopics>();
            Assert.Same(topics, services.GetRequiredService<IKeyValueStore>());
            publishes = [.. Enumerable.Range(0, 5_000).Select(i => topics.PublishAsync($"t{i % 2}", new Line(i)))];
        }

        Assert.Equal([2_500, 2_500], (await _store.ListTopicsAsync()).Select(topic => topic.Partitions[0].End));
        Assert.Equal("""{"dishId":0}""", (await ReadAsync<string>("t0")).Value);
        await Task.WhenAll(publishes);
    }

    [Fact]
    public async Task A_flush_throws_once_for_a_publish_that_nobody_has_awaited()
    {
        _ = _store.PublishAsync("a", "fits");
        _ = _store.PublishAsync("b", new byte[2 << 20]);

        await Assert.ThrowsAsync<ClientException>(() => _store.FlushAsync());

        await _store.FlushAsync();
        Assert.Equal(1, (await _store.Topic("a").DescribeAsync())!.Partitions[0].End);
    }

    [Fact]
    public async Task A_consumer_that_reports_outages_waits_for_its_cluster_at_the_start()
    {
        await _store.PublishAsync("t", "tea");
        _cluster.Kill("n0");
        await Assert.ThrowsAsync<ClientException>(() => ReadAsync<string>("t"));

        var options = new ConsumeOptions { OnUnavailable = _ => _cluster.Restart("n0") };

        Assert.Equal("tea", (await _store.Topic("t").ConsumeAsync<string>("c", options).FirstAsync()).Value);
    }

    [Theory]
    [InlineData("""{"id":2,"lines":[{"dishId":7}],"byTable":{"dish_id":{"dishID":7}}}""")]
    [InlineData("""{"_id":"x","id":2,"lines":[{"dish_id":7}],"by-table":{"dish_id":{"DISH_ID":7}},"more":[{}]}""")]
    [InlineData("""{"Id":2,"id":3,"Lines":[{"DishId":7}],"ByTable":{"dish_id":{"$type":"extra","dishId":7}}}""")]
    public async Task Messages_and_keys_are_read_with_the_names_of_other_languages(string json)
    {
        await _store.TryCommitAsync(new KeyValueTransaction().Set("k", json).Publish("t", json));

        Order?[] orders = [(await ReadAsync<Order>("t")).Value, await _store.GetAsync<Order>("k")];

        Assert.All(orders, order =>
            Assert.Equal((2, 7, 7), (order!.Id, order.Lines[0].DishId, order.ByTable["dish_id"].DishId)));
    }

    [Fact]
    public async Task A_required_property_may_have_a_similar_name_but_must_be_there()
    {
        await _store.SetAsync("similar", """{"dish_id":7}""");
        await _store.SetAsync("missing", """{"count":2}""");

        Assert.Equal(7, (await _store.GetAsync<RequiredLine>("similar"))!.DishId);
        await Assert.ThrowsAsync<ValueFormatException>(async () => await _store.GetAsync<RequiredLine>("missing"));
    }

    [Fact]
    public async Task A_cancelled_flush_leaves_its_failure_to_the_next()
    {
        _cluster.Kill("n0");
        Task lost = _store.PublishAsync("t", "tea");
        Task cancelled = _store.Topic("t").Publisher.FlushAsync();
        await Assert.ThrowsAnyAsync<ChorusClientException>(() => Task.WhenAll(lost, cancelled));

        await Assert.ThrowsAnyAsync<ChorusClientException>(() => _store.FlushAsync());

        await _store.FlushAsync();
    }

    [Fact]
    public async Task A_named_producer_owes_nothing_to_a_topic_that_was_deleted()
    {
        TopicClient topic = _store.Topic("t");
        Task<PublishResult> PublishAsync(int sequence) =>
            topic.PublishAsync("", new() { Producer = "import", Sequence = sequence, Key = "k" });
        await PublishAsync(1);
        await topic.DeleteAsync();
        await topic.CreateAsync(new() { Partitions = 2 });
        await Assert.ThrowsAsync<TopicException>(() => PublishAsync(2));

        await PublishAsync(3);

        Assert.Equal(1, (await topic.DescribeAsync())!.Partitions.Sum(partition => partition.End));
    }

    [Fact]
    public async Task Similar_names_are_left_alone_if_the_type_keeps_them_or_cannot_read_them()
    {
        await _store.SetAsync("open", """{"dish_id":7}""");
        await _store.SetAsync("other", """{"dishId":"a1"}""");

        Assert.Equal(7, (await _store.GetAsync<OpenLine>("open"))!.Others!["dish_id"].GetInt32());
        Assert.Equal(new Line(0), await _store.GetAsync<Line>("other"));
    }

    [Fact]
    public async Task A_reader_that_stops_at_the_end_does_not_wait_for_its_cluster()
    {
        _cluster.Kill("n0");
        var options = new ReadOptions { StopAtEnd = true, OnUnavailable = _ => Assert.Fail("it waits") };

        await Assert.ThrowsAsync<ClientException>(
            () => _store.Topic("t").ReadAsync<string>(TopicPosition.Beginning, options).FirstAsync().AsTask());
    }

    [Fact]
    public void State_machines_read_only_exact_names_as_they_always_did() =>
        Assert.Equal(0, JsonStateSerializer.Default.Read<Line>("""{"dishId":7}"""u8).DishId);

    private Task<ReceivedMessage<T>> ReadAsync<T>(string topic) =>
        _store.Topic(topic).ReadAsync<T>(TopicPosition.At(0)).FirstAsync().AsTask();

    private sealed record Order(int Id, List<Line> Lines, Dictionary<string, Line> ByTable);

    [JsonDerivedType(typeof(Extra), "extra")]
    private record Line(int DishId);

    private sealed record Extra(int DishId) : Line(DishId);

    private sealed record RequiredLine([property: JsonRequired] int DishId, int Count);

    private sealed record OpenLine(int DishId)
    {
        [JsonExtensionData]
        public Dictionary<string, JsonElement>? Others { get; set; }
    }
}
