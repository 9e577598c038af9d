using Chorus.Client.Cluster;
using Chorus.Tests.Log;

namespace Chorus.Tests.ClientProgram;

/// <summary>What the launch tool sees of a cluster whose leader was started by hand.</summary>
public sealed class OtherLeaderTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task The_servers_of_the_plan_are_ready_and_count_as_members()
    {
        using var leader = new RunningReplica("by-hand", PathOf("by-hand"));
        using var node = new RunningReplica("node0", PathOf("node0"), join: leader);
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", PathOf("log0"), leader.Join));
        await node.UntilVotersAsync(2);
        ClusterPlan plan = new BootRequest(1) { Loggers = 1 }.NewPlan() with { Port = node.Client.Port };
        var context = new LaunchContext(new ClusterFolder(_folder.Path), _ => null, _ => { }, _ => { }, default);
        await using var queries = new ServerQueries(context);
        Observation[] running = [.. plan.Processes.Select(one => new Observation(one, ProcessState.Running))];

        IReadOnlyList<Observation> seen = [];
        await Waiting.UntilAsync(
            async () => (seen = await queries.CompleteAsync(plan, running)).All(one => one.IsReady), "all are ready");

        Assert.Equal("by-hand", Observation.LeaderOf(seen, 0)?.Id);
        Assert.All(Standings.Update(plan, seen).Servers, one => Assert.Equal(ServerStanding.Member, one.Standing));
    }

    private string PathOf(string name) => Path.Combine(_folder.Path, name);
}
