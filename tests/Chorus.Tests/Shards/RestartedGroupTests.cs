using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Protocol;
using Chorus.Tests.Client;
using Google.Protobuf;

namespace Chorus.Tests.Shards;

/// <summary>Readers of changes at a replica that has not applied its log, and so reports no shards.</summary>
public sealed class RestartedGroupTests : IAsyncLifetime, IDisposable
{
    private readonly RunningStore _store = new();
    private readonly CancellationTokenSource _stop = new(TimeSpan.FromMinutes(3));
    private KvClient _client = null!;
    private FakeServer _restarted = null!;
    private FeedCursor _cursor;

    public async Task InitializeAsync()
    {
        _store.Init();
        _store.Join("b");
        _store.Wait();
        _client = new KvClient(Waiting.PatientOptions(_store.Home.ClientAddress));
        _cursor = await new KeyChangeLog(_store.Home.ClientAddress).ReadEndAsync(_stop.Token);
        (await _client.SetAsync("key", "value")).EnsureAnswered();
        Status status = Status.Parser.ParseFrom(
            (await _client.Client.AskStatusAsync(_store.Home.ClientAddress)).Payload.Span);
        (status.Shards, status.AppliedIndex, status.Role) = (ByteString.Empty, 0, "follower");
        status.Leader = _store.Home.ClientAddress;
        _restarted = new FakeServer(FakeServer.NotLeader(_store.Home.ClientAddress), status: status);
    }

    public Task DisposeAsync() => Task.CompletedTask;

    public void Dispose()
    {
        _restarted.Dispose();
        _client.Dispose();
        _store.Dispose();
        _stop.Dispose();
    }

    [Fact]
    public async Task A_cursor_of_the_store_is_accepted_and_an_index_of_one_group_is_refused()
    {
        var log = new KeyChangeLog(_restarted.Address) { UnavailableAfter = Waiting.Patience };

        KeyChange change = await log.ReadAsync(_cursor, _stop.Token).FirstAsync();

        Assert.Equal("key"u8, change.Key.Span);
        await Assert.ThrowsAsync<WrongClusterException>(
            async () => await log.ReadFromAsync(_cursor.Index.Value + 1, _stop.Token).FirstAsync());
        string[] watch = ["watch", "", "-count", "1", "-time", "60", "-servers", _restarted.Address];
        Assert.Contains("value", _store.Run([.. watch, "-cursor", $"{_cursor}"]));
        Assert.NotEqual(0, _store.TryRun([.. watch, "-from", $"{_cursor.Index.Value + 1}"]));
        Assert.Contains("-cursor now", _store.Program.Error);
    }

    [Fact]
    public async Task Beside_a_server_of_another_group_it_is_at_worst_an_outage()
    {
        var log = new KeyChangeLog($"{_restarted.Address},{_store["b"].ClientAddress}")
        {
            UnavailableAfter = TimeSpan.FromSeconds(1),
        };

        Exception? error = await Record.ExceptionAsync(
            async () => await log.ReadAsync(_cursor, _stop.Token).FirstAsync());

        Assert.True(error is null or ChangesUnavailableException, $"{error}");
    }
}
