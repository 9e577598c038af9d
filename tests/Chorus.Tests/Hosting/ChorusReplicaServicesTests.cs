using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Tests.Log;
using Chorus.Tests.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.Tests.Hosting;

/// <summary>Replicas that run inside hosts, with a state machine of one's own.</summary>
public sealed class ChorusReplicaServicesTests : IDisposable
{
    private static readonly string[] Names = ["n0", "n1", "n2"];

    private readonly TemporaryDirectory _folder = new();
    private readonly int[] _ports = FreePorts.Take(2 * Names.Length);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Three_hosts_are_a_cluster_and_one_that_starts_again_has_the_state()
    {
        List<IHost> hosts = [.. Names.Select(name => HostOf(name, Names))];
        await Task.WhenAll(hosts.Select(host => host.StartAsync()));
        Assert.Equal(1, (await TallyOf(hosts[0]).SendAsync(new Add("x", 1))).Value);
        Assert.Equal(3, (await TallyOf(hosts[1]).SendAsync(new Add("x", 2))).Value);
        await hosts[0].StopAsync();
        hosts[0].Dispose();
        Assert.Equal(4, (await TallyOf(hosts[2]).SendAsync(new Add("x", 1))).Value);
        hosts[0] = HostOf(Names[0], Names);
        await hosts[0].StartAsync();
        Assert.Equal(4, (await TallyOf(hosts[0]).QueryAsync("x")).Value);
        await Task.WhenAll(hosts.Select(host => host.StopAsync()));
        hosts.ForEach(host => host.Dispose());
    }

    [Fact]
    public async Task A_node_that_cannot_start_stops_the_program_with_the_cause()
    {
        using IHost first = HostOf(Names[0], Names[0]);
        await first.StartAsync();
        using IHost second = HostOf(Names[0], Names[0]);
        ChorusException error = await Assert.ThrowsAsync<ChorusException>(() => second.StartAsync());
        Assert.Contains(error.Cure, error.ToString());
        await first.StopAsync();
    }

    [Fact]
    public async Task A_node_whose_cluster_has_not_begun_does_not_hold_up_its_program()
    {
        using IHost alone = HostOf(Names[0], Names);
        await alone.StartAsync();
        await alone.StopAsync();
    }

    [Theory]
    [InlineData("", "n0=:12000", "the replica has no name", "Id")]
    [InlineData("n7", "n0=:12000,n1=:12001", "Members does not include this node, 'n7'", "n0, n1")]
    [InlineData("n0", ":12000", "Members: ':12000' is not a valid member", "name=host:port")]
    [InlineData("n0", "n0=12000", "Members: '12000' is not an endpoint", "")]
    public void A_setting_that_makes_no_sense_is_refused_by_name(string id, string members, string cause, string cure)
    {
        ChorusException error = Assert.Throws<ChorusException>(
            () => new ServiceCollection().AddChorusReplica(o => o with { Id = id, Members = [members] }));
        Assert.Contains(cause, error.Message);
        Assert.Contains(cure, error.Cure);
    }

    [Fact]
    public void Ports_and_folder_follow_from_the_members_and_the_name()
    {
        ReplicaHostOptions options = new ChorusReplicaOptions
        {
            Id = "b",
            Members = ["a=h1:12000, b=h2:12500"],
            Insecure = true,
        }.ToHostOptions();
        Assert.Equal(
            ("h2:12500", "h2:11500", Path.Combine("data", "b")),
            (options.PeerEndpoint.ToString(), options.ClientEndpoint.ToString(), options.DataDirectory));
    }

    private static StateClient<Add, string, long> TallyOf(IHost host) =>
        host.Services.GetRequiredService<StateClient<Add, string, long>>();

    private IHost HostOf(string name, params string[] members)
    {
        HostApplicationBuilder builder = Host.CreateApplicationBuilder(
            new HostApplicationBuilderSettings { DisableDefaults = true });
        builder.Logging.ClearProviders();
        string address = $":{_ports[Names.Length + Array.IndexOf(Names, name)]}";
        // Instead of the clients that the replica brings, which wait for five seconds.
        builder.Services.AddChorusClient(
            new ChorusClientOptions { Servers = [address], Timeout = TimeSpan.FromSeconds(30) });
        builder.Services.AddChorusReplica(o => o with
        {
            Id = name,
            Members = [.. members.Select((other, i) => $"{other}=:{_ports[i]}")],
            ClientAddress = address,
            DataDirectory = Path.Combine(_folder.Path, name),
        }).AddStateMachine<Tally>();
        return builder.Build();
    }
}
