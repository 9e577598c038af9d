using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using static Chorus.Common.Hosting.FlagChecks;

namespace Chorus.Client.Cluster;

/// <summary>
/// Lets the Logger of one cluster, the owner, record another, the guest, and ends that. Each step may be repeated.
/// </summary>
/// <param name="owner">The cluster whose service the Logger is, with exclusive access.</param>
/// <param name="guest">The other cluster, with exclusive access.</param>
internal sealed class LoggerSharing(Launcher owner, Launcher guest)
{
    private string OwnerPath => owner.Context.Folder.Path;

    private ServiceFiles Files => new(owner.Context, owner.Plan);

    private string GuestPath => guest.Context.Folder.Path;

    /// <summary>Opens both folders in the order of their paths, so that two commands cannot block each other.</summary>
    public static async Task<GuestRecording> RunAsync(
        LaunchContext context, ClusterFolder ownerFolder, Func<LoggerSharing, Task<GuestRecording>> run)
    {
        await using var owner = new Launcher(context with { Folder = ownerFolder }, Launcher.PlanOf(ownerFolder));
        await using var guest = new Launcher(context, Launcher.PlanOf(context.Folder));
        _ = ServicesOf(owner);
        _ = ServicesOf(guest);
        const string Order = "Give -of the folder of the Logger, and -dir that of its guest";
        Require(ownerFolder.Path != context.Folder.Path, "-of and -dir name the same cluster", Order);
        ClusterHost? common =
            owner.Plan.InService().Machines.Intersect(guest.Plan.InService().Machines).FirstOrDefault();
        Require(
            common is null, $"the plans of -of and -dir both have {common?.Host}, which can serve only one cluster",
            $"{Order}. If they are two clusters, replace that machine in the one that has lost it");
        Launcher[] both = [owner, guest];
        foreach (Launcher launcher in both.OrderBy(one => one.Context.Folder.Path, StringComparer.Ordinal))
            await launcher.LockAsync().ConfigureAwait(false);
        return await run(new LoggerSharing(owner, guest)).ConfigureAwait(false);
    }

    /// <summary>Does one folder's half of a removal, for when the other folder or its cluster is gone.</summary>
    public static async Task RemoveHalfAsync(Launcher launcher, GuestRecording recording)
    {
        bool isOwner = launcher.Plan.Guests.Contains(recording);
        string rest = isOwner
            ? "its cluster keeps it as a member"
            : "its Logger keeps serving what it has recorded to the present callers";
        launcher.Target.Confirm($"removes {recording.Name}. Without -of, {rest}");
        await launcher.Target.RequireOwnAsync(launcher.Plan, needed: []).ConfigureAwait(false);
        await (isOwner ? EvictAsync(launcher, recording) : LeaveAsync(launcher, recording.Name)).ConfigureAwait(false);
        launcher.Context.Warn(
            $"{rest}. To end that, run remove {recording.Name} -dir {ShellWord.Of(recording.OtherFolder)} too");
    }

    /// <summary>Returns when the Logger records the guest.</summary>
    /// <param name="logger">The owner's Logger.</param>
    /// <param name="name">Its name in the guest; null for the one that it has, or else the usual one.</param>
    public async Task<GuestRecording> AttachAsync(ServerProcess logger, string? name)
    {
        await owner.LookAsync().ConfigureAwait(false);
        IReadOnlyList<Observation> seen = await guest.LookAsync().ConfigureAwait(false);
        Require(
            owner.Plan.InService().Loggers.Contains(logger), $"the cluster of {OwnerPath} has no Logger {logger.Name}",
            $"Add it with launch {logger.Name} -dir {ShellWord.Of(OwnerPath)}");
        Observation.RequireLeader(seen, 0, $"the cluster of {GuestPath} has no leader that could add the Logger");
        Status leader = Observation.LeaderOf(seen, 0)!;
        GuestRecording recording = Describe(logger, name, seen.First(one => one.Leader?.Id == leader.Id).Process);
        GuestRecording? former =
            guest.Plan.Attachments.FirstOrDefault(one => one.Name == recording.Name && HasLeft(one));
        if (former is null)
            CheckName(recording, leader);
        ClusterPlan ofGuest = guest.Plan with
        {
            Attachments =
                [.. Except(guest.Plan.Attachments, recording.Name), recording with { OtherFolder = OwnerPath }],
        };
        ClusterPlan ofOwner = owner.Plan with { Guests = [.. Except(owner.Plan.Guests, recording.Name), recording] };
        var rollout = new Rollout(RolloutKind.Reconfigure, owner.Plan, ofOwner, [logger]);
        await CheckAsync(rollout, ofGuest, recording).ConfigureAwait(false);
        if (former is not null)
            await LeaveFormerAsync(former).ConfigureAwait(false);

        // A former guest of that name may have left its recording, which no start may open with this guest's keys.
        var clusterId = new Guid(leader.ClusterId.Span);
        if (owner.Plan.Guests.All(one => one.Name != recording.Name))
            await Files.ClaimRecordingAsync(recording, clusterId).ConfigureAwait(false);
        guest.Store(ofGuest);
        new ClusterKeys(guest.Context.Folder.Keys).Ensure(recording.Name, KeyRole.Observer);
        await CopierOf(ofGuest, recording).UpdateAsync([recording.Host]).ConfigureAwait(false);
        owner.Store(ofOwner);
        await owner.Target.InstallAsync(rollout).ConfigureAwait(false);
        await RestartAsync(rollout, recording, clusterId).ConfigureAwait(false);
        await WaitAsync(recording).ConfigureAwait(false);
        return recording;
    }

    /// <summary>Ends a recording, and revokes its key. Its data stays.</summary>
    public async Task<GuestRecording> RemoveAsync(string name)
    {
        GuestRecording? hosted = owner.Plan.Guests.FirstOrDefault(one => one.Name == name);
        GuestRecording? attached = guest.Plan.Attachments.FirstOrDefault(one => one.Name == name);
        GuestRecording recording = attached ?? hosted ?? throw ChorusException.Usage(
            $"no Logger of {OwnerPath} is attached to {GuestPath} as '{name}'", "The 'list' command shows the names");
        if (attached is not null && hosted is null && HasLeft(attached))
        {
            guest.Target.Confirm($"removes {name}");
            await LeaveFormerAsync(attached).ConfigureAwait(false);
            return attached;
        }
        Require(
            owner.Plan.HostOf(recording.Logger) == recording.Host, $"{name} is not in a Logger of {OwnerPath}",
            $"Name {recording.OtherFolder} with -of, or leave -of out if that Logger is gone");
        guest.Target.Confirm($"removes {name}, and restarts {recording.Logger.Name} of {OwnerPath}");
        await owner.Target.RequireOwnAsync(owner.Plan, needed: []).ConfigureAwait(false);
        await ServicesOf(guest).InspectKeysAsync(guest.Plan with { Attachments = [recording] }).ConfigureAwait(false);
        // This step goes first, because the cluster may refuse it.
        await RemoveMemberAsync(guest, name).ConfigureAwait(false);
        await EvictAsync(owner, recording).ConfigureAwait(false);
        await LeaveAsync(guest, name).ConfigureAwait(false);
        return recording;
    }

    private static SystemdTarget ServicesOf(Launcher launcher) =>
        launcher.Target as SystemdTarget ?? throw ChorusException.Usage(
            $"{launcher.Context.Folder.Path} is not a cluster of systemd services, and only those can share a Logger",
            "Start such a Logger by hand (docs/logger.md)");

    private static GuestRecording[] Except(IEnumerable<GuestRecording> all, string name) =>
        [.. all.Where(one => one.Name != name)];

    private static Task RemoveMemberAsync(Launcher guest, string name) =>
        guest.ClientOf(0).RemoveMembersAsync(id => id == name, guest.Context.AcceptsDataLoss);

    private static async Task EvictAsync(Launcher owner, GuestRecording recording)
    {
        ClusterPlan plan = owner.Plan with { Guests = Except(owner.Plan.Guests, recording.Name) };
        try
        {
            await ServicesOf(owner).RequireMachineAsync(plan, recording.Logger).ConfigureAwait(false);
            await ServicesOf(owner).ReconfigureAsync(plan, recording.Logger).ConfigureAwait(false);
            // The keys go only when no start of the Logger can need them any more.
            owner.Store(plan);
            await new ServiceFiles(owner.Context, plan).RemoveAsync(recording).ConfigureAwait(false);
        }
        catch (ChorusException error) when (error.Code == "machine_unreachable")
        {
            owner.Store(plan);
            owner.Context.Warn($"{error.Message}. If that machine returns, it serves the old recording "
                + $"until the owner's next upgrade. Then delete {ServiceFiles.GuestFolder}/{recording.Name} there");
        }
        catch (ChorusException error) when (ServiceFiles.IsGone(error))
        {
            owner.Store(plan);
            owner.Context.Warn($"{error.Message}, so its services were left alone");
        }
        await owner.Target.PublishAsync(plan).ConfigureAwait(false);
    }

    private static async Task LeaveAsync(Launcher guest, string name)
    {
        await RemoveMemberAsync(guest, name).ConfigureAwait(false);
        ClusterPlan plan = guest.Plan with { Attachments = Except(guest.Plan.Attachments, name) };
        new ClusterKeys(guest.Context.Folder.Keys).Discard(name);
        await guest.Target.PublishAsync(plan).ConfigureAwait(false);
        guest.Store(plan);
    }

    // The owner was restored on other machines, so its plan knows nothing of this recording.
    private bool HasLeft(GuestRecording attached) => attached.OtherFolder == OwnerPath
        && owner.Plan.HostOf(attached.Logger) != attached.Host
        && owner.Plan.Guests.All(one => one.Name != attached.Name);

    private async Task LeaveFormerAsync(GuestRecording former)
    {
        await LeaveAsync(guest, former.Name).ConfigureAwait(false);
        guest.Context.Warn($"the former recording stays in {SystemdTarget.DirectoryOf(former)} on {former.Host.Host}, "
            + "and may hold the only copy of trimmed messages. Its key is revoked; stop that Logger if it runs");
    }

    private CredentialCopier CopierOf(ClusterPlan ofGuest, GuestRecording recording) =>
        new(guest.Context, ServicesOf(guest), ofGuest) { NewMachines = [recording.Host] };

    // After a restore, only the other cluster's plan still has the recording. It keeps its name and its ports.
    private GuestRecording Describe(ServerProcess logger, string? name, ServerProcess contact)
    {
        ClusterPlan plan = owner.Plan;
        ClusterHost host = plan.HostOf(logger)!;
        GuestRecording? attached =
            guest.Plan.Attachments.FirstOrDefault(one => one.Logger == logger && one.Host == host);
        string? known =
            attached?.Name ?? plan.GuestsOf(logger).FirstOrDefault(one => one.OtherFolder == GuestPath)?.Name;
        name ??= known ?? $"{Path.GetFileName(GuestPath)}-{logger.Name}";
        Require(attached is null || attached.Name == name, $"{logger.Name} is already attached as {known}");
        int port = plan.Guests.FirstOrDefault(one => one.Name == name)?.BasePort
            ?? plan.Port + plan.FreeLoggerOffset(Math.Max(0, (attached?.BasePort ?? 0) - plan.Port));
        int firstKafka = plan.Kafka > 0 ? plan.Kafka : guest.Plan.Kafka;
        return new GuestRecording(name, logger, host, port)
        {
            Kafka = guest.Plan.Kafka > 0 ? firstKafka + ClusterPlan.NodesMax + port - plan.Port : 0,
            Join = guest.Plan.EndpointOf(contact, ports => ports.Join),
            TlsCertificate = FlagList.ValueOf(guest.Plan.Flags, "tls-cert") ?? "",
            TlsKey = FlagList.ValueOf(guest.Plan.Flags, "tls-key") ?? "",
            OtherFolder = GuestPath,
        };
    }

    private void CheckName(GuestRecording recording, Status leader)
    {
        string name = recording.Name;
        Require(
            GuestRecording.IsName(name) && !ApplicationFolder.IsReserved(name),
            $"the Logger cannot be called '{name}' in this cluster",
            "Choose a name of letters, digits and hyphens with -name, as in -name disk-log0");
        var keys = new ClusterKeys(guest.Context.Folder.Keys);
        GuestRecording[] same = [.. owner.Plan.Guests.Concat(guest.Plan.Attachments).Where(one => one.Name == name)];
        bool isOfCaller = File.Exists(keys.TokenOf(name))
            || KeyringFolder.ReadIfValid(keys.TrustedOf(name)) is { Role: not KeyRole.Observer };
        bool isOfOtherMember = same.Length == 0
            ? leader.Members.Any(one => one.Member.Id == name)
            : same.Any(one => one.Logger != recording.Logger || one.Host != recording.Host);
        Require(!isOfCaller && !isOfOtherMember, $"the name {name} is in use", "Remove that, or choose another -name");
        Require(
            !File.Exists(keys.SecretOf(name)) || File.Exists(keys.TrustedOf(name)), $"the key {name} has been revoked",
            $"Delete {keys.SecretOf(name)} to get a new one");
    }

    private async Task CheckAsync(Rollout rollout, ClusterPlan ofGuest, GuestRecording recording)
    {
        owner.Target.Validate(rollout.Plan);
        guest.Target.Validate(ofGuest);
        Require(
            FlagList.ValueOf(ofGuest.Flags, "tls-client-ca") == FlagList.ValueOf(owner.Plan.Flags, "tls-client-ca"),
            "the two clusters differ in -tls-client-ca, of which a Logger has only one", "Give both the same");
        guest.Target.Confirm(
            $"restarts {recording.Logger.Name} of {OwnerPath}, which then records both. The operators of both must be "
                + $"root on {recording.Host.Host}, so each can read the other's keys and data there. The owner's "
                + "bucket, retention, origins and client CA apply to both recordings");
        await CopierOf(ofGuest, recording).CheckAsync([recording.Host]).ConfigureAwait(false);
        await owner.Target.CheckAsync(rollout).ConfigureAwait(false);
    }

    private async Task RestartAsync(Rollout rollout, GuestRecording recording, Guid clusterId)
    {
        owner.Context.Report($"restarting {recording.Logger.Name}, so that it also records as {recording.Name}");
        await ServicesOf(owner).StopAsync(owner.Plan, recording.Logger, StopKind.ForRestart).ConfigureAwait(false);
        try
        {
            // The cluster would refuse an empty recording under the name of a member.
            if (!await Files.ClaimRecordingAsync(recording, clusterId).ConfigureAwait(false))
                await RemoveMemberAsync(guest, recording.Name).ConfigureAwait(false);
        }
        finally
        {
            await owner.Target.StartAsync(rollout).ConfigureAwait(false);
        }
    }

    private async Task WaitAsync(GuestRecording recording)
    {
        var waiter = new Waiter(guest.Context, guest.Target.PollInterval);
        ClusterPlan service = owner.Plan.Where(server => server.Process == recording.Logger);
        string cure = $"Correct that and repeat the command, or undo it with remove {recording.Name} "
            + $"-of {ShellWord.Of(OwnerPath)}";
        string address = recording.EndpointOf(recording.Ports.Transfer);
        while (true)
        {
            Observation logger = (await owner.Target.FindAsync(service).ConfigureAwait(false))[0];
            if (logger.HasEnded)
                throw await owner.EndedAsync(logger, cure).ConfigureAwait(false);
            IReadOnlyList<Observation> seen =
                await guest.Target.ObserveAsync(guest.Plan.InService()).ConfigureAwait(false);
            bool isHeard = Observation.LeaderOf(seen, 0)?.Members
                .Any(one => one.Member.Id == recording.Name && one.RecentlyActive) == true;
            if (isHeard && ServicesOf(guest).Queries.AskLogger(address) is not null)
                return;
            string state = isHeard
                ? $"{recording.Name} does not respond at {address}"
                : $"{recording.Name} has not joined at {recording.Join}. The journal of {recording.Host.Host} says why";
            await waiter.PauseOrFailAsync(state, "not_ready", cure).ConfigureAwait(false);
        }
    }
}
