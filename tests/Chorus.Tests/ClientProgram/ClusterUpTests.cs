using Chorus.Client.Cluster;

namespace Chorus.Tests.ClientProgram;

/// <summary>What <c>Client cluster up</c> decides. <c>tests/Docs/test-docs</c> runs it with real servers.</summary>
public sealed class ClusterUpTests
{
    private static readonly BootRequest Up = new(3) { IsUp = true };
    private static readonly ClusterFolder Folder = new("data/launch");

    [Fact]
    public void A_new_cluster_has_all_parts_and_one_of_boot_has_none()
    {
        ClusterPlan plan = Up.NewPlan();
        ClusterPlan booted = new BootRequest(3).NewPlan();

        Assert.Equal((3, 1, 9092), (plan.Nodes.Count(), plan.Loggers.Count(), plan.Kafka));
        Assert.Equal(["-history"], plan.Flags);
        Assert.Null(UpCommand.NoteOn(plan, Up));
        Assert.Equal((0, 0, 0), (booted.Loggers.Count(), booted.Kafka, booted.Flags.Count));
    }

    [Fact]
    public void A_cluster_of_boot_is_continued_as_it_is_unless_a_flag_contradicts_it()
    {
        ClusterPlan booted = new BootRequest(5) { Port = 21_000, Flags = ["-history"] }.NewPlan();

        Assert.Null(Up.Conflict(booted, Folder));
        Assert.Equal(booted, Up.Continue(booted));
        Assert.Contains("has no Logger, no Kafka port.", UpCommand.NoteOn(booted, Up), StringComparison.Ordinal);
        Assert.Contains("(-port)", (Up with { Port = 11_000 }).Conflict(booted, Folder)!.Message);
    }

    [Fact]
    public void The_live_page_is_that_of_a_node_that_responds()
    {
        ClusterPlan plan = Up.NewPlan();
        Observation[] seen =
        [
            new(ServerProcess.Node(0), ProcessState.Stopped),
            new(ServerProcess.Node(1), ProcessState.Running),
            new(ServerProcess.Node(2), ProcessState.Running) { Responds = true },
        ];

        Assert.Equal("http://127.0.0.1:18002/", ServerTable.PageOf(plan, seen));
        Assert.Null(ServerTable.PageOf(plan, seen[..1]));
        Assert.Contains("archive of log0: http://127.0.0.1:18500/", ServerTable.Of(plan, seen, keyring: null));
    }
}
