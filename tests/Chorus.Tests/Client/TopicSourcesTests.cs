using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Client;

/// <summary>Which servers the library reads a topic from.</summary>
public sealed class TopicSourcesTests
{
    [Theory]
    [InlineData(false, false, true)]
    [InlineData(true, true, true)]
    [InlineData(true, false, false)]
    public async Task A_follower_that_has_missed_the_switch_to_compaction_serves_no_messages(
        bool isCompactedAtLeader, bool isCompactedAtFollower, bool serves)
    {
        using FakeServer leader = new FakeServer(request => PageOf(request, isCompactedAtLeader)).Leading();
        using var follower = new FakeServer(request => PageOf(request, isCompactedAtFollower));
        await using var store = new KeyValueStore(leader.Address);
        var sources = new TopicSources(store.Client, "prices");
        await sources.ReadAsync(new TopicFetch(), default);
        ReadResult? read = null;

        // On a busy machine the follower may seem silent at first.
        await Waiting.UntilAsync(
            async () => (read = await sources.ReadAtAsync(follower.Address, new(), default)).Cause != WaitCause.Silent,
            "the follower responds");

        Assert.Equal(serves ? ReadOutcome.Messages : ReadOutcome.Wait, read!.Outcome);
    }

    private static Response PageOf(Request request, bool isCompacted)
    {
        var page = new TopicPage { TopicId = 5, End = 1, Next = 1, Compacted = isCompacted };
        // One message without any field.
        page.Batches.Add(new TopicBatch { Messages = ByteString.CopyFrom(0x0a, 0) });
        return new Response { Id = request.Id, Payload = page.ToByteString() };
    }
}
