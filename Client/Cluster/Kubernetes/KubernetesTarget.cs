using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Servers as pods, controlled with kubectl: a StatefulSet for each group, and one for the Loggers.</summary>
internal sealed class KubernetesTarget(LaunchContext context) : ClusterTarget
{
    public const string Everything = "app.kubernetes.io/name=chorus";

    // A new pod may fail once or twice until its name resolves and its peers trust it.
    private const int RestartsMax = 3;

    private static readonly string[] LastingFailures =
        ["ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "CreateContainerConfigError"];

    public override TimeSpan PollInterval => TimeSpan.FromSeconds(1);

    public override bool IsSupervised => true;

    public override string NameOf(ServerProcess process) => $"{SetOf(process)}-{process.Number}";

    public override string AddressOf(ClusterPlan plan, ServerProcess process) =>
        $"{NameOf(process)}.{SetOf(process)}:{(process.IsLogger ? 14000 : ClusterPlan.PortDefault)}";

    public override string DataPlace(ClusterPlan plan) =>
        $"the volumes of namespace {plan.Namespace} in context {plan.Context}";

    public override async Task<ClusterPlan> ResolveAsync(ClusterPlan plan)
    {
        if (plan.Context.Length == 0)
        {
            plan = plan with { Kubeconfig = Kubectl.ConfigOf(context.Variable) };
            plan = plan with { Context = await Of(plan).RunAsync("config", "current-context").ConfigureAwait(false) };
            if (plan.HasFormed)
                context.Warn($"the plan names no Kubernetes context; from now on it uses {plan.Context}");
        }
        if (plan.Namespace.Length == 0)
        {
            string name = new KubernetesManifests(plan).Namespace;
            if (name.Length == 0)
            {
                name = await Of(plan).RunAsync("config", "view", "--minify=true", "--output=jsonpath={..namespace}")
                    .ConfigureAwait(false);
            }
            plan = plan with { Namespace = name.Length > 0 ? name : "default" };
        }
        if (!plan.HasFormed)
            return plan;
        // Voters and Loggers that were added with kubectl scale must survive the next apply.
        return WithPodsOf(await SetsAsync(plan).ConfigureAwait(false), plan);
    }

    /// <summary>The plan of whatever has been applied in a namespace.</summary>
    public async Task<ClusterPlan> DiscoverAsync(ClusterPlan place)
    {
        ClusterPlan plan = await ResolveAsync(place).ConfigureAwait(false);
        Dictionary<string, JsonNode> sets = await SettledSetsAsync(plan).ConfigureAwait(false);
        while (ReplicasOf(sets, KubernetesManifests.SetOf(plan.Groups.Count)) is > 0 and var count)
            plan = plan.WithNewGroup(count, []);
        return plan.Groups.Count > 0
            ? WithPodsOf(sets, plan) with { HasFormed = true, JoinedGroups = plan.Groups.Count - 1 }
            : throw ChorusException.Failed(
                "no_cluster", $"no cluster runs in namespace {plan.Namespace} of context {plan.Context}",
                "Name its place with -context and -namespace");
    }

    public override void Validate(ClusterPlan plan)
    {
        base.Validate(plan);
        FlagChecks.Require(
            plan.Kafka is 0 or ClusterPlan.KafkaPortDefault,
            $"-kafka must be {ClusterPlan.KafkaPortDefault} on Kubernetes, where every pod has its own address");
        // Your own manifests may list the component.
        if (!plan.Components.Contains("tls") && plan.Manifests.Length == 0)
        {
            string cure = plan.HasFormed ? "Give upgrade -manifests that list the component" : "Boot with -components";
            PlanRules.RequireTlsForKafka(plan, $"{cure} tls");
        }
        foreach (IGrouping<string, ServerProcess> set in plan.Processes.GroupBy(SetOf))
        {
            FlagChecks.Require(
                set.Last().Number == set.Count() - 1, $"that would leave a gap among the pods of {set.Key}",
                $"Remove the highest number first, which is {set.Last().Number}");
        }
    }

    public override async Task CheckAsync(Rollout rollout)
    {
        ClusterPlan plan = rollout.Plan;
        Validate(plan);
        new KubernetesManifests(plan).Check();
        await RequireClaimsAsync(rollout).ConfigureAwait(false);
        // Flags are tried in a running pod, which says nothing about another image or other manifests.
        if (rollout is not { Kind: RolloutKind.Upgrade, Before: { } before }
            || (before.Image, before.Manifests, before.Kafka) != (plan.Image, plan.Manifests, plan.Kafka))
            return;
        Dictionary<string, JsonNode> pods = await PodsAsync(plan).ConfigureAwait(false);
        foreach (ServerProcess server in rollout.Servers.Where(server => pods.ContainsKey(NameOf(server))))
            await TryFlagsAsync(rollout, server, pods[NameOf(server)]).ConfigureAwait(false);
    }

    public override async Task InstallAsync(Rollout rollout)
    {
        var manifests = new KubernetesManifests(rollout.Plan);
        foreach (int group in rollout.Plan.GroupNumbers)
            manifests.Write(FolderOf(group), group);
        if (manifests.UsesKeys)
            await CompleteKeysAsync(rollout.Plan).ConfigureAwait(false);
        if (!rollout.Restarts)
            return;
        // The StatefulSets of nodes have the strategy OnDelete, so applying replaces none of their pods.
        await StartAsync(rollout).ConfigureAwait(false);
        await SettledSetsAsync(rollout.Plan).ConfigureAwait(false);
    }

    public override Task<ProgramResult> RestoreAsync(ClusterPlan plan, BootRestore restore) =>
        new KubernetesRestore(context, plan).RunAsync(FolderOf(0), restore.Arguments(plan), PollInterval);

    public override async Task StartAsync(Rollout rollout)
    {
        ClusterPlan plan = rollout.Plan;
        // A new pod runs what its peers run, even if the manifests have changed since.
        Dictionary<string, JsonNode> scaled =
            rollout.Kind == RolloutKind.Launch ? await SetsAsync(plan).ConfigureAwait(false) : [];
        foreach (ServerProcess server in rollout.Servers.DistinctBy(server => server.Group))
        {
            context.Report(await (ReplicasOf(scaled, SetOf(server)) > 0
                ? ScaleAsync(plan, SetOf(server), plan.NextNumber(server))
                : Of(plan).RunAsync("apply", "-k", FolderOf(server.Group))).ConfigureAwait(false));
        }
    }

    // kubectl returns when the pod is gone. Its StatefulSet makes the next one.
    public override Task RestartAsync(ClusterPlan plan, ServerProcess process) =>
        Of(plan).RunAsync("delete", "pod", NameOf(process), "--ignore-not-found=true");

    public override async Task<bool> RetireAsync(ClusterPlan plan, ServerProcess server)
    {
        Dictionary<string, JsonNode> sets = await SetsAsync(plan).ConfigureAwait(false);
        if (ReplicasOf(sets, SetOf(server)) > server.Number)
            await ScaleAsync(plan, SetOf(server), server.Number).ConfigureAwait(false);
        await WaitUntilGoneAsync(plan, (name, _) => name == NameOf(server)).ConfigureAwait(false);
        return true;
    }

    public override async Task<ProgramResult> RunClientAsync(
        ClusterPlan plan, int group, IReadOnlyList<string> arguments)
    {
        Dictionary<string, JsonNode> pods = await PodsAsync(plan).ConfigureAwait(false);
        ServerProcess[] running =
        [
            .. plan.NodesOf(group).Where(node => pods.ContainsKey(NameOf(node)))
                .Select(node => ObservationOf(node, pods[NameOf(node)]))
                .Where(seen => seen.State == ProcessState.Running).OrderByDescending(seen => seen.IsReady)
                .Select(seen => seen.Process),
        ];
        return running is [var first, ..]
            ? await Of(plan).TryAsync(["exec", NameOf(first), "--", "Client", .. arguments]).ConfigureAwait(false)
            : new ProgramResult(-1, "", $"no pod of {KubernetesManifests.SetOf(group)} is running");
    }

    public override Task<IReadOnlyList<Observation>> ObserveAsync(ClusterPlan plan) => FindAsync(plan);

    public override async Task<IReadOnlyList<Observation>> FindAsync(ClusterPlan plan)
    {
        Dictionary<string, JsonNode> pods = await PodsAsync(plan).ConfigureAwait(false);
        Dictionary<string, JsonNode> sets = plan.Processes.All(process => pods.ContainsKey(NameOf(process)))
            ? []
            : await SetsAsync(plan).ConfigureAwait(false);
        return
        [
            .. plan.Processes.Select(process => pods.GetValueOrDefault(NameOf(process)) is { } pod
                ? ObservationOf(process, pod)
                : process.Number < ReplicasOf(sets, SetOf(process))
                    ? new Observation(process, ProcessState.Pending) { Reason = "the pod does not exist yet" }
                    : new Observation(process, ProcessState.Stopped)),
        ];
    }

    public override async Task<bool> KillAsync(ClusterPlan plan, ServerProcess process) => await Of(plan)
        .RunAsync("delete", "pod", NameOf(process), "--grace-period=0", "--force=true", "--ignore-not-found=true")
        .ConfigureAwait(false) is not "";

    public override async Task StopAllAsync(ClusterPlan plan)
    {
        Dictionary<string, JsonNode> sets = await SetsAsync(plan).ConfigureAwait(false);
        string[] own = [KubernetesManifests.LoggerSet, .. plan.GroupNumbers.Select(KubernetesManifests.SetOf)];
        foreach (string set in own.Where(sets.ContainsKey))
            await ScaleAsync(plan, set, 0).ConfigureAwait(false);
        await WaitUntilGoneAsync(plan, (_, set) => own.Contains(set)).ConfigureAwait(false);
    }

    public override Task SetDataAsideAsync(ClusterPlan plan, IEnumerable<ServerProcess> processes)
    {
        context.Warn($"{DataPlace(plan)} keep what the failed boot stored");
        return Task.CompletedTask;
    }

    public override async Task<string> LastOutputAsync(ClusterPlan plan, ServerProcess process)
    {
        ProgramResult result = await Of(plan).TryAsync(["logs", NameOf(process), "--tail=5"]).ConfigureAwait(false);
        return result.IsOk ? ProgramResult.LastLines(result.Output) : "";
    }

    public override string? PageOf(ClusterPlan plan, IReadOnlyList<Observation> seen) => null;

    public override async Task<string> TableAsync(ClusterPlan plan, IReadOnlyList<Observation> seen) =>
        await Of(plan).RunAsync("get", "pods", $"--selector={Everything}", "--output=wide").ConfigureAwait(false)
            is { Length: > 0 } table ? table : $"no pods in namespace {plan.Namespace} of {plan.Context}";

    public override ValueTask DisposeAsync() => default;

    private static string SetOf(ServerProcess process) =>
        process.IsLogger ? KubernetesManifests.LoggerSet : KubernetesManifests.SetOf(process.Group);

    private static int ReplicasOf(Dictionary<string, JsonNode> sets, string name) =>
        (int?)sets.GetValueOrDefault(name)?["spec"]?["replicas"] ?? 0;

    // The readiness probe of a replica passes only while it is in touch with a leader.
    public static Observation ObservationOf(ServerProcess process, JsonNode pod)
    {
        JsonNode?[] conditions = [.. pod["status"]?["conditions"]?.AsArray() ?? []];
        // While the init container has not succeeded, the server's only says that the pod is initializing.
        JsonNode? container = pod["status"]?["initContainerStatuses"]?.AsArray()
            .FirstOrDefault(one => one?["state"]?["waiting"] is not null)
            ?? pod["status"]?["containerStatuses"]?.AsArray().FirstOrDefault();
        string waiting = (string?)container?["state"]?["waiting"]?["reason"] ?? "";
        bool isReady = pod["metadata"]?["deletionTimestamp"] is null
            && conditions.Any(one => (string?)one?["type"] == "Ready" && (string?)one?["status"] == "True");
        bool isFailing = LastingFailures.Contains(waiting)
            || (waiting == "CrashLoopBackOff" && (int?)container?["restartCount"] >= RestartsMax);
        ProcessState state = isFailing ? ProcessState.Failing
            : (string?)pod["status"]?["phase"] == "Running" && waiting.Length == 0 ? ProcessState.Running
            : ProcessState.Pending;
        string? message = (string?)container?["state"]?["waiting"]?["message"]
            ?? conditions.Select(one => (string?)one?["message"]).LastOrDefault(text => text is not null)
            ?? (waiting.Length == 0 ? "it has not passed its readiness probe" : "");
        return new Observation(process, state)
        {
            Responds = isReady,
            IsReady = isReady,
            ShowsLeader = isReady && !process.IsLogger,
            Reason = isReady ? "" : ProgramResult.LastLines($"{waiting} {message}"),
        };
    }

    // A pod joins at each start, so every pod that a StatefulSet keeps running counts as in service.
    private static ClusterPlan WithPodsOf(Dictionary<string, JsonNode> sets, ClusterPlan plan)
    {
        ServerProcess[] firsts =
            [ServerProcess.Logger(0), .. plan.GroupNumbers.Select(group => ServerProcess.Node(0, group))];
        foreach (ServerProcess first in firsts)
            plan = plan.WithFirst(ReplicasOf(sets, SetOf(first)), first);
        foreach (ServerProcess pod in plan.Where(server => server.Standing == ServerStanding.Outside).Processes)
        {
            bool isKept = pod.Number < ReplicasOf(sets, SetOf(pod));
            plan = isKept ? plan.WithStanding(pod, ServerStanding.Expected) : plan.Without(pod);
        }
        return plan;
    }

    private async Task CompleteKeysAsync(ClusterPlan plan)
    {
        var keys = new KubernetesKeys(context, Of(plan));
        IReadOnlyList<string> added = await keys.CompleteAsync(ClusterKeys.Of(plan, NameOf)).ConfigureAwait(false);
        if (added.Count == 0)
            return;
        IReadOnlyList<Observation> seen = await FindAsync(plan).ConfigureAwait(false);
        await keys.WaitUntilTrustedAsync(
            seen.Where(one => one.ShowsLeader).Select(one => NameOf(one.Process)), added, PollInterval)
            .ConfigureAwait(false);
    }

    // The words that Kubernetes expands name other pods, and are left out. That may spoil the check, so it counts
    // only if the present flags pass it.
    private async Task TryFlagsAsync(Rollout rollout, ServerProcess server, JsonNode pod)
    {
        List<string> present = ServerFlags.SharedBy(rollout.Before!, server);
        List<string> wanted = ServerFlags.SharedBy(rollout.Plan, server);
        JsonArray words = pod["spec"]?["containers"]?[0]?["command"]?.AsArray() ?? [];
        string[] command =
            [.. words.SkipLast(present.Count).Select(word => $"{word}").Where(word => !word.Contains('$'))];
        if (command.Length == 0 || present.SequenceEqual(wanted)
            || !words.TakeLast(present.Count).Select(word => $"{word}").SequenceEqual(present))
            return;
        Task<ProgramResult> RunAsync(List<string> flags) => Of(rollout.Plan).TryAsync(
            ["exec", NameOf(server), "--", command[0], "-check-flags", .. command[1..], .. flags]);
        ProgramResult result = await RunAsync(wanted).ConfigureAwait(false);
        if (result.ExitCode == ExitCodes.Usage && (await RunAsync(present).ConfigureAwait(false)).IsOk)
            throw Rollout.Refusal(server, NameOf(server), result.Error);
    }

    private Kubectl Of(ClusterPlan plan) => new(context, plan);

    private string FolderOf(int group) =>
        context.Folder.PathOf(group == 0 ? "kubernetes" : $"kubernetes-{GroupPlan.NameOf(group)}");

    // A StatefulSet would make new claims for its pods, which would then found an empty cluster.
    private async Task RequireClaimsAsync(Rollout rollout)
    {
        if (rollout.Before is not { HasFormed: true } before || FlagList.IsOn(before.Flags, "inmem"))
            return;
        Dictionary<string, JsonNode> sets = await SetsAsync(before).ConfigureAwait(false);
        foreach (IGrouping<string, ServerProcess> nodes in before.InService().Nodes.GroupBy(SetOf))
        {
            // The operator's own manifests may keep the data in another way.
            bool hasClaims = sets.TryGetValue(nodes.Key, out JsonNode? set)
                ? set["spec"]?["volumeClaimTemplates"] is JsonArray { Count: > 0 }
                : before.Manifests.Length == 0;
            if (!hasClaims)
                continue;
            Dictionary<string, JsonNode> claims = await Of(before).ListAsync("pvc", Everything).ConfigureAwait(false);
            if (claims.Keys.Any(claim => nodes.Any(node => claim.EndsWith(NameOf(node), StringComparison.Ordinal))))
                continue;
            throw ChorusException.Failed(
                "data_missing",
                $"{nodes.Key} would found a new, empty cluster: none of its claims is among {DataPlace(before)}",
                $"Nothing was started. Bring the claims back. Or move {context.Folder.PathOf("plan")} away, and then "
                    + "restore a backup with boot -from, or begin an empty cluster with boot");
        }
    }

    private Task<Dictionary<string, JsonNode>> PodsAsync(ClusterPlan plan) => Of(plan).ListAsync("pods", Everything);

    private Task<Dictionary<string, JsonNode>> SetsAsync(ClusterPlan plan) =>
        Of(plan).ListAsync("statefulsets", Everything);

    private Task<string> ScaleAsync(ClusterPlan plan, string set, int replicas) =>
        Of(plan).RunAsync("scale", $"statefulset/{set}", $"--replicas={replicas}");

    // Until the controller has seen a change, it would make a deleted pod from the old template again.
    private async Task<Dictionary<string, JsonNode>> SettledSetsAsync(ClusterPlan plan)
    {
        var waiter = new Waiter(context, PollInterval);
        while (true)
        {
            Dictionary<string, JsonNode> sets = await SetsAsync(plan).ConfigureAwait(false);
            if (sets.Values.All(set =>
                (long?)set["status"]?["observedGeneration"] == (long?)set["metadata"]?["generation"]))
                return sets;
            const string State = "the controller of Kubernetes has not seen the changed StatefulSets";
            await waiter.PauseOrFailAsync(State, "not_ready", "No node was stopped").ConfigureAwait(false);
        }
    }

    // The condition gets the name of a pod and that of its StatefulSet.
    private async Task WaitUntilGoneAsync(ClusterPlan plan, Func<string, string, bool> isMeant)
    {
        var waiter = new Waiter(context, PollInterval);
        while ((await PodsAsync(plan).ConfigureAwait(false)).Keys
            .Where(pod => isMeant(pod, pod[..Math.Max(0, pod.LastIndexOf('-'))])).ToArray() is { Length: > 0 } left)
        {
            string state = $"{string.Join(", ", left)} may still run";
            await waiter.PauseOrFailAsync(state, "not_stopped", "See kubectl describe pod, or wait longer with -wait")
                .ConfigureAwait(false);
        }
    }
}
