using Chorus.Client.Commands;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Client.Cluster;

/// <summary>
/// Copies the grants of a launch folder to the machines, and waits until the servers report them as in force. The
/// caller has exclusive access.
/// </summary>
internal sealed class GrantPush
{
    // A member that reads this very keyring needs a moment to notice the change.
    private static readonly TimeSpan OutsiderPatience = TimeSpan.FromSeconds(2);

    private readonly Launcher _launcher;
    private readonly MachineTarget _target;
    private readonly CredentialCopier _copier;

    private GrantPush(Launcher launcher, MachineTarget target)
    {
        _launcher = launcher;
        _target = target;
        _copier = new CredentialCopier(launcher.Context, target, launcher.Plan);
    }

    /// <summary>The members that have reported the grants.</summary>
    public SortedSet<string> Confirmed { get; } = new(StringComparer.Ordinal);

    /// <summary>The members that the tool has left out, because their machines lack their folders.</summary>
    public SortedSet<string> Unconfirmed { get; } = new(StringComparer.Ordinal);

    private LaunchContext Context => _launcher.Context;

    private ClusterPlan Plan => _launcher.Plan;

    /// <summary>Checks and completes the folder. The caller may change grants after this.</summary>
    /// <param name="launcher">The cluster.</param>
    /// <param name="renews">Whether to replace all certificates of machines.</param>
    public static async Task<GrantPush> PrepareAsync(Launcher launcher, bool renews = false)
    {
        MachineTarget target = launcher.Target as MachineTarget ?? throw ChorusException.Usage(
            "on Kubernetes, the grants are in the Secret chorus-trusted",
            "Change them with Client access, and replace that Secret");
        FlagChecks.Require(
            launcher.Plan.MakesKeys, $"the tool has made no keys for the cluster in {launcher.Context.Folder.Path}",
            "Use Client access on its keyring if it has one, or start a cluster with up -secure in another -dir");
        FlagChecks.Require(
            !renews || launcher.Plan.MakesCertificates,
            "-renew: the tool does not make the certificates of this cluster",
            "Replace the files of -tls-cert and -tls-key on the machines");
        // Servers of 0.12.0 would admit such a key as an administrator, and so never confirm these grants.
        TrustedKeys.RequireRoles(launcher.Context.Folder.Keys);
        // The servers refuse a new key of the operator until this push has reached them.
        KeyWarnings.Disable();
        await launcher.TryLookAsync(adoptsOther: false).ConfigureAwait(false);
        var push = new GrantPush(launcher, target);
        await push._copier.CheckAsync(needed: []).ConfigureAwait(false);
        push._copier.Complete(renews);
        return push;
    }

    /// <summary>Copies and waits.</summary>
    /// <exception cref="ChorusException">A server may have others. All that were reached have the new ones.</exception>
    public async Task RunAsync()
    {
        IReadOnlyList<MachineFailure> failures = await _copier.CopyAsync().ConfigureAwait(false);
        ClusterHost[] needed = [.. Plan.InService().Machines, .. Plan.Attachments.Select(one => one.Host)];
        // No server can run on a machine that lacks its folder.
        MachineFailure[] missed = [.. failures.Where(one => needed.Contains(one.Host) && !one.LacksFolder)];
        MachineFailure.WarnOfOldKeys(failures.Except(missed), Context);
        bool WasReached(ClusterHost? host) => failures.All(failure => failure.Host.Host != host?.Host);
        ClusterPlan reached = Plan.InService().Where(server => WasReached(server.Host));
        Recipient[] managed =
        [
            .. reached.Servers.Select(RecipientOf),
            .. Plan.Attachments.Where(one => WasReached(one.Host)).Select(RecipientOf),
        ];
        List<string> problems = [.. (await ConfirmAsync(managed, Context).ConfigureAwait(false)).Values];
        problems.AddRange(missed.Select(one => one.Error.Message));
        Unconfirmed.UnionWith(Plan.InService().Processes.Except(reached.Processes).Select(one => one.Name));
        Unconfirmed.UnionWith(Plan.Attachments.Where(one => !WasReached(one.Host)).Select(one => one.Name));
        problems.AddRange(await ConfirmOutsidersAsync(reached).ConfigureAwait(false));
        if (problems.Count > 0)
        {
            throw ChorusException.Failed(
                "not_pushed", $"not all servers have the current grants: {string.Join("; ", problems)}",
                "The other servers have them. These may refuse a new caller or admit a revoked one, so fix that and "
                    + "repeat the command");
        }
    }

    private static Recipient RecipientOf(GuestRecording attachment) =>
        new(attachment.Name, attachment.EndpointOf(attachment.Ports.Transfer), IsLogger: true, Group: 0)
        {
            Server = new PlannedServer(attachment.Logger, attachment.Host, PortOffset: 0),
        };

    private static Recipient RecipientOf(Member member, int group) => member.Kind == Member.Types.Kind.Observer
        ? new(member.Id, MemberAddresses.TransferOf(member), IsLogger: true, group)
        : new(member.Id, member.ClientAddress, IsLogger: false, group);

    private Recipient RecipientOf(PlannedServer server)
    {
        ServerProcess process = server.Process;
        return new(process.Name, _target.AddressOf(Plan, process), process.IsLogger, process.Group) { Server = server };
    }

    private async Task<IEnumerable<string>> ConfirmOutsidersAsync(ClusterPlan reached)
    {
        bool IsManaged(string id) =>
            Plan.Processes.Any(one => one.IsMember(one.Name, id)) || Plan.Attachments.Any(one => one.Name == id);
        IReadOnlyList<Observation> seen = await _target.ObserveAsync(reached).ConfigureAwait(false);
        IEnumerable<Recipient> outsiders =
            from node in seen
            let status = Observation.LeaderOf(seen, node.Process.Group) ?? node.Status
            from member in status?.Members ?? []
            where !IsManaged(member.Member.Id)
            select RecipientOf(member.Member, node.Process.Group);
        Dictionary<Recipient, string> problems =
            await ConfirmAsync(outsiders.Distinct(), Context with { Wait = OutsiderPatience }).ConfigureAwait(false);
        string trusted = new ClusterKeys(Context.Folder.Keys).TrustedFolder;
        return problems.Values.Select(problem =>
            $"{problem}, and the tool does not manage it: copy {trusted} into its keyring, or remove that member");
    }

    // Returns the problems that remain when the time is up.
    private async Task<Dictionary<Recipient, string>> ConfirmAsync(IEnumerable<Recipient> open, LaunchContext waiting)
    {
        ServerDetails expected = GrantAdvice.DigestsOf(Context.Folder.Keys);
        var waiter = new Waiter(waiting, _target.PollInterval);
        while (true)
        {
            Dictionary<Recipient, string> problems = [];
            foreach (Recipient recipient in open)
            {
                if (await ExamineAsync(recipient, expected).ConfigureAwait(false) is { } problem)
                    problems[recipient] = problem;
            }
            open = problems.Keys;
            string state = string.Join("; ", problems.Values);
            if (problems.Count == 0 || !await waiter.PauseAsync(state).ConfigureAwait(false))
                return problems;
        }
    }

    // Returns why the server must be asked again; null if it need not.
    private async Task<string?> ExamineAsync(Recipient recipient, ServerDetails expected)
    {
        string name = recipient.Name;
        if (recipient.Server is { } server && await IsDownAsync(server).ConfigureAwait(false))
        {
            Context.Warn($"{name} does not run, and will read the grants when it starts");
            return null;
        }
        if (await AskAsync(recipient).ConfigureAwait(false) is not { } details)
            return $"{name} does not respond at {recipient.Address}, or refuses this folder's key";
        ServerDetails actual = FindingCodec.DecodeDetails(details);
        if (!actual.HasKeysDigest)
            return $"{name} does not report its grants";
        if (!GrantKind.Agree(actual, expected))
            return $"{name} has other grants in force, which Client doctor names";
        Confirmed.Add(name);
        return null;
    }

    private async Task<bool> IsDownAsync(PlannedServer server) =>
        await _target.FindAsync(Plan with { Servers = [server] }).ConfigureAwait(false) is [{ IsDown: true }];

    private async Task<ByteString?> AskAsync(Recipient recipient)
    {
        try
        {
            if (recipient.IsLogger)
                return _target.Queries.AskLogger(recipient.Address)?.Following?.Details;
            Status? status =
                await _target.Queries.AskReplicaAsync(Plan, recipient.Group, recipient.Address).ConfigureAwait(false);
            return status?.Id == recipient.Name ? status.Details : null;
        }
        catch (ChorusException)
        {
            // It may not trust a new key of the tool yet.
            return null;
        }
    }

    /// <summary>A member that should have the grants.</summary>
    private sealed record Recipient(string Name, string Address, bool IsLogger, int Group)
    {
        /// <summary>Its process; null if the tool does not manage it.</summary>
        public PlannedServer? Server { get; init; }
    }
}
