using System.Net;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Raft;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;

namespace Chorus.Tests.Hosting;

/// <summary>Runs on a machine at 10.0.0.1, whose name "debian" leads to 127.0.1.1.</summary>
public sealed class NodeAddressesTests
{
    private static readonly NodeAddresses Machine = new(
        host => [IPAddress.Parse(host switch { "debian" => "127.0.1.1", "far" => "10.0.0.2", _ => host })],
        address => address.ToString() == "10.0.0.1" || IPAddress.IsLoopback(address));

    [Theory]
    [InlineData("10.0.0.1:12000", null, null, "10.0.0.1:12000 10.0.0.1:11000 10.0.0.1:13000 True")]
    [InlineData("10.0.0.1:7001", null, null, "10.0.0.1:7001 10.0.0.1:6001 10.0.0.1:8001 True")]
    [InlineData("10.0.0.1:7001", "10.0.0.1:7001", null, "10.0.0.1:7001 10.0.0.1:11000  True")]
    [InlineData("10.0.0.1:12000", null, ":9000", "10.0.0.1:12000 127.0.0.1:9000 10.0.0.1:13000 False")]
    [InlineData(":12001", null, null, "127.0.0.1:12001 127.0.0.1:11001  False")]
    [InlineData(":12001", ":12001", null, "127.0.0.1:12001 127.0.0.1:11000  False")]
    public void Flags_that_are_left_out_follow_the_own_peer(string own, string? raft, string? port, string expected)
    {
        ReplicaHostOptions derived = Machine.Derive(Options(own), At(raft), At(port));
        derived.Validate();
        Assert.Equal(
            expected,
            $"{derived.PeerEndpoint} {derived.ClientEndpoint} {derived.JoinListenEndpoint} "
                + derived.ServesLoopbackToo);
    }

    [Fact]
    public void A_name_that_leads_to_loopback_here_is_served_on_every_interface_but_only_with_keys()
    {
        ChorusException refused = Assert.Throws<ChorusException>(
            () => Machine.Derive(Options("debian:12000"), null, null));
        Assert.Contains("-advertise debian", refused.Cure, StringComparison.Ordinal);

        using var folder = new TemporaryDirectory();
        var keys = new KeyFolder(folder.Path);
        keys.Make("a", KeyRole.Member);
        ReplicaHostOptions derived = Machine.Derive(Options("debian:12000") with { Keys = keys.Open("a") }, null, null);
        derived.Validate();
        Assert.True(derived.PeerEndpoint.IsWildcard && derived.ClientEndpoint.IsWildcard);
        Assert.Equal("debian:11000", derived.AdvertisedClientEndpoint.ToString());
    }

    [Fact]
    public void A_node_on_loopback_joins_a_cluster_on_this_machine_only()
    {
        var options = new ReplicaHostOptions { Id = "a", DataDirectory = "a", JoinEndpoint = At("10.0.0.1:13000") };
        Machine.CheckEntry(options);
        ChorusException refused = Assert.Throws<ChorusException>(
            () => Machine.CheckEntry(options with { JoinEndpoint = At("far:13000") }));
        Assert.Contains("-raft", refused.Cure, StringComparison.Ordinal);
    }

    private static HostEndpoint? At(string? text) => text is null ? null : HostEndpoint.Parse(text, "test");

    private static ReplicaHostOptions Options(string own) => new()
    {
        Id = "a",
        DataDirectory = "a",
        Insecure = true,
        JoinEndpoint = At("far:13000"),
        Peers = [new(new NodeId("a"), At(own)!.Value), new(new NodeId("b"), At("far:12000")!.Value)],
    };
}
