using System.Threading.Channels;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;

namespace Chorus.Tests.Kafka;

public sealed class SharedLookupsTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private readonly Channel<TaskCompletionSource<TopicInfo?>> _begun =
        Channel.CreateUnbounded<TaskCompletionSource<TopicInfo?>>();

    private readonly SharedLookups _lookups;

    public SharedLookupsTests() => _lookups = new SharedLookups(_ =>
    {
        var lookup = new TaskCompletionSource<TopicInfo?>();
        _begun.Writer.TryWrite(lookup);
        return new(lookup.Task);
    });

    [Fact]
    public async Task Callers_share_the_first_lookup_that_begins_after_their_calls()
    {
        List<Task<TopicInfo?>> callers = [FindAsync("a"), FindAsync("a"), FindAsync("a")];
        (await NextLookupAsync()).SetResult(new TopicInfo { Id = 1 });
        TaskCompletionSource<TopicInfo?> second = await NextLookupAsync();
        callers.Add(FindAsync("a"));
        Assert.Equal(0, _begun.Reader.Count);

        second.SetResult(new TopicInfo { Id = 2 });
        (await NextLookupAsync()).SetResult(new TopicInfo { Id = 3 });

        Assert.Equal([1ul, 2ul, 2ul, 3ul], (await Task.WhenAll(callers)).Select(topic => topic!.Id));
    }

    [Fact]
    public async Task A_failure_ends_the_waits_for_its_topic_alone_and_is_not_remembered()
    {
        Task<TopicInfo?>[] callers = [FindAsync("a"), FindAsync("a")];
        Task<TopicInfo?> other = FindAsync("b");

        (await NextLookupAsync()).SetException(TopicException.Unavailable("down"));
        (await NextLookupAsync()).SetResult(null);

        await Assert.AllAsync(callers, caller => Assert.ThrowsAsync<TopicException>(() => caller));
        Assert.Null(await other);
        Task<TopicInfo?> later = FindAsync("a");
        (await NextLookupAsync()).SetResult(new TopicInfo());
        Assert.NotNull(await later);
    }

    [Fact]
    public async Task Callers_that_give_up_do_not_harm_the_others()
    {
        using var closed = new CancellationTokenSource();
        Task<TopicInfo?>[] leaving = [FindAsync("a", closed.Token), FindAsync("a", closed.Token)];
        Task<TopicInfo?> staying = FindAsync("a");

        await closed.CancelAsync();
        await Assert.AllAsync(leaving, caller => Assert.ThrowsAnyAsync<OperationCanceledException>(() => caller));
        (await NextLookupAsync()).SetResult(null);
        (await NextLookupAsync()).SetResult(new TopicInfo());

        Assert.NotNull(await staying);
    }

    private Task<TopicInfo?> FindAsync(string topic, CancellationToken cancellation = default) =>
        _lookups.FindAsync(topic, cancellation).AsTask().WaitAsync(Patience, CancellationToken.None);

    private Task<TaskCompletionSource<TopicInfo?>> NextLookupAsync() =>
        _begun.Reader.ReadAsync().AsTask().WaitAsync(Patience);
}
