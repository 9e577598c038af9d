using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Chorus.Tests.Replica;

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
        using (new RunningReplica("b", Path.Combine(folder.Path, "b"), a, change: Patient))
        {
            await a.UntilVotersAsync(2);
            await a.SetAsync(0, 1);
        }
        // Of two requests, the second is refused at once, which shows that the transfer is under way.
        await Task.WhenAny(a.Caller.TransferLeadershipAsync().AsTask(), a.Caller.TransferLeadershipAsync().AsTask());

        // The library would repeat the refused write, and could not know what became of one sent as the server ends.
        using var client = new RawClient(a.ClientAddress);
        client.Send(new Requests { Requests_ = { new Request { Id = 1, Write = SessionWorld.Set("key", "held") } } });
        Assert.Equal(2ul, client.Ask(new Requests { Requests_ = { new Request { Id = 2, Status = new() } } }).Id);
        Task<Response> held = Task.Run(() => client.Receive().First());
        a.Stop();

        Assert.Equal(Code.NotLeader, (await held).Code);
    }
}
