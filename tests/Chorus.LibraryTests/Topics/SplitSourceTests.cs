using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Kafka;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

/// <summary>Waiting for two partitions at an archive, which takes only one at a time.</summary>
public sealed class SplitSourceTests
{
    private readonly ManualTime _time = new();
    private readonly TopicInfo _topic = new() { Id = 1, Partitions = { new PartitionInfo(), new PartitionInfo() } };
    private readonly ArchiveSignal _signal = new();
    private int _polls;

    [Fact]
    public async Task A_logger_wakes_its_readers_and_does_not_poll()
    {
        SplitSource source = OpenArchive();
        await WaitAsync(source, offset: 0);
        Assert.Equal(2, _polls);

        Task<ReadResult> read = source.ReadAsync(new TopicFetch { TopicId = 1, WaitMs = 1_000 }, default).AsTask();
        _topic.Partitions[0].End = 1;
        _signal.NoteChange();

        Assert.Equal(ReadOutcome.Messages, (await read.WaitAsync(Waiting.Patience)).Outcome);
    }

    [Fact]
    public async Task A_replaced_topic_is_gone_only_after_its_last_message()
    {
        _topic.Partitions[1].End = 1;
        _topic.Id++;

        ReadResult last = await WaitAsync(OpenArchive(), offset: 0);

        Assert.Equal((ReadOutcome.Messages, 1u), (last.Outcome, last.Partition));
        Assert.Equal(ReadOutcome.TopicGone, (await WaitAsync(OpenArchive(), offset: 1)).Outcome);
    }

    private SplitSource OpenArchive() => new(
        (fetch, _) => new(ReadResult.Of(fetch, new FetchedPage(PageOf(fetch)))), () => new(Describe()),
        () => _signal.NextChange("orders"), _time);

    private byte[] PageOf(TopicFetch fetch) =>
        new TopicPage { Next = _topic.Partitions[(int)fetch.Partition].End }.ToByteArray();

    private TopicInfo Describe()
    {
        _polls++;
        return _topic;
    }

    // Without a synchronization context, the source continues within the call that advances the clock.
    private Task<ReadResult> WaitAsync(SplitSource source, ulong offset) => Task.Run(() =>
    {
        _polls = 0;
        TopicFetch fetch = new TopicFetch { TopicId = 1, WaitMs = 1_000 }.At((0u, 0ul), (1u, offset));
        Task<ReadResult> read = source.ReadAsync(fetch, default).AsTask();
        for (int elapsedMs = 0; elapsedMs < fetch.WaitMs && !read.IsCompleted; elapsedMs++)
            _time.Advance(TimeSpan.FromMilliseconds(1));
        Assert.True(read.IsCompleted);
        return read;
    });
}
