using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Testing;

namespace Chorus.Tests.Testing;

/// <summary>The cluster that users test their state machines with.</summary>
public sealed class ChorusTestClusterTests
{
    private const int Nodes = 3;

    [Fact]
    public async Task Every_command_is_applied_once_while_nodes_die_and_return_and_are_cut_off()
    {
        for (ulong seed = 1; seed <= 5; seed++)
        {
            await using ChorusTestCluster cluster = await StartAsync(new ChorusTestClusterOptions { Seed = seed });
            var tally = new StateClient<Add, string, long>(cluster.Client);
            long sum = 0;
            for (int round = 0; round < 12; round++)
            {
                string victim = round % 2 == 0 ? cluster.WaitForLeader() : $"n{round % Nodes}";
                ValueTask<ClientResult<long>> underWay = tally.SendAsync(new Add("x", 1));
                if (round % 3 == 0)
                    cluster.Partition(victim);
                else
                    cluster.Kill(victim);
                Assert.Equal(++sum, (await underWay).Value);
                Assert.Equal(sum += 2, (await tally.SendAsync(new Add("x", 2))).Value);
                Assert.Equal(sum, (await tally.QueryAsync("x")).Value);
                cluster.Heal();
                if (round % 3 != 0)
                    cluster.Restart(victim);
                cluster.Settle();
            }
            Assert.All(cluster.Nodes, node => Assert.Equal(sum, cluster.StateOf<Tally>(node).Query("x")));
            Assert.Contains(cluster.Nodes, node => cluster.StateOf<Tally>(node).IsRestored);
        }
    }

    [Fact]
    public async Task The_same_seed_gives_the_same_course_of_events()
    {
        async Task<(DateTimeOffset Now, string? Leader)> RunAsync(ulong seed)
        {
            await using ChorusTestCluster cluster = await StartAsync(new ChorusTestClusterOptions { Seed = seed });
            var tally = new StateClient<Add, string, long>(cluster.Client);
            await tally.SendAsync(new Add("x", 1));
            cluster.Kill(cluster.Leader!);
            await tally.SendAsync(new Add("x", 1));
            return (cluster.Now, cluster.Leader);
        }
        Assert.Equal(await RunAsync(7), await RunAsync(7));
        Assert.NotEqual((await RunAsync(7)).Now, (await RunAsync(8)).Now);
    }

    [Fact]
    public async Task Without_a_majority_a_command_ends_with_the_cause_and_the_cure()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var tally = new StateClient<Add, string, long>(cluster.Client);
        await tally.SendAsync(new Add("x", 1));
        cluster.Kill("n0");
        cluster.Kill("n1");
        ClientResult<long> result = await tally.SendAsync(new Add("x", 1));
        Assert.False(result.IsOk);
        Assert.Throws<ClientException>(() => result.Value);
        Assert.Throws<TimeoutException>(() => cluster.WaitForLeader());
        Assert.Throws<ArgumentException>(() => cluster.Kill("n7"));
    }

    [Fact]
    public async Task An_hour_passes_in_a_moment_and_sessions_outlive_it()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var tally = new StateClient<Add, string, long>(cluster.Client);
        await tally.SendAsync(new Add("x", 1));
        DateTimeOffset before = cluster.Now;
        cluster.Advance(TimeSpan.FromHours(1));
        Assert.Equal(before.AddHours(1), cluster.Now);
        Assert.Equal(2, (await tally.SendAsync(new Add("x", 1))).Value);
    }

    [Fact]
    public async Task What_a_state_machine_throws_is_the_answer_and_stops_nobody()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var tally = new StateClient<Add, string, long>(cluster.Client);
        ClientResult<long> thrown = await tally.SendAsync(new Add("x", 13));
        Assert.Equal(Code.BadRequest, thrown.Result.Code);
        Assert.Contains("13 is no amount", thrown.Result.Message);
        Assert.Contains("KeyNotFoundException", (await tally.QueryAsync("nobody")).Result.Message);
        ClientResult noCommand = await cluster.Client.WriteAsync("no JSON"u8.ToArray());
        Assert.Equal(Code.BadRequest, noCommand.Code);
        Assert.Contains("Tally has no such command", noCommand.Message);
        Assert.Equal(1, (await tally.SendAsync(new Add("x", 1))).Value);
        cluster.Settle();
    }

    [Fact]
    public async Task It_runs_any_state_machine()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(
            Nodes, () => new KvStateMachine());
        byte[] set = KvClient.Encode(KvCommand.Types.Operation.Set, "key"u8.ToArray(), "value"u8.ToArray());
        Assert.True((await cluster.Client.WriteAsync(set)).IsOk);
        byte[] get = KvClient.Encode(KvCommand.Types.Operation.Get, "key"u8.ToArray(), default);
        Assert.Equal("value", (await cluster.Client.ReadAsync(get)).Text);
    }

    private static Task<ChorusTestCluster> StartAsync(ChorusTestClusterOptions? options = null) =>
        ChorusTestCluster.StartAsync<Tally>(Nodes, options);
}
