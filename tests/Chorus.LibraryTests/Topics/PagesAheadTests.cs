using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

/// <summary>A partition whose source answers at once. As at a replica, a page ends with its file.</summary>
public sealed class PagesAheadTests : ITopicServers
{
    private const int RangeBytes = 20_000;
    private const int BatchesPerFile = 17;

    private readonly List<TopicBatch> _batches = [];
    private readonly PagesAhead _ahead;
    private Func<bool> _fails = () => false;
    private ulong _end;
    private long _servedBytes;
    private int _leaderFetches;
    private int _followerFetches;

    public PagesAheadTests() =>
        _ahead = new PagesAhead(() => new TieredPartition(this) { Others = this, IsForBacklog = true }, RangeBytes);

    long ITopicServers.NowMs => 0;

    bool ITopicServers.ExpectsLogger => false;

    [Fact]
    public async Task Messages_of_one_size_all_come_from_ranges_that_overlap_little()
    {
        Fill(batches: 500, messages: () => 10, messageBytes: () => 100);

        (List<long> offsets, int ownFetches) = await ReadAllAsync();

        Assert.Equal(AllOffsets(), offsets);
        Assert.Equal(1, ownFetches);
        Assert.InRange(_servedBytes, 0, 1.15 * _batches.Sum(batch => batch.CalculateSize()));
    }

    [Fact]
    public async Task A_follower_serves_each_range_with_one_fetch_for_each_of_its_files()
    {
        Fill(batches: 500, messages: () => 10, messageBytes: () => 100);
        int ranges = (_batches.Sum(batch => batch.CalculateSize()) / RangeBytes) + 1;

        await ReadAllAsync();

        Assert.Equal(0, _leaderFetches);
        Assert.InRange(_followerFetches, ranges, ranges + (_batches.Count / BatchesPerFile));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task Each_message_comes_once_and_in_order_whatever_the_sizes_holes_and_failures(int seed)
    {
        var random = new Random(seed);
        for (int i = 0; i < 20; i++)
        {
            int bytesMax = 1 << random.Next(12);
            // Compaction leaves holes of any length.
            _end += i > 0 && random.Next(3) == 0 ? 1ul << random.Next(24) : 0;
            Fill(batches: random.Next(1, 60), () => random.Next(1, 20), () => random.Next(bytesMax));
        }
        _fails = () => random.Next(20) == 0;

        Assert.Equal(AllOffsets(), (await ReadAllAsync()).Offsets);
    }

    [Fact]
    public void A_reader_that_stops_holds_a_limited_amount_even_if_the_messages_become_larger()
    {
        Fill(batches: 20, messages: () => 100, messageBytes: () => 10);
        Fill(batches: 2_000, messages: () => 1, messageBytes: () => 2_000);
        var fetch = new TopicFetch { BytesMax = RangeBytes };
        ReadResult first = Read(fetch);
        _servedBytes = 0;

        _ahead.Extend(fetch, first, default);

        Assert.InRange(_servedBytes, RangeBytes, PagesAhead.RangesMax * 3 * RangeBytes);
    }

    ValueTask<ReadResult> IPageSource.ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        _leaderFetches++;
        return new(Read(fetch));
    }

    ValueTask<ReadResult> ITopicServers.ReadAtAsync(string address, TopicFetch fetch, CancellationToken cancellation)
    {
        _followerFetches++;
        return new(Read(fetch));
    }

    ValueTask<string[]> ITopicServers.FollowersAsync(CancellationToken cancellation) => new(["follower"]);

    ValueTask<string[]?> ITopicServers.LoggersAsync(CancellationToken cancellation) => new([]);

    ValueTask ITopicServers.FindLeaderAsync(CancellationToken cancellation) => default;

    Task ITopicServers.DelayAsync(long ms, CancellationToken cancellation) => Task.CompletedTask;

    private ReadResult Read(TopicFetch fetch)
    {
        if (_fails())
            return ReadResult.Silence(fetch);
        var page = new TopicPage { TopicId = 1, End = _end };
        int next = _batches.FindLastIndex(batch => batch.Offset <= fetch.Offset);
        if (OffsetsOf(_batches[next]).Last() < (long)fetch.Offset)
            next++;
        do
            page.Batches.Add(_batches[next++]);
        while (next < _batches.Count && next % BatchesPerFile != 0
            && page.CalculateSize() + _batches[next].CalculateSize() <= fetch.BytesMax);
        page.Next = next < _batches.Count ? _batches[next].Offset : _end;
        _servedBytes += page.CalculateSize();
        return ReadResult.Of(fetch, new FetchedPage(page.ToByteArray()));
    }

    private static IEnumerable<long> OffsetsOf(TopicBatch batch) => Enumerable
        .Range((int)batch.Offset, TopicMessages.Parser.ParseFrom(batch.Messages).Messages.Count)
        .Select(offset => (long)offset);

    private IEnumerable<long> AllOffsets() => _batches.SelectMany(OffsetsOf);

    private void Fill(int batches, Func<int> messages, Func<int> messageBytes)
    {
        for (int i = 0; i < batches; i++)
        {
            var batch = new TopicMessages();
            for (int left = messages(); left > 0; left--)
                batch.Messages.Add(new TopicMessage { Value = ByteString.CopyFrom(new byte[messageBytes()]) });
            _batches.Add(new TopicBatch { Offset = _end, Messages = batch.ToByteString() });
            _end += (ulong)batch.Messages.Count;
        }
    }

    private async Task<(List<long> Offsets, int OwnFetches)> ReadAllAsync()
    {
        var fetch = new TopicFetch { BytesMax = RangeBytes };
        List<long> offsets = [];
        int ownFetches = 0;
        while (fetch.Offset < _end)
        {
            ReadResult? early = await _ahead.TakeAsync(fetch.Offset);
            ownFetches += early is null ? 1 : 0;
            ReadResult read = early ?? Read(fetch);
            _ahead.Extend(fetch, read, default);
            offsets.AddRange(read.Messages().Select(message => message.Offset));
            fetch.Offset = read.Next;
        }
        return (offsets, ownFetches);
    }
}
