using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging.Abstractions;
using Member = Chorus.Common.Protocol.Member;

namespace Chorus.Tests.Hosting;

/// <summary>Each port of a replica is taken for each of the others.</summary>
public sealed class WrongPortTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly RunningReplica _replica;
    private readonly ZmqContext _context = new();

    public WrongPortTests() => _replica = new RunningReplica("a", Path.Combine(_folder.Path, "a"));

    public void Dispose()
    {
        _replica.Dispose();
        _context.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_client_is_told_where_clients_connect()
    {
        foreach (HostEndpoint wrong in (HostEndpoint[])[_replica.Peer, _replica.Join, _replica.Transfer])
        {
            ClientResult status = await ShortTimeout.RunAsync(
                2, timeout => AskStatusAsync(wrong, timeout), ended => ended.Code != Code.NotLeader);
            Assert.Equal(Code.BadRequest, status.Code);
            Assert.Contains($"{wrong} is for ", status.Message, StringComparison.Ordinal);
            Assert.Contains($"{_replica.Client}, the -port of a", status.Cure, StringComparison.Ordinal);
            ClientResult read = await ShortTimeout.RunAsync(
                2, timeout => GetAsync(wrong, timeout),
                ended => ended.Message.Contains(" is for ", StringComparison.Ordinal));
            Assert.Equal(Code.NotLeader, read.Code);
            Assert.Contains($"{_replica.Client}, the -port of a", read.Cure, StringComparison.Ordinal);
        }
        ClientResult nobody = await ShortTimeout.RunAsync(
            2, timeout => GetAsync(_replica.Feed, timeout), ended => !ended.IsUnreachable);
        Assert.Contains("does not serve clients", nobody.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_node_that_joins_is_told_where_nodes_join()
    {
        var request = new JoinRequest { ProtocolVersion = 1, Member = new Member { Id = "b", Incarnation = 1 } };
        foreach (HostEndpoint wrong in (HostEndpoint[])[_replica.Client, _replica.Peer, _replica.Transfer])
        {
            ChorusException error = Join(wrong, request);
            Assert.Contains($"{wrong} is for ", error.Message, StringComparison.Ordinal);
            Assert.Contains($"{_replica.Join}, the -hjoin of a", error.Cure, StringComparison.Ordinal);
        }
        Assert.Contains("-hjoin", Join(_replica.Feed, request).Cure, StringComparison.Ordinal);
    }

    [Fact]
    public void Who_fetches_the_log_is_told_where_it_is_served()
    {
        using var pump = new Pump(_context, new SystemClock(), CancellationToken.None);
        foreach (HostEndpoint wrong in (HostEndpoint[])[_replica.Client, _replica.Peer, _replica.Join])
        {
            ChorusException error = Assert.Throws<ChorusException>(
                () => SourceChoice.Of(pump.Survey([wrong.ToString()])));
            Assert.Equal(ExitCodes.Unreachable, error.ExitCode);
            Assert.Contains($"Name {_replica.Transfer}, the -hrecov of a", error.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void A_join_without_a_time_limit_outlasts_a_server_that_does_not_answer()
    {
        using var silent = new RouterSocket(_context);
        Endpoint at = silent.Bind(new Endpoint(Endpoint.Loopback, 0), "-hjoin");
        using var stop = new CancellationTokenSource();
        var client = new JoinClient(_context, NullLogger.Instance) { Waits = _ => stop.Cancel() };

        Assert.Null(client.Join(at, new JoinRequest { ProtocolVersion = 1 }, stop.Token, TimeSpan.MaxValue));
    }

    private ChorusException Join(HostEndpoint at, JoinRequest request) => Assert.Throws<ChorusException>(
        () => new JoinClient(_context, NullLogger.Instance).Join(
            new Endpoint(at.Host, at.Port), request, CancellationToken.None, TimeSpan.FromSeconds(10)));

    private static async Task<ClientResult> AskStatusAsync(HostEndpoint server, TimeSpan timeout)
    {
        await using ChorusClient client = Connect(server, timeout);
        return await client.AskStatusAsync(server.ToString());
    }

    private static async Task<ClientResult> GetAsync(HostEndpoint server, TimeSpan timeout)
    {
        await using ChorusClient client = Connect(server, timeout);
        return await new KvClient(client).GetAsync("k"u8.ToArray());
    }

    private static ChorusClient Connect(HostEndpoint server, TimeSpan timeout) => new(new ChorusClientOptions
    {
        Servers = [server.ToString()],
        Timeout = timeout,
    });
}
