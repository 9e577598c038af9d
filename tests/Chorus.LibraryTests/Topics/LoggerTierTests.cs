using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

public sealed class LoggerTierTests : ITopicServers
{
    private long _nowMs;
    private long _listedAtMs;
    private bool _hasSoughtLeader;
    private TopicPage _page = new() { State = TopicPage.Types.State.Trimmed, First = 1 };

    long ITopicServers.NowMs => _nowMs;

    bool ITopicServers.ExpectsLogger => true;

    [Fact]
    public async Task After_a_stall_a_reader_that_retries_each_second_soon_waits_for_its_listing_again()
    {
        var loggers = new LoggerTier(this);
        Assert.False(await SucceedsAsync(loggers, neededMs: 10_000));

        List<bool> retries = [];
        for (int i = 0; i < 3; i++)
        {
            _nowMs += 1_000;
            retries.Add(await SucceedsAsync(loggers, neededMs: 20));
        }

        Assert.Equal([false, false, true], retries);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_unknown_topic_is_a_gap_unless_the_Logger_has_it_under_a_newer_id(bool isRenumbered)
    {
        _page = new TopicPage { State = TopicPage.Types.State.NoTopic, Renumbered = isRenumbered };
        var partition = new TieredPartition(this) { Loggers = new LoggerTier(this), Others = this };

        ReadResult read = await partition.ReadAsync(new TopicFetch(), default);

        Assert.Equal(isRenumbered ? ReadOutcome.Wait : ReadOutcome.Gap, read.Outcome);
        Assert.Equal(isRenumbered, _hasSoughtLeader);
    }

    Task ITopicServers.DelayAsync(long ms, CancellationToken cancellation)
    {
        _nowMs += ms;
        return Task.CompletedTask;
    }

    ValueTask<ReadResult> ITopicServers.ReadAtAsync(string address, TopicFetch fetch, CancellationToken cancellation)
    {
        TopicPage page = _nowMs < _listedAtMs
            ? new() { State = TopicPage.Types.State.Unavailable, Lagging = true }
            : _page;
        return new(ReadResult.Of(fetch, new FetchedPage(page.ToByteArray())));
    }

    ValueTask<ReadResult> IPageSource.ReadAsync(TopicFetch fetch, CancellationToken cancellation) =>
        new(new ReadResult(ReadOutcome.Gap, fetch.Partition, fetch.Offset) { Next = 1 });

    ValueTask<string[]> ITopicServers.FollowersAsync(CancellationToken cancellation) => new([]);

    ValueTask<string[]?> ITopicServers.LoggersAsync(CancellationToken cancellation) => new(["log0"]);

    ValueTask ITopicServers.FindLeaderAsync(CancellationToken cancellation)
    {
        _hasSoughtLeader = true;
        return default;
    }

    private async Task<bool> SucceedsAsync(LoggerTier loggers, long neededMs)
    {
        _listedAtMs = _nowMs + neededMs;
        ReadResult read = await new TieredPartition(this) { Loggers = loggers }.ReadAsync(new TopicFetch(), default);
        return read.Outcome == ReadOutcome.Gap;
    }
}
