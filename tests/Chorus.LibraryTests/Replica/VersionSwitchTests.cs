using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Topics;
using Google.Protobuf;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Replica;

/// <summary>What holds up the switches of an upgraded cluster.</summary>
public sealed class VersionSwitchTests
{
    private static readonly Request Publish = MessageWorld.Write(MessageWorld.Publish("t", 1));

    private static readonly Request SwitchToNewest =
        new() { Write = ByteString.CopyFrom(CommandVersions.Enable(CommandVersions.Newest)) };

    [Fact]
    public void A_leader_switches_without_a_request_and_without_a_word_from_its_Logger()
    {
        using var world = new MessageWorld(3, loggers: ["log"]);

        world.RunUntil(() => world.Cluster.Nodes.All(node => VersionOf(node) == CommandVersions.Automatic));
    }

    [Fact]
    public void While_a_running_replica_lacks_the_version_keys_are_served_and_topics_wait()
    {
        var older = new UnsupportedCommands(CommandVersions.Automatic, "too old", "Upgrade it");
        using var world = new MessageWorld(3, prepare: node => node.Unsupported = older);
        Node leader = world.Cluster.Leader;
        Node last = world.Cluster.Followers[0];
        foreach (Node node in world.Cluster.Nodes.Where(node => node != last))
            node.Replica.Context.Survey.Unsupported = null;
        world.Cluster.Run(6_000);

        Assert.Equal(Code.Ok, leader.Ask(ResourceWorld.Set("k", 1)).Code);
        Response refusal = leader.Ask(Publish);
        Assert.Equal(Code.Overloaded, refusal.Code);
        Assert.Contains($"command version 10: {last.Name} does not support", refusal.Message, StringComparison.Ordinal);
        Assert.Single(leader.Heard.Warnings, line => line.Contains("serves only keys", StringComparison.Ordinal));

        last.Replica.Context.Survey.Unsupported = null;

        world.RunUntil(() => leader.Ask(Publish).Code == Code.Ok);
        Assert.Equal(CommandVersions.Automatic, VersionOf(leader));
    }

    [Theory]
    [InlineData(CommandVersions.Automatic, Code.Refused)]
    [InlineData(CommandVersions.Newest, Code.Ok)]
    public void An_older_Logger_holds_up_the_switch_to_the_newest_version(byte reported, Code expected)
    {
        using var world = new MessageWorld(1, loggers: ["log"]);
        world.Cluster.Leader.Reports!.Set(
            new ObserverReport(new("log"), 1, default, 0, 0) { CommandVersion = reported });

        Assert.Equal(expected, world.Cluster.Ask(SwitchToNewest).Code);
    }

    [Fact]
    public void A_replica_that_is_down_holds_up_the_switch_to_the_newest_version()
    {
        using var world = new MessageWorld(3);
        Node down = world.Cluster.Leader;
        down.Stop();
        world.Cluster.Run(3_000);

        Response refusal = world.Cluster.Ask(SwitchToNewest);

        Assert.Equal(Code.Refused, refusal.Code);
        Assert.StartsWith($"{down.Name} does not answer", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_replica_that_has_just_been_upgraded_does_not_hold_up_the_switch()
    {
        using var world = new MessageWorld(3);
        MemberSurvey last = world.Cluster.Followers[0].Replica.Context.Survey;
        last.Unsupported = new UnsupportedCommands(CommandVersions.Newest, "too old", "Upgrade it");
        world.Cluster.Run(6_000);
        Assert.Equal(Code.Refused, AskUntilDecided(world, SwitchToNewest).Code);

        last.Unsupported = null;

        Assert.Equal(Code.Ok, AskUntilDecided(world, SwitchToNewest).Code);
    }

    [Fact]
    public void A_new_cluster_with_an_older_replica_reports_its_true_version_and_can_switch_to_10()
    {
        Guid id = ClusterIds.Draw(CommandVersions.Newest);
        using var world = new MessageWorld(3, prepare: node => node.ClusterId = id);
        Node leader = world.Cluster.Leader;
        world.Cluster.Followers[0].Replica.Context.Survey.Unsupported =
            new UnsupportedCommands(CommandVersions.Newest, "too old", "Upgrade it");
        world.Cluster.Run(6_000);
        Assert.Equal(CommandVersions.AlwaysEnabled, VersionOf(leader));

        var request = new Request { Write = ByteString.CopyFrom(CommandVersions.Enable(CommandVersions.Automatic)) };

        Assert.Equal(Code.Ok, AskUntilDecided(world, request).Code);
        Assert.Equal(Code.Ok, leader.Ask(Publish).Code);
    }

    private static Response AskUntilDecided(MessageWorld world, Request request)
    {
        Response response = null!;
        world.RunUntil(() => (response = world.Cluster.Leader.Ask(request)).Code != Code.Overloaded);
        return response;
    }

    private static uint VersionOf(Node node) => node.Status().EnabledCommandVersion;
}
