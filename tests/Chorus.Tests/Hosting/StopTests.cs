using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;

namespace Chorus.Tests.Hosting;

/// <summary>A leader that is stopped while nobody can take over.</summary>
public sealed class StopTests
{
    [Fact]
    [Trait("Run", "long")]
    public async Task A_leader_gives_up_its_hand_over_and_refuses_the_writes_that_waited()
    {
        // With this timeout, the leader neither steps down nor ends the transfer by itself.
        static ReplicaHostOptions Patient(ReplicaHostOptions options) => options with
        {
            Raft = options.Raft with { ElectionTimeoutTicks = 6_000, DiskStallTicks = 6_000 },
        };
        using var folder = new TemporaryDirectory();
        using var a = new RunningReplica("a", Path.Combine(folder.Path, "a"), change: Patient);
        await using var client = new ChorusClient(new ChorusClientOptions
        {
            Servers = [a.ClientAddress],
            UseSession = false,
            Timeout = TimeSpan.FromSeconds(12),
        });
        var store = new KvClient(client);
        using (new RunningReplica("b", Path.Combine(folder.Path, "b"), a, change: Patient))
        {
            await a.UntilVotersAsync(2);
            (await store.SetAsync("key", "before")).EnsureAnswered();
        }
        // Of two requests, the second is refused at once, which shows that the transfer is under way.
        await Task.WhenAny(a.Caller.TransferLeadershipAsync().AsTask(), a.Caller.TransferLeadershipAsync().AsTask());

        Task<ClientResult> held = store.SetAsync("key", "held").AsTask();
        a.Stop();

        Assert.Equal(Code.NotLeader, (await held).Code);
    }
}
