using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Google.Protobuf;

namespace Chorus.Tests.Kafka;

/// <summary>A store that answers its one query when the test says so.</summary>
public sealed class AppendStoreTests : ICommandClient
{
    private readonly TaskCompletionSource<ClientResult> _answer = new();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Settings_are_remembered_unless_they_have_changed_during_their_lookup(bool changes)
    {
        var store = new AppendStore(this, new MemoryBudget(1 << 20), new ManualTime());
        Task lookup = store.RulesOfAsync("t").AsTask();

        if (changes)
            store.ForgetRules("t");
        var found = new TopicList { Topics = { new TopicInfo { Settings = new TopicSettings() } } };
        _answer.SetResult(new ClientResult(Code.Ok, found.ToByteArray(), 0, "", ""));
        await lookup;

        Assert.Equal(changes, store.KnownRulesOf("t") is null);
    }

    [Theory]
    [InlineData(100, 900)]
    [InlineData(3_000, 500)]
    public async Task Settings_are_used_for_a_while_even_after_a_slow_lookup(int lookupMs, int usedMs)
    {
        var time = new ManualTime();
        var store = new AppendStore(this, new MemoryBudget(1 << 20), time);
        Task lookup = store.RulesOfAsync("t").AsTask();
        time.Advance(TimeSpan.FromMilliseconds(lookupMs));
        var found = new TopicList { Topics = { new TopicInfo { Settings = new TopicSettings() } } };
        _answer.SetResult(new ClientResult(Code.Ok, found.ToByteArray(), 0, "", ""));
        await lookup;

        time.Advance(TimeSpan.FromMilliseconds(usedMs - 1));
        Assert.NotNull(store.KnownRulesOf("t"));
        time.Advance(TimeSpan.FromMilliseconds(1));
        Assert.Null(store.KnownRulesOf("t"));
    }

    ValueTask<ClientResult> ICommandClient.ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation) =>
        new(_answer.Task);

    ValueTask<ClientResult> ICommandClient.WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
        throw new NotSupportedException();
}
