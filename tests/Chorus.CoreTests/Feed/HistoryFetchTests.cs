using Chorus.Common.Feed;
using Chorus.Common.Transfer;
using Chorus.Tests.Transfer;

namespace Chorus.Tests.Feed;

public sealed class HistoryFetchTests
{
    // The source sends three records in each chunk.
    [Theory]
    [InlineData(5_000, 16, 25, true)]
    [InlineData(5_000, 16, 50, false)]
    [InlineData(5_000, 4, 50, true)]
    [InlineData(5_000, 4, 200, false)]
    [InlineData(7_000, 16, 25, true)]
    [InlineData(50_000, 16, 25, false)]
    public void Large_chunks_are_asked_for_if_the_link_is_fast_and_they_hold_more_records(
        int recordBytes, int windowChunks, int chunkMs, bool expectsLarge)
    {
        var options = new LogFollowerOptions
        {
            ClusterId = FakeSource.Cluster,
            Name = "log0",
            Fetch = new TransferStreamOptions { WindowChunks = windowChunks },
        };
        var world = new SubscriberWorld(0, options);
        FakeSource source = world.Add("a", commit: 60, log: new TestRecords(60, new string('x', recordBytes)));
        source.ChunkMicros = chunkMs * 1_000;
        world.Use();
        world.Pass(10_000_000);
        Assert.Equal(60ul, world.Follower.Position.Index.Value);
        bool askedForLarge = world.Requests.Exists(
            sent => sent.Header.Type == TransferMessageType.Open && sent.Header.Count == options.Fetch.ChunkBytes);
        Assert.Equal(expectsLarge, askedForLarge);
    }
}
