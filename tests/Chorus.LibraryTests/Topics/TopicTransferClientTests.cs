using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Network;

namespace Chorus.Tests.Topics;

public sealed class TopicTransferClientTests
{
    private readonly StreamWorld _world = new();
    private readonly DelayedNetwork.Client _link;
    private readonly TopicTransferClient _client;

    public TopicTransferClientTests()
    {
        _link = new DelayedNetwork.Client(_world.Network);
        _client = new TopicTransferClient(_link, Guid.Empty, _world);
    }

    [Fact]
    public void A_dead_source_costs_one_timeout_for_all_requests_and_is_asked_again_after_its_pause()
    {
        TopicExchange[] asked = [.. Enumerable.Range(0, 100).Select(_ => _client.AskForExtents("other", default))];

        Assert.InRange(Await(asked), 3_000, 3_010);
        _world.Listen("other");
        Assert.True(_client.AskForExtents("other", default) is { IsOver: true, Response: null });
        _world.Run(500);
        TopicExchange again = _client.AskForExtents("other", default);
        Await(again);

        Assert.All(asked, exchange => Assert.Null(exchange.Response));
        Assert.NotNull(again.Response);
        Assert.False(_client.IsSilent("other"));
    }

    [Fact]
    public void A_lost_response_ends_its_request_when_the_next_one_comes()
    {
        Await(_client.AskForExtents("replica", default));
        int responses = 0;
        _world.Network.Distort = body => responses++ == 0 ? null : body;

        TopicExchange[] asked = [_client.AskForExtents("replica", default), _client.AskForExtents("replica", default)];

        Assert.InRange(Await(asked), 0, 50);
        Assert.Equal([false, true], asked.Select(exchange => exchange.Response is not null));
    }

    [Fact]
    public void A_source_that_needs_longer_for_a_piece_than_the_timeout_gets_more_time()
    {
        Partition partition = _world.Create("events").Partitions[0];
        _world.Publish(partition, bytes: 100_000);
        _world.Network.BytesPerSecond = 4_000;
        var read = new ExtentRead { Extent = partition.Extents[0].Key.Describe(), BytesMax = 1 << 20 };
        TopicExchange? asked = null;

        _world.RunUntil(() =>
        {
            if (asked is null or { IsOver: true })
                asked = _client.AskForPiece("replica", read);
            _client.Work();
            return asked.Response is not null;
        });

        Assert.InRange(((ExtentPiece)asked!.Response!).Data.Length, 100_000, 101_000);
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 1)]
    public void A_source_without_topics_gets_no_request_about_them(bool asksAnyway, int sent)
    {
        int requests = 0;
        var sources = new InlineSources((_, _) => new ExtentList { KnownUntil = (ulong)++requests })
        {
            HasTopics = false,
        };
        var client = new TopicTransferClient(sources, Guid.Empty, _world) { AsksEmptySources = asksAnyway };

        TopicExchange asked = client.AskForExtents("old", default);
        while (!asked.IsOver)
            client.Work();

        Assert.Equal((sent, 1L), (requests, client.NoTopicsTotal));
    }

    private long Await(params TopicExchange[] asked) => _world.RunUntil(() =>
    {
        _client.Work();
        return asked.All(exchange => exchange.IsOver);
    });
}
