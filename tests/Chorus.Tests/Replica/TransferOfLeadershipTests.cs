using System.Diagnostics;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;

namespace Chorus.Tests.Replica;

/// <summary>Three replicas as they run in their processes, and the leadership handed from one to another.</summary>
public sealed class TransferOfLeadershipTests : IAsyncLifetime
{
    private readonly TemporaryDirectory _folder = new();
    private readonly List<RunningReplica> _replicas = [];
    private ChorusClient _client = null!;

    public async Task InitializeAsync()
    {
        foreach (string id in new[] { "a", "b", "c" })
            _replicas.Add(new RunningReplica(id, Path.Combine(_folder.Path, id), _replicas.FirstOrDefault()));
        _client = new ChorusClient(new ChorusClientOptions
        {
            Servers = [.. _replicas.Select(replica => replica.ClientAddress)],
            Timeout = TimeSpan.FromSeconds(20),
        });
        await SetAsync("key", "value");
        await _replicas[0].UntilVotersAsync(3);
    }

    public async Task DisposeAsync()
    {
        await _client.DisposeAsync();
        foreach (RunningReplica replica in _replicas)
            replica.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Through_any_member_the_leadership_goes_to_the_node_named()
    {
        string next = (await StatusAsync(0)).Leader == "b" ? "c" : "b";
        // Not the client library's search for the leader: one member alone is asked, and passes it on.
        foreach (string target in new[] { next, "a", next })
        {
            ClientResult result = await TransferAsync(() => _client.TransferLeadershipAsync(target));
            // After a stall of the machine the third node can win the election; the response then names it.
            for (int again = 0; again < 2 && Encoding.UTF8.GetString(result.Payload.Span) != target; again++)
                result = await TransferAsync(() => _client.TransferLeadershipAsync(target));
            Assert.Equal((Code.Ok, target), (result.Code, Encoding.UTF8.GetString(result.Payload.Span)));
            await Waiting.UntilAsync(async () => (await StatusAsync(0)).Leader == target, $"{target} leads");
            await SetAsync("key", target);
        }
        ClientResult unknown = await _client.TransferLeadershipAsync("nobody");
        Assert.Equal(Code.BadRequest, unknown.Code);
        Assert.Contains("nobody is not a voter; members are a (voter), b (voter), c (voter)", unknown.Message,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task Writes_under_way_meanwhile_are_all_done_and_soon()
    {
        long longestMs = await LongestWriteDuringTransfersMsAsync();
        // A stall of the machine holds up one measurement, a fault of the transfer both.
        if (longestMs > 2_000)
            longestMs = await LongestWriteDuringTransfersMsAsync();
        Assert.InRange(longestMs, 0, 2_000);
    }

    [Fact]
    public async Task A_leader_that_is_stopped_hands_over_first()
    {
        Status before = await StatusAsync(0);
        RunningReplica leader = _replicas["abc".IndexOf(before.Leader, StringComparison.Ordinal)];
        leader.Dispose();
        _replicas.Remove(leader);
        // No waiting, in which an election would do as well. The third one may not have heard of the new leader yet.
        Status[] others = [await StatusAsync(0), await StatusAsync(1)];
        Status after = Assert.Single(others, status => status.Role == "leader");
        Assert.NotEqual(before.Leader, after.Leader);
        Assert.NotEqual("", after.Leader);
        Assert.Equal(before.Term + 1, after.Term);
    }

    // A transfer is given up after an election timeout, which one slow write to the disk can outlast.
    private static async Task<ClientResult> TransferAsync(Func<ValueTask<ClientResult>> transfer)
    {
        ClientResult result = default;
        await Waiting.UntilAsync(
            async () => (result = await transfer()).Code is not (Code.Refused or Code.OutcomeUnknown), "an outcome");
        return result;
    }

    private async Task<long> LongestWriteDuringTransfersMsAsync()
    {
        using var stop = new CancellationTokenSource();
        Task<long>[] writers = [.. Enumerable.Range(0, 8).Select(i => LongestWriteMsAsync(i, stop.Token))];
        for (int i = 0; i < 6; i++)
        {
            ClientResult result = await TransferAsync(() => _client.TransferLeadershipAsync());
            Assert.True(result.Code == Code.Ok, $"{result.Code}: {result.Message}");
        }
        await stop.CancelAsync();
        return (await Task.WhenAll(writers)).Max();
    }

    private async Task<long> LongestWriteMsAsync(int writer, CancellationToken stop)
    {
        long longestMs = 0;
        for (int i = 0; !stop.IsCancellationRequested; i++)
        {
            long start = Stopwatch.GetTimestamp();
            await SetAsync($"writer/{writer}", $"{i}");
            longestMs = Math.Max(longestMs, (long)Stopwatch.GetElapsedTime(start).TotalMilliseconds);
        }
        return longestMs;
    }

    private async Task SetAsync(string key, string value)
    {
        ClientResult result = await new KvClient(_client).SetAsync(
            Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value));
        Assert.True(result.IsSuccess, result.Message);
    }

    private async Task<Status> StatusAsync(int replica) =>
        Assert.IsType<Status>(await _client.StatusAsync(_replicas[replica].ClientAddress));
}
