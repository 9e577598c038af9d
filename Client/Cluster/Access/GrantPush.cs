using Chorus.Client.Commands;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Google.Protobuf;

namespace Chorus.Client.Cluster;

/// <summary>
/// Copies the grants of a launch folder to the machines, and waits until the servers report them as in force. The
/// caller has exclusive access.
/// </summary>
internal sealed class GrantPush(LaunchContext context, Launcher launcher)
{
    private const long LoggerTimeoutMicros = 3_000_000;

    private readonly CredentialCopier _copier = new(context, launcher.Plan);

    private ClusterPlan Plan => launcher.Plan;

    /// <summary>Checks and completes the folder. The caller may change grants after this.</summary>
    /// <param name="renews">Whether to replace all certificates of machines.</param>
    public Task PrepareAsync(bool renews = false)
    {
        FlagChecks.Require(
            Plan.Target != TargetKind.Kubernetes, "on Kubernetes, the grants are in the Secret chorus-trusted",
            "Change them with Client access, and replace that Secret");
        FlagChecks.Require(
            Plan.MakesKeys, $"the tool has made no keys for the cluster in {context.Folder.Path}",
            "Use Client access on its keyring if it has one, or start a cluster with up -secure in another -dir");
        FlagChecks.Require(
            !renews || Plan.MakesCertificates, "-renew: the tool does not make the certificates of this cluster",
            "Replace the files of -tls-cert and -tls-key on the machines");
        return _copier.PrepareAsync(renews);
    }

    /// <summary>Returns the names of the servers that have confirmed the grants.</summary>
    /// <exception cref="ChorusException">A server may have others. All that were reached have the new ones.</exception>
    public async Task<IReadOnlyList<string>> RunAsync()
    {
        ServerDetails expected = GrantAdvice.DigestsOf(context.Folder.Keys);
        IReadOnlyList<MachineFailure> failures = await _copier.CopyAsync().ConfigureAwait(false);
        List<ServerProcess> open =
            [.. Plan.Processes.Except(failures.SelectMany(failure => Plan.ProcessesOn(failure.Host)))];
        List<string> confirmed = [];
        List<string> problems;
        var waiter = new Waiter(context, launcher.Target.PollInterval);
        do
        {
            problems = [];
            IReadOnlyList<Observation> seen = await launcher.ObserveAsync().ConfigureAwait(false);
            foreach (Observation server in seen.Where(one => open.Contains(one.Process)))
            {
                if (Examine(server, expected, confirmed) is { } problem)
                    problems.Add(problem);
                else
                    open.Remove(server.Process);
            }
        }
        while (open.Count > 0 && await waiter.PauseAsync(string.Join("; ", problems)).ConfigureAwait(false));
        problems.AddRange(failures.Select(failure => failure.Error.Message));
        return problems.Count == 0 ? confirmed : throw ChorusException.Failed(
            "not_pushed", $"not all servers have the current grants: {string.Join("; ", problems)}",
            "The other servers have them. These may still admit a revoked caller, so fix that and repeat the command");
    }

    // Returns why the server must be asked again; null if it need not.
    private string? Examine(Observation server, ServerDetails expected, List<string> confirmed)
    {
        string name = server.Process.Name;
        if (server.State is not (ProcessState.Running or ProcessState.Unreachable))
        {
            context.Warn($"{name} does not run, and will read the grants when it starts");
            return null;
        }
        ByteString? details = server.Process.IsLogger ? AskLogger(server.Process) : server.Status?.Details;
        if (details is null)
            return $"{name} does not respond at {launcher.Target.AddressOf(Plan, server.Process)}";
        ServerDetails actual = FindingCodec.DecodeDetails(details);
        if (!actual.HasKeysDigest)
        {
            context.Warn($"{name} has the files, but does not report its grants, as servers do since 0.9.0");
            return null;
        }
        bool tokensDiffer = actual.HasTokensDigest && actual.TokensDigest != expected.TokensDigest;
        if (actual.KeysDigest != expected.KeysDigest || tokensDiffer)
            return $"{name} has other grants in force, which Client doctor names";
        confirmed.Add(name);
        return null;
    }

    private ByteString? AskLogger(ServerProcess logger)
    {
        using var sockets = new ZmqContext(Keyring.Open(context.Folder.Keys, Keyring.ClientName));
        using var pump = new Pump(sockets, new SystemClock(), context.Stop);
        string address = launcher.Target.AddressOf(Plan, logger);
        return pump.Survey([address], LoggerTimeoutMicros)[0].Description?.Following?.Details;
    }
}
