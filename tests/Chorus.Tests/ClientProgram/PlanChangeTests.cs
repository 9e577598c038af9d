using Chorus.Client.Cluster;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.ClientProgram;

/// <summary>How the launch tool's plan follows changes of members and flags.</summary>
public sealed class PlanChangeTests
{
    private static readonly ClusterPlan Formed = PlanText.Parse(
        PlanText.Of(ServicePlanTests.Request.NewPlan() with { HasFormed = true }).Replace("expected=", "unused="));

    [Fact]
    public void Any_sequence_of_changes_survives_being_written()
    {
        var random = new Random(1);
        ClusterPlan plan = Formed;
        for (int step = 0; step < 300; step++)
        {
            var server = new ServerProcess(random.Next(2) == 0, random.Next(3));
            plan = random.Next(4) switch
            {
                0 when plan.Without(server).Nodes.Any() => plan.Without(server),
                1 => ServerPlacement.With(plan, server, new($"me@h#{step % 5}", $"h{step % 5}")),
                2 => plan.WithStanding(server, (ServerStanding)random.Next(3)),
                _ => plan.With(server),
            };
            Assert.Equal(plan.Servers, PlanText.Parse(PlanText.Of(plan)).Servers);
        }
    }

    [Theory]
    [InlineData("-zmq native -keep 1G", "-keep 1G")]
    [InlineData("-keep 1G --zmq=native -logger-zmq native", "-keep 1G")]
    [InlineData("-zmq managed -logger-zmq=native", "-zmq managed")]
    public void A_stored_plan_loses_the_driver_that_no_longer_exists(string stored, string expected) =>
        Assert.Equal(expected.Split(' '), PlanText.Parse(PlanText.Of(Formed with { Flags = stored.Split(' ') })).Flags);

    [Fact]
    public void A_plan_lists_its_servers_and_remembers_that_their_machines_are_a_guess()
    {
        string text = PlanText.Of(Formed with { GuessesLoggerHosts = true });

        Assert.Equal(Formed.Servers.Count, text.Split("\nserver=").Length - 1);
        Assert.True(PlanText.Parse(text).GuessesLoggerHosts);
        Assert.False(Formed.GuessesLoggerHosts);
    }

    [Fact]
    public void The_successor_of_a_removed_founder_can_only_join()
    {
        ServerProcess first = ServerProcess.Node(0);
        ClusterPlan plan = new BootRequest(1).NewPlan().With(ServerProcess.Node(1)).Without(first).With(first);

        Assert.DoesNotContain("-peer", ServerFlags.Of(plan, first, new("data", ""), ServerProcess.Node(1)));
    }

    [Theory]
    [InlineData("Member", true, false, "Outside")]
    [InlineData("Member", false, false, null)]
    [InlineData("Expected", true, false, null)]
    [InlineData("Expected", true, true, "Member")]
    [InlineData("Outside", true, true, "Member")]
    public void Only_a_leader_changes_the_standing_of_a_server(string before, bool leads, bool lists, string? after)
    {
        ClusterPlan plan = Formed.WithStanding(ServerProcess.Logger(0), Enum.Parse<ServerStanding>(before));
        var status = new Status();
        foreach (ServerProcess member in lists ? plan.Processes : plan.Nodes)
            status.Members.Add(new MemberStatus { Member = new Member { Id = member.Name } });
        Observation seen = new(ServerProcess.Node(1), ProcessState.Running) { Status = status, ShowsLeader = leads };

        ClusterPlan updated = Standings.Update(plan, [seen, new(ServerProcess.Logger(0), ProcessState.Running)]);

        Assert.Equal(after, updated.Servers.Except(plan.Servers).SingleOrDefault()?.Standing.ToString());
    }

    [Theory]
    [InlineData(1, 1, "Member Outside Outside Outside")]
    [InlineData(1, 2, "Member Expected Expected Expected")]
    [InlineData(0, 2, "Member Outside Outside Outside")]
    public void A_server_is_removed_only_from_the_cluster_that_has_listed_it(int known, int found, string standings)
    {
        ClusterPlan plan = Formed.WithStanding(ServerProcess.Node(2), ServerStanding.Outside);
        if (known > 0)
            plan = Standings.Update(plan, [NodeOf(known, 0, [.. plan.WithoutOutsiders().Processes])]);
        Observation[] stopped = [.. plan.Processes.Skip(1).Select(one => new Observation(one, ProcessState.Stopped))];
        Observation alone = NodeOf(found, 0, ServerProcess.Node(0));

        plan = Standings.Update(PlanText.Parse(PlanText.Of(plan)), [alone, .. stopped]);

        Assert.Equal(standings, string.Join(' ', plan.Servers.Select(server => server.Standing)));
        Assert.Equal(alone.ClusterId, plan.Groups[0].ClusterId);
        Assert.Same(plan, Standings.Update(plan, [alone, .. stopped]));
    }

    [Fact]
    public void A_node_that_leads_another_cluster_changes_nothing_while_the_known_one_responds()
    {
        Observation known = NodeOf(1, 0, [.. Formed.Processes]);
        ClusterPlan plan = Standings.Update(Formed, [known]);

        Observation stray = NodeOf(2, 1, ServerProcess.Node(1));

        Assert.Same(plan, Standings.Update(plan, [known with { ShowsLeader = false }, stray]));
    }

    [Fact]
    public void A_mere_look_at_another_cluster_forgets_no_removal()
    {
        ClusterPlan plan = Standings.Update(Formed, [NodeOf(1, 0, [.. Formed.Processes])])
            .WithStanding(ServerProcess.Node(2), ServerStanding.Outside);

        Assert.Same(plan, Standings.Update(plan, [NodeOf(2, 0, ServerProcess.Node(0))], adoptsOther: false));
    }

    [Theory]
    [InlineData("-nice 5 -history -format text", "-history", "-nice=5 -format=text")]
    [InlineData("-keep 1G --logger-keep:2G -logger-v", "-keep 1G", "-keep=2G -v")]
    [InlineData("-logformat json -logger-logformat text", "-logformat json", "-logformat=text")]
    [InlineData("-bucket s3://a/b -bucket-insecure -chaos", "-chaos", "-chaos -bucket=s3://a/b -bucket-insecure")]
    public void Each_flag_reaches_the_servers_that_have_it(string flags, string ofNodes, string ofLoggers)
    {
        Assert.Equal(ofNodes, string.Join(' ', FlagList.ForNodes(flags.Split(' '))));
        Assert.Equal(ofLoggers, string.Join(' ', FlagList.ForLoggers(flags.Split(' '))));
    }

    [Fact]
    public void Single_flags_change_and_the_others_stay()
    {
        ClusterPlan plan = Formed with { Flags = ["-history", "-keep", "1G", "-nice", "1", "-bucket", "s3://a/b"] };
        var upgrade = new UpgradeRequest(null, null, null, null)
        {
            Set = ["-logger-nice=5", "-logger-keep=2G"],
            Unset = ["history"],
        };

        Assert.Equal(
            "-keep 1G -bucket s3://a/b -logger-nice=5 -logger-keep=2G", string.Join(' ', upgrade.Apply(plan).Flags));
    }

    [Theory]
    [InlineData("-upstream log0", "log1 log2 log0")]
    [InlineData("-logger-upstream=log1", "log0 log2 log1")]
    [InlineData("-upstream node0", "log0 log1 log2")]
    public void A_Logger_is_upgraded_before_its_upstream(string flags, string order)
    {
        ClusterPlan plan = Formed with { Flags = flags.Split(' ') };

        IEnumerable<ServerProcess> loggers =
            RollingUpgrade.WithUpstreamLast(plan, Enumerable.Range(0, 3).Select(ServerProcess.Logger));

        Assert.Equal(order, string.Join(' ', loggers.Select(logger => logger.Name)));
    }

    private static Observation NodeOf(int cluster, int node, params ServerProcess[] members)
    {
        var status = new Status { ClusterId = ByteString.CopyFrom([(byte)cluster, .. new byte[15]]) };
        status.Members.AddRange(members.Select(one => new MemberStatus { Member = new Member { Id = one.Name } }));
        return new(ServerProcess.Node(node), ProcessState.Running) { Status = status, ShowsLeader = true };
    }
}
