using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Tests.Log;

namespace Chorus.Tests.Hosting;

public sealed class LogSubscriptionTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly List<ulong> _seen = [];
    private FeedCursor _cursor;

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Every_record_is_handled_once_also_when_the_application_starts_again()
    {
        using var cluster = new RunningReplica("a", _directory.Path);
        await cluster.SetAsync(0, 50);
        using (LogSubscription subscription = Subscribe(cluster, null))
        {
            await cluster.SetAsync(50, 100);
            Waiting.Until(() => Count >= 102, "all records");
            Waiting.Until(() => subscription.Status.Position.Value >= 102, "its status");
            Assert.Equal("", subscription.Status.Why);
        }
        await cluster.SetAsync(100, 150);
        Assert.True(FeedCursor.TryParse(_cursor.ToString(), out FeedCursor stored));
        Assert.Equal(_cursor, stored);
        using (LogSubscription subscription = Subscribe(cluster, stored))
        {
            await cluster.SetAsync(150, 160);
            Waiting.Until(() => Count >= 162, "the rest");
        }
        Assert.Equal(Enumerable.Range(1, _seen.Count).Select(i => (ulong)i), _seen);
    }

    [Fact]
    public async Task Whoever_wants_only_what_is_new_begins_at_the_end()
    {
        using var cluster = new RunningReplica("a", _directory.Path);
        await cluster.SetAsync(0, 50);
        using LogSubscription subscription = Subscribe(cluster, null, fromEnd: true);
        Waiting.Until(() => subscription.Status.State == FollowerState.Live, "it is live");
        await cluster.SetAsync(50, 60);
        Waiting.Until(() => Count >= 10, "what is new");
        Assert.Equal(Enumerable.Range(54, 10).Select(i => (ulong)i), _seen);
    }

    [Fact]
    public async Task Changes_of_keys_are_those_that_took_place_each_once_also_when_the_application_starts_again()
    {
        using var cluster = new RunningReplica("a", _directory.Path);
        await using var client = new ChorusClient(Waiting.PatientOptions(cluster.ClientAddress));
        var store = new KvClient(client);
        List<string> expected = [];
        List<KeyChange> changes = [];
        using (LogSubscription subscription = new(Options(null), Note))
        {
            await Write(0);
            Waiting.Until(() => Seen().Count >= expected.Count, "the changes");
        }
        await Write(1);
        Assert.Equal(expected[..4], Seen());
        using (LogSubscription subscription = new(Options(changes[1].Cursor), Note))
            Waiting.Until(() => Seen().Count >= expected.Count + 2, "the rest, from an older cursor on");
        Assert.Equal([.. expected[..4], .. expected[2..]], Seen());

        async Task Write(int round)
        {
            byte[] key = Encoding.UTF8.GetBytes($"key{round}");
            Assert.Equal(Code.Ok, (await store.SetAsync(key, "text"u8.ToArray())).Code);
            Assert.Equal(Code.ConditionFailed, (await store.IncrementAsync(key)).Code);
            Assert.Equal(Code.ConditionFailed, (await store.CompareAndSetAsync(key, null, key)).Code);
            Assert.Equal(Code.Ok, (await store.CompareAndSetAsync(key, "text"u8.ToArray(), "7"u8.ToArray())).Code);
            Assert.Equal(Code.Ok, (await store.IncrementAsync(key, 3)).Code);
            Assert.Equal(Code.Ok, (await store.DeleteAsync(key)).Code);
            expected.AddRange([$"Set key{round}=text", $"CompareAndSet key{round}=7", $"Increment key{round}=10",
                $"Delete key{round}="]);
        }

        LogSubscriptionOptions Options(FeedCursor? from) => new() { Sources = [cluster.Source], Cursor = from };

        void Note(KeyChange change)
        {
            lock (changes)
                changes.Add(change);
        }

        List<string> Seen()
        {
            lock (changes)
            {
                return [.. changes.Select(change => $"{change.Operation} {Encoding.UTF8.GetString(change.Key.Span)}="
                    + Encoding.UTF8.GetString(change.Value.Span))];
            }
        }
    }

    [Fact]
    public async Task A_handler_that_throws_ends_the_subscription_with_what_it_threw()
    {
        using var cluster = new RunningReplica("a", _directory.Path);
        await cluster.SetAsync(0, 5);
        using var subscription = new LogSubscription(
            new LogSubscriptionOptions { Sources = [cluster.Source] },
            (in RecordHeader header, ReadOnlySpan<byte> payload, in FeedCursor cursor) =>
                throw new InvalidDataException("no"));
        await Assert.ThrowsAsync<InvalidDataException>(() => subscription.Completion);
    }

    [Fact]
    public async Task The_cursor_of_another_cluster_handles_nothing_and_says_why()
    {
        using var cluster = new RunningReplica("a", _directory.Path);
        await cluster.SetAsync(0, 5);
        using LogSubscription subscription = Subscribe(cluster, new FeedCursor(Guid.NewGuid(), new LogIndex(3), 7));
        Waiting.Until(
            () => subscription.Status.Why.Contains("cluster", StringComparison.Ordinal), "it says why");
        Assert.Equal(0, Count);
    }

    [Theory]
    [InlineData("")]
    [InlineData(null)]
    [InlineData("11111111-2222-3333-4444-555555555555/1")]
    [InlineData("11111111-2222-3333-4444-555555555555/-1/00")]
    [InlineData("x/1/00")]
    [InlineData("11111111-2222-3333-4444-555555555555/1/zz")]
    public void What_is_no_cursor_is_not_read_as_one(string? text) => Assert.False(FeedCursor.TryParse(text, out _));

    private int Count
    {
        get
        {
            lock (_seen)
                return _seen.Count;
        }
    }

    private LogSubscription Subscribe(RunningReplica cluster, FeedCursor? from, bool fromEnd = false) => new(
        new LogSubscriptionOptions { Sources = [cluster.Source], Cursor = from, FromEnd = fromEnd },
        (in RecordHeader header, ReadOnlySpan<byte> payload, in FeedCursor cursor) =>
        {
            lock (_seen)
            {
                _seen.Add(header.Index.Value);
                _cursor = cursor;
            }
        });
}
