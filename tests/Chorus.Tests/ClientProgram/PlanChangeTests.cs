using Chorus.Client.Cluster;
using Chorus.Common.Protocol;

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
                1 => ServerPlacement.With(plan, server, new($"it's{step % 5}", $"h{step % 5}")),
                2 => plan.WithStanding(server, (ServerStanding)random.Next(3)),
                _ => plan.With(server),
            };
            Assert.Equal(plan.Servers, PlanText.Parse(PlanText.Of(plan)).Servers);
        }
    }

    [Fact]
    public void Earlier_releases_can_read_a_plan_only_while_counts_describe_it()
    {
        Assert.Contains("count='2'", PlanText.Of(Formed.Without(ServerProcess.Node(2))));
        Assert.DoesNotContain("count=", PlanText.Of(Formed.Without(ServerProcess.Node(0))));
        Assert.DoesNotContain("count=", PlanText.Of(Formed.WithStanding(new(true, 0), ServerStanding.Outside)));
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

        Assert.Equal(after, Launcher.Corrections(plan, [seen]).SingleOrDefault()?.Standing.ToString());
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
}
