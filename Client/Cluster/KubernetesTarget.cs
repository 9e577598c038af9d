using System.Diagnostics;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Servers as the pods of two StatefulSets, controlled with kubectl.</summary>
internal sealed class KubernetesTarget(LaunchContext context) : IClusterTarget
{
    private const string ConfigVariable = "KUBECONFIG";
    private const string Secret = "chorus-keys";
    private const string Everything = "app.kubernetes.io/name=chorus";
    private const string Servers = $"{Everything},app.kubernetes.io/component in (replica,logger)";

    // A new pod may fail once or twice until its name resolves and its peers trust it.
    private const int RestartsMax = 3;

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private static readonly string[] LastingFailures =
        ["ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "CreateContainerConfigError"];

    public TimeSpan PollInterval => TimeSpan.FromSeconds(1);

    public string NameOf(ServerProcess process) => $"{SetOf(process)}-{process.Number}";

    public string AddressOf(ClusterPlan plan, ServerProcess process) =>
        $"{NameOf(process)}.{SetOf(process)}:{(process.IsLogger ? 14000 : ClusterPlan.PortDefault)}";

    public string DataPlace(ClusterPlan plan) => $"the volumes of namespace {plan.Namespace} in context {plan.Context}";

    public async Task<ClusterPlan> ResolveAsync(ClusterPlan plan)
    {
        if (plan.Context.Length == 0)
        {
            plan = plan with { Kubeconfig = KubeconfigOf(context.Variable) };
            string current = await RunAsync(plan, "config", "current-context").ConfigureAwait(false);
            plan = plan with { Context = current.Trim() };
            if (plan.HasFormed)
                context.Warn($"the plan names no Kubernetes context; from now on it uses {plan.Context}");
        }
        if (plan.Namespace.Length == 0)
        {
            string name = new KubernetesManifests(plan).Namespace;
            if (name.Length == 0)
            {
                name = await RunAsync(plan, "config", "view", "--minify=true", "--output=jsonpath={..namespace}")
                    .ConfigureAwait(false);
            }
            plan = plan with { Namespace = name.Trim() is { Length: > 0 } known ? known : "default" };
        }
        if (!plan.HasFormed)
            return plan;
        // Voters that were added with kubectl scale must survive the next apply.
        JsonNode? set = await GetAsync(plan, "statefulset", KubernetesManifests.NodeSet).ConfigureAwait(false);
        return plan with { Count = Math.Max(plan.Count, (int?)set?["spec"]?["replicas"] ?? 0) };
    }

    /// <summary>The value of KUBECONFIG, with paths that hold in every working directory.</summary>
    public static string KubeconfigOf(Func<string, string?> variable) => string.Join(
        Path.PathSeparator,
        (variable(ConfigVariable) ?? "").Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries)
            .Select(Path.GetFullPath));

    public async Task PrepareAsync(ClusterPlan plan, ServerProcess? only)
    {
        var manifests = new KubernetesManifests(plan);
        manifests.Check(plan.Processes.Select(NameOf));
        manifests.Write(context.Folder.PathOf("kubernetes"));
        if (manifests.UsesKeys)
            await CompleteSecretAsync(plan).ConfigureAwait(false);
    }

    public async Task StartAsync(ClusterPlan plan, ServerProcess? only)
    {
        string output = await RunAsync(
            plan,
            only is null
                ? ["apply", "-k", context.Folder.PathOf("kubernetes")]
                : ["scale", $"statefulset/{KubernetesManifests.NodeSet}", $"--replicas={plan.Count}"])
            .ConfigureAwait(false);
        context.Report(output.TrimEnd());
    }

    public Task<IReadOnlyList<Observation>> ObserveAsync(ClusterPlan plan) => FindAsync(plan);

    public async Task<IReadOnlyList<Observation>> FindAsync(ClusterPlan plan)
    {
        Dictionary<string, JsonNode> pods = await PodsAsync(plan).ConfigureAwait(false);
        JsonNode? set = await GetAsync(plan, "statefulset", KubernetesManifests.NodeSet).ConfigureAwait(false);
        bool isWanted = (int?)set?["spec"]?["replicas"] > 0;
        return
        [
            .. plan.Processes.Select(process => pods.GetValueOrDefault(NameOf(process)) is { } pod
                ? ObservationOf(process, pod)
                : isWanted
                    ? new Observation(process, ProcessState.Pending) { Reason = "the pod does not exist yet" }
                    : new Observation(process, ProcessState.Stopped)),
        ];
    }

    public async Task<bool> KillAsync(ClusterPlan plan, ServerProcess process) => !string.IsNullOrWhiteSpace(
        await RunAsync(
            plan, "delete", "pod", NameOf(process), "--grace-period=0", "--force=true", "--ignore-not-found=true")
            .ConfigureAwait(false));

    public async Task StopAllAsync(ClusterPlan plan, TimeSpan wait)
    {
        foreach (string set in (string[])[KubernetesManifests.LoggerSet, KubernetesManifests.NodeSet])
        {
            if (await GetAsync(plan, "statefulset", set).ConfigureAwait(false) is not null)
                await RunAsync(plan, "scale", $"statefulset/{set}", "--replicas=0").ConfigureAwait(false);
        }
        long start = Stopwatch.GetTimestamp();
        while (await PodsAsync(plan).ConfigureAwait(false) is { Count: > 0 } pods)
        {
            if (Stopwatch.GetElapsedTime(start) >= wait)
            {
                throw ChorusException.Failed(
                    "not_stopped", $"{string.Join(", ", pods.Keys)} may still run after {wait.TotalSeconds:0} s",
                    "See kubectl describe pod, or wait longer with -wait");
            }
            await Task.Delay(PollInterval, context.Stop).ConfigureAwait(false);
        }
    }

    public Task SetDataAsideAsync(ClusterPlan plan)
    {
        context.Warn($"{DataPlace(plan)} keep what the failed boot stored");
        return Task.CompletedTask;
    }

    public async Task<string> LastOutputAsync(ClusterPlan plan, ServerProcess process)
    {
        ProgramResult result = await TryAsync(plan, ["logs", NameOf(process), "--tail=5"], "").ConfigureAwait(false);
        return result.IsOk ? ProgramResult.LastLines(result.Output) : "";
    }

    public async Task<string> TableAsync(ClusterPlan plan, IReadOnlyList<Observation> seen) =>
        (await RunAsync(plan, "get", "pods", $"--selector={Everything}", "--output=wide").ConfigureAwait(false))
            .TrimEnd() is { Length: > 0 } table ? table : $"no pods in namespace {plan.Namespace} of {plan.Context}";

    public ValueTask DisposeAsync() => default;

    private static string SetOf(ServerProcess process) =>
        process.IsLogger ? KubernetesManifests.LoggerSet : KubernetesManifests.NodeSet;

    // The readiness probe of a replica passes only while it is in touch with a leader.
    private static Observation ObservationOf(ServerProcess process, JsonNode pod)
    {
        JsonNode?[] conditions = [.. pod["status"]?["conditions"]?.AsArray() ?? []];
        JsonNode? container = pod["status"]?["containerStatuses"]?.AsArray().FirstOrDefault();
        string waiting = (string?)container?["state"]?["waiting"]?["reason"] ?? "";
        bool isReady = pod["metadata"]?["deletionTimestamp"] is null
            && conditions.Any(one => (string?)one?["type"] == "Ready" && (string?)one?["status"] == "True");
        bool isFailing = LastingFailures.Contains(waiting)
            || (waiting == "CrashLoopBackOff" && (int?)container?["restartCount"] >= RestartsMax);
        ProcessState state = isFailing ? ProcessState.Failing
            : (string?)pod["status"]?["phase"] == "Running" && waiting.Length == 0 ? ProcessState.Running
            : ProcessState.Pending;
        string? message = (string?)container?["state"]?["waiting"]?["message"]
            ?? conditions.Select(one => (string?)one?["message"]).LastOrDefault(text => text is not null);
        return new Observation(process, state)
        {
            Responds = isReady,
            IsReady = isReady,
            ShowsLeader = isReady && !process.IsLogger,
            Reason = isReady ? "" : ProgramResult.LastLines($"{waiting} {message}"),
        };
    }

    // The Secret is what the pods use, so its CURVE keys are never replaced: missing ones are added.
    private async Task CompleteSecretAsync(ClusterPlan plan)
    {
        JsonNode? found = await GetAsync(plan, "secret", Secret).ConfigureAwait(false);
        JsonNode secret = found ?? new JsonObject
        {
            ["apiVersion"] = "v1",
            ["kind"] = "Secret",
            ["metadata"] = new JsonObject { ["name"] = Secret },
        };
        JsonObject data = (secret["data"] ??= new JsonObject()).AsObject();
        int count = data.Count;
        var keys = new ClusterKeys(context.Folder.Keys);
        foreach ((string name, KeyRole? role) in ClusterKeys.Of(plan, NameOf))
        {
            (string open, string closed) = (name + KeyFile.PublicEnd, name + KeyFile.SecretEnd);
            if (data.ContainsKey(open) || data.ContainsKey(closed))
            {
                string? needed = name switch { Keyring.ServerName => open, Keyring.ClientName => closed, _ => null };
                if (needed is not null && (string?)data[needed] is { } content)
                    keys.Import(needed, Convert.FromBase64String(content));
                continue;
            }
            // Only both halves from the same file are sure to match. A pod finds NAME.key under trusted/.
            keys.Ensure(name, role);
            KeyFile.Read(keys.SecretOf(name)).WritePublic(keys.PublicOf(name), role);
            data[open] = Convert.ToBase64String(File.ReadAllBytes(keys.PublicOf(name)));
            data[closed] = Convert.ToBase64String(File.ReadAllBytes(keys.SecretOf(name)));
        }
        if (data.Count == count)
            return;
        string[] command = [found is null ? "create" : "replace", "--filename=-"];
        context.Report(OutputOf(
            await TryAsync(plan, command, secret.ToJsonString()).ConfigureAwait(false), command[0]).TrimEnd());
    }

    private async Task<Dictionary<string, JsonNode>> PodsAsync(ClusterPlan plan) =>
        ((await GetAsync(plan, "pods", $"--selector={Servers}").ConfigureAwait(false))?["items"]?.AsArray() ?? [])
            .ToDictionary(pod => (string)pod!["metadata"]!["name"]!, pod => pod!);

    private async Task<JsonNode?> GetAsync(ClusterPlan plan, string kind, string which)
    {
        string text = await RunAsync(plan, "get", kind, which, "--ignore-not-found=true", "--output=json")
            .ConfigureAwait(false);
        try
        {
            return string.IsNullOrWhiteSpace(text) ? null : JsonNode.Parse(text);
        }
        catch (JsonException error)
        {
            throw ChorusException.Failed("kubectl", $"kubectl get {kind} did not print JSON: {error.Message}");
        }
    }

    private async Task<string> RunAsync(ClusterPlan plan, params string[] arguments) =>
        OutputOf(await TryAsync(plan, arguments, "").ConfigureAwait(false), arguments[0]);

    private static string OutputOf(ProgramResult result, string verb) => result.IsOk
        ? result.Output
        : throw ChorusException.Failed("kubectl", $"kubectl {verb} failed: {result.Reason}");

    private Task<ProgramResult> TryAsync(ClusterPlan plan, string[] arguments, string input)
    {
        string kubectl = ExternalProgram.Find("kubectl", context.SearchPath) ?? throw ChorusException.Failed(
            "no_program", "kubectl is not on the PATH", "Install it: https://kubernetes.io/docs/tasks/tools");
        var program = new ExternalProgram([kubectl, .. arguments])
        {
            Variables = new Dictionary<string, string?>
            {
                [ConfigVariable] = plan.Kubeconfig.Length > 0 ? plan.Kubeconfig : null,
            },
        };
        string[] scope = [$"--context={plan.Context}", $"--namespace={plan.Namespace}"];
        return program.RunAsync(
            scope.Where(flag => !flag.EndsWith('=')), Encoding.UTF8.GetBytes(input), Timeout, context.Stop);
    }
}
