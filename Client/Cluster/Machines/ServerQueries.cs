using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;

namespace Chorus.Client.Cluster;

/// <summary>Asks the servers of a plan over the network, with the keys of its folder.</summary>
internal sealed class ServerQueries(LaunchContext context) : IAsyncDisposable
{
    private static readonly TimeSpan ClientTimeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(3);

    private readonly Dictionary<int, ChorusClient> _clients = [];

    /// <inheritdoc cref="ClusterTarget.AddressOf"/>
    public static string AddressOf(ClusterPlan plan, ServerProcess process) =>
        plan.EndpointOf(process, ports => ports.Client ?? ports.Transfer);

    public string? KeyringOf(ClusterPlan plan)
    {
        if (plan.MakesKeys)
            return context.Folder.Keys;
        return plan.Keyring.Length > 0 ? plan.Keyring : null;
    }

    /// <summary>Fails now if the keyring lacks what later requests need.</summary>
    public void Open(ClusterPlan plan) => _ = ClientOf(plan, 0);

    /// <summary>Adds to what the machines have said whether the servers respond, and are ready.</summary>
    public async Task<IReadOnlyList<Observation>> CompleteAsync(ClusterPlan plan, IReadOnlyList<Observation> found)
    {
        Observation[] asked = await Task.WhenAll(found.Select(one => AskAsync(plan, one))).ConfigureAwait(false);
        Observation[] seen =
            await Task.WhenAll(asked.Select(one => AskOtherLeaderAsync(plan, one, asked))).ConfigureAwait(false);
        bool IsReady(Observation one)
        {
            if (one.State != ProcessState.Running || Observation.LeaderOf(seen, one.Process.Group) is not { } leader)
                return false;
            return one.Process.IsLogger
                ? leader.Members.Any(member => member.Member.Id == one.Process.Name && member.RecentlyActive)
                : one.Status is { Leader.Length: > 0 };
        }
        return [.. seen.Select(one => one with { IsReady = IsReady(one) })];
    }

    /// <summary>The status of any replica of a group; null if it does not respond.</summary>
    public async Task<Status?> AskReplicaAsync(ClusterPlan plan, int group, string address) =>
        await ClusterProbe.AskStatusAsync(ClientOf(plan, group), address, context.Stop).ConfigureAwait(false);

    /// <summary>Asks a Logger at its transfer address, with the tool's own keys; null if it does not respond.</summary>
    public LogDescription? AskLogger(string address)
    {
        using var sockets = new ZmqContext(Keyring.Open(context.Folder.Keys, Keyring.ClientName));
        using var pump = new Pump(sockets, new SystemClock(), context.Stop);
        return pump.Survey([address], (long)StatusTimeout.TotalMicroseconds)[0].Description;
    }

    public Task<ProgramResult> RunClientAsync(ClusterPlan plan, IReadOnlyList<string> arguments) =>
        new ExternalProgram([new ServerPrograms("", context.SearchPath).PathOf("Client")])
        {
            // The variables may have been exported for another cluster.
            Variables = new Dictionary<string, string?>
            {
                [Keyring.FolderVariable] = KeyringOf(plan) ?? (plan.UsesSsh ? null : Keyring.ChosenFolder),
                [Keyring.NameVariable] = plan.UsesSsh || plan.IsSecure ? null : context.Variable(Keyring.NameVariable),
            },
        }.RunAsync(arguments, default, ClientTimeout, context.Stop);

    public async ValueTask DisposeAsync()
    {
        foreach (ChorusClient client in _clients.Values)
            await client.DisposeAsync().ConfigureAwait(false);
    }

    private ChorusClient ClientOf(ClusterPlan plan, int group)
    {
        if (_clients.TryGetValue(group, out ChorusClient? client))
            return client;
        // A client without keys of its own would take those that the user has exported for another cluster.
        if (plan.UsesSsh && !plan.MakesKeys && Keyring.IsChosen)
        {
            Keyring.Choose(null, null);
            Environment.SetEnvironmentVariable(Keyring.FolderVariable, null);
        }
        return _clients[group] = new ChorusClient(new ChorusClientOptions
        {
            Servers = [AddressOf(plan, plan.NodesOf(group).First())],
            Timeout = StatusTimeout,
            WaitsForSlowLinks = true,
            UseSession = false,
            Keys = KeyringOf(plan) is { } keys && (plan.MakesKeys || !Keyring.IsChosen)
                ? Keyring.Open(keys, Keyring.ClientName)
                : null,
        });
    }

    // A node may respond although ssh does not reach its machine.
    private async Task<Observation> AskAsync(ClusterPlan plan, Observation seen)
    {
        if (seen.Process.IsLogger || seen.State == ProcessState.Stopped)
            return seen;
        try
        {
            Status? status = await AskReplicaAsync(plan, seen.Process.Group, AddressOf(plan, seen.Process))
                .ConfigureAwait(false);
            return status?.Id != seen.Process.Name ? seen : seen with
            {
                Status = status,
                Responds = true,
                ShowsLeader = Leads(status),
            };
        }
        catch (ChorusException error)
        {
            return seen with { Reason = error.Message };
        }
    }

    // Only the leader knows which members are active, and it need not be a node of the plan.
    private async Task<Observation> AskOtherLeaderAsync(ClusterPlan plan, Observation seen, Observation[] all)
    {
        Member? leader = seen.Status?.Members.FirstOrDefault(one => one.Member.Id == seen.Status.Leader)?.Member;
        if (leader is null || all.Any(one => one.Process.Name == leader.Id))
            return seen;
        try
        {
            Status? status =
                await AskReplicaAsync(plan, seen.Process.Group, leader.ClientAddress).ConfigureAwait(false);
            if (status is null)
                return seen with { Reason = $"its leader {leader.Id} does not respond at {leader.ClientAddress}" };
            bool isItsLeader = Leads(status) && status.ClusterId == seen.Status!.ClusterId;
            return isItsLeader ? seen with { OtherLeader = status, ShowsLeader = true } : seen;
        }
        catch (ChorusException error)
        {
            return seen with { Reason = $"its leader {leader.Id} cannot be asked: {error.Message}" };
        }
    }

    private static bool Leads(Status status) => status.Role.Equals("leader", StringComparison.OrdinalIgnoreCase);
}
