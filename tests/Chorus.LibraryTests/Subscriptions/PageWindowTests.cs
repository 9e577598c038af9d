using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Storage;
using Google.Protobuf;

namespace Chorus.Tests.Subscriptions;

/// <summary>What a page costs: whom it wakes, and how long it is kept. The simulator checks the deliveries.</summary>
public sealed class PageWindowTests
{
    [Fact]
    public void A_page_wakes_only_those_whose_key_or_prefix_fits()
    {
        var index = new SubscriberIndex();
        SubscriberSeat Add(string? ticket, string pattern)
        {
            var filter = new MessageFilter(ticket is null ? null : Of(ticket), Of(pattern), null);
            var seat = new SubscriberSeat(new TopicCursor(1, null, [0]), filter.NarrowestPatterns());
            index.Add(seat);
            return seat;
        }

        string longPrefix = new('x', 200);
        SubscriberSeat[] woken =
            [Add(null, "u/7/a"), Add(null, "u/*/b"), Add(null, "*z"), Add("u/7/*", "*"), Add(null, $"{longPrefix}*")];
        Add(null, "u/7");
        Add(null, "u/70*");
        Add("u/8/*", "*");
        Add("u/*", "u/8/a");
        index.Remove(Add(null, "u/*"));

        List<SubscriberSeat> listed = index.ListedFor(PageAt(0, "u/7/a", "u/7/a", $"{longPrefix}y"));

        Assert.Equal(woken.Length, listed.Count);
        Assert.Empty(woken.Except(listed));
    }

    [Theory]
    [InlineData(false, 0, 119_000, 3)]
    [InlineData(false, 0, 120_000, 0)]
    [InlineData(true, 0, 10_000, 0)]
    [InlineData(false, 30, 500, 3)]
    [InlineData(false, 30, 1_000, 0)]
    [InlineData(false, 100, 0, 0)]
    public void A_window_is_bounded_by_size_age_and_budget(bool isCompacted, int usedPercent, long ageMs, int kept)
    {
        int pageBytes = PageAt(1, "k").Bytes;
        var budget = new MemoryBudget(100_000);
        budget.Take(1_000 * usedPercent);
        var topic = new TopicInfo { Compacted = isCompacted, Partitions = { new PartitionInfo() } };
        var window = new PageWindow(topic, new DispatchOptions { Budget = budget, WindowBytesMax = 3 * pageBytes });
        for (ulong offset = 0; offset < 10; offset++)
            window.Add(PageAt(offset, "k"));

        window.Evict(ageMs);

        Assert.Equal((1_000 * usedPercent) + (kept * pageBytes), budget.UsedBytes);
        Assert.Equal(kept, window.GroupAt(0, 7)?.PagesFrom(7).Length ?? 0);
        Assert.Null(window.GroupAt(0, 6));
    }

    private static KeyFilter Of(string pattern) => KeyFilter.Of([], [pattern]);

    private static WindowPage PageAt(ulong offset, params string[] keys)
    {
        var batch = new TopicMessages();
        batch.Messages.Add(keys.Select(key => new TopicMessage { Key = ByteString.CopyFromUtf8(key) }));
        var page = new TopicPage
        {
            Next = offset + (ulong)keys.Length,
            Batches = { new TopicBatch { Offset = offset, Messages = batch.ToByteString() } },
        };
        return new(ReadResult.Of(new TopicFetch { Offset = offset }, new FetchedPage(page.ToByteArray())), nowMs: 0);
    }
}
