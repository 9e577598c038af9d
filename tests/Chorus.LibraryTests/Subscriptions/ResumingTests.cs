using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Storage;

namespace Chorus.Tests.Subscriptions;

/// <summary>What subscribers share when they resume together, and what they must not share.</summary>
public sealed class ResumingTests : IDisposable
{
    private const int Users = 200;
    private const int Rounds = 25;

    private readonly CancellationTokenSource _stop = new(Waiting.Patience);
    private readonly ModelPages _topic = new() { Waits = true };
    private readonly DispatchOptions _options =
        new() { Budget = new MemoryBudget(1 << 30), WindowBytesMax = 8 << 20, Time = new StoppedTime(), Turns = 1 };

    public ResumingTests()
    {
        for (int i = 0; i < Users * Rounds; i++)
            _topic.Publish(KeyOf(i % Users));
    }

    public void Dispose()
    {
        _stop.Cancel();
        _stop.Dispose();
    }

    [Fact]
    public async Task Without_an_index_each_page_is_fetched_once()
    {
        _topic.Narrows = fetch => !fetch.Hints.OnlyIndexed;
        TopicDispatchers port = OpenPort();

        for (int user = 0; user < Users; user++)
            await ResumeAsync(port, user);

        Assert.Equal(Users * Rounds / _topic.PageMessages, _topic.Fetches.Count);
    }

    [Fact]
    public async Task A_narrowed_page_reaches_no_other_subscriber()
    {
        TopicDispatchers port = OpenPort();

        await ResumeAsync(port, 1);
        await ResumeAsync(port, 2);

        Assert.Equal(2 * Users * Rounds / _topic.ScanMessages, _topic.Fetches.Count);
    }

    [Fact]
    public async Task A_crowd_shares_the_scan_of_a_short_backlog_even_with_an_index()
    {
        var haveCome = new TaskCompletionSource();
        _topic.BeforeFetch = _ => haveCome.Task;
        TopicDispatchers port = OpenPort();
        Task[] crowd = [.. Enumerable.Range(0, Users).Select(user => ResumeAsync(port, user))];

        haveCome.SetResult();
        await Task.WhenAll(crowd);

        Assert.InRange(_topic.Fetches.Count(fetch => fetch.Offset == 0), 1, 2);
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 2)]
    public async Task Readers_with_different_hints_share_a_slow_fetch_unless_it_is_narrowed(bool narrows, int fetches)
    {
        var disk = new TaskCompletionSource();
        _topic.BeforeFetch = _ => disk.Task;
        _topic.Narrows = _ => narrows;
        SharedReads reads = OpenPort().Reads;
        var fetch = new TopicFetch { TopicId = _topic.Id };
        Task<ReadResult> first = reads.ReadIndexedAsync("t", fetch, FilterOf(1).ToHints()!);
        Task<ReadResult> second = reads.ReadIndexedAsync("t", fetch, FilterOf(2).ToHints()!);

        disk.SetResult();

        Assert.Contains((await first).Messages(), message => message.Offset == 1);
        Assert.Contains((await second).Messages(), message => message.Offset == 2);
        Assert.Equal(fetches, _topic.Fetches.Count);
    }

    [Fact]
    public async Task In_the_window_only_the_first_subscribers_compare_every_key()
    {
        var window = new PageWindow(new TopicInfo { Partitions = { new PartitionInfo() } }, _options);
        for (ulong offset = 0; offset < Users * Rounds; offset++)
        {
            var fetch = new TopicFetch { TopicId = _topic.Id, Offset = offset, BytesMax = 1 };
            window.Add(new WindowPage(await _topic.ReadAsync(fetch, default), nowMs: 0));
        }
        long pageBytes = window.Bytes;

        for (int user = 0; user < Users; user++)
        {
            MessageFilter filter = FilterOf(user);
            var step = new MatchStep(filter, from: Users, uint.MaxValue);
            while (window.GroupAt(0, step.Next) is { } group)
                step.Read(group, filter.NarrowestPatterns());
            Assert.Equal(OffsetsOf(user).Skip(1), step.Matches.Select(message => message.Offset));
            if (user > 2 * _options.ScansBeforeSort)
                Assert.InRange(step.Comparisons, 1, 5 * Rounds);
        }

        Assert.True(_options.Budget.UsedBytes > pageBytes, "the sorted keys are charged");
        window.Evict(nowMs: long.MaxValue);
        Assert.Equal(0, _options.Budget.UsedBytes);
    }

    // Every second key is longer than what hints and sorted keys keep.
    private static string KeyOf(int user) => $"user/{user}/".PadRight(user % 2 * 150, 'x');

    // For every third user, two patterns fit the same messages.
    private static MessageFilter FilterOf(int user) =>
        new(null, KeyFilter.Of([KeyOf(user)], user % 3 == 0 ? [$"user/{user}/*"] : []), null);

    private static IEnumerable<long> OffsetsOf(int user) =>
        Enumerable.Range(0, Rounds).Select(round => (long)(round * Users) + user);

    private TopicDispatchers OpenPort() =>
        new(new SharedReads(_topic, TimeProvider.System, _stop.Token), _options, _stop.Token);

    private async Task ResumeAsync(TopicDispatchers port, int user)
    {
        var cursor = new TopicCursor(_topic.Id, null, [0]);
        using Subscriber subscriber = port.Subscribe("t", _topic.Describe(), cursor, FilterOf(user));
        List<long> offsets = [];
        while (subscriber.HasMore)
        {
            if (await subscriber.NextAsync(100_000, TimeSpan.Zero, _stop.Token) is not { } page)
                continue;
            offsets.AddRange(page.Messages.Select(message => message.Offset));
            cursor.Offsets[0] = page.Next;
        }
        Assert.Equal(OffsetsOf(user), offsets);
    }

    // No page grows old and no turn runs out, however busy the machine is.
    private sealed class StoppedTime : TimeProvider
    {
        public override long GetTimestamp() => 0;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
    }
}
