using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>
/// Fills the volume of the first node in a pod of its own, before the StatefulSet claims it. An init container would
/// stay in the template, and restore again if that volume were lost later.
/// </summary>
internal sealed class KubernetesRestore(LaunchContext context, ClusterPlan plan)
{
    private const string PodName = "chorus-restore";
    private const string DataFlag = "-data=";

    private static readonly string Set = KubernetesManifests.SetOf(0);
    private static readonly string Node = $"{Set}-0";
    private static readonly string[] ServerFields = ["startupProbe", "livenessProbe", "readinessProbe", "lifecycle"];

    private readonly Kubectl _kubectl = new(context, plan);

    /// <summary>See <see cref="ClusterTarget.RestoreAsync"/>.</summary>
    public async Task<ProgramResult> RunAsync(string overlay, IReadOnlyList<string> arguments, TimeSpan pollInterval)
    {
        await RefuseOldVolumesAsync().ConfigureAwait(false);
        Dictionary<string, JsonNode> sets = await RenderAsync(overlay).ConfigureAwait(false);
        JsonNode[] claims = [.. sets[Set]["spec"]!["volumeClaimTemplates"]!.AsArray().Select(one => ClaimOf(one!))];
        string[] volumes = [.. claims.Select(claim => $"pvc/{claim["metadata"]!["name"]}")];
        foreach (JsonNode item in claims.Append(PodOf(sets, arguments)))
            await _kubectl.RunAsync(["create", "--filename=-"], item.ToJsonString()).ConfigureAwait(false);
        ProgramResult result = await WaitAsync(pollInterval).ConfigureAwait(false);
        // This call has created the volumes, and a failed restore leaves nothing of value in them.
        await _kubectl.RunAsync(["delete", "--ignore-not-found=true", $"pod/{PodName}", .. result.IsOk ? [] : volumes])
            .ConfigureAwait(false);
        return result;
    }

    private static JsonNode ClaimOf(JsonNode template)
    {
        JsonNode claim = template.DeepClone();
        claim["apiVersion"] = "v1";
        claim["kind"] = "PersistentVolumeClaim";
        JsonNode metadata = claim["metadata"]!;
        metadata["name"] = $"{metadata["name"]}-{Node}";
        metadata["labels"] ??= new JsonObject();
        metadata["labels"]!["app.kubernetes.io/name"] = "chorus";
        metadata["labels"]!["app.kubernetes.io/component"] = "replica";
        return claim;
    }

    private async Task RefuseOldVolumesAsync()
    {
        Dictionary<string, JsonNode> old =
            await _kubectl.ListAsync("pvc", KubernetesTarget.Everything).ConfigureAwait(false);
        if (old.Count > 0)
        {
            throw ChorusException.Failed(
                "place_in_use",
                $"-from: namespace {plan.Namespace} has volumes of an earlier cluster: {string.Join(", ", old.Keys)}",
                $"Use another -namespace, or delete them, and the pod {PodName} if an interrupted boot has left it");
        }
    }

    // The pod needs what the manifests have beside the StatefulSets, such as a service account.
    private async Task<Dictionary<string, JsonNode>> RenderAsync(string overlay)
    {
        string text =
            await _kubectl.RunAsync("create", "-k", overlay, "--dry-run=client", "--output=json").ConfigureAwait(false);
        Dictionary<string, JsonNode> sets = [];
        foreach (JsonNode item in ObjectsIn(text))
        {
            if ((string?)item["kind"] == "StatefulSet")
                sets[(string)item["metadata"]!["name"]!] = item;
            else
                await _kubectl.RunAsync(["apply", "--filename=-"], item.ToJsonString()).ConfigureAwait(false);
        }
        return sets;
    }

    private static List<JsonNode> ObjectsIn(string text)
    {
        List<JsonNode> objects = [];
        var reader = new Utf8JsonReader(Encoding.UTF8.GetBytes(text), new() { AllowMultipleValues = true });
        while (reader.Read())
            objects.Add(JsonNode.Parse(ref reader)!);
        return objects;
    }

    // A node's pod, with the Loggers' access to the bucket.
    private JsonObject PodOf(Dictionary<string, JsonNode> sets, IReadOnlyList<string> arguments)
    {
        JsonNode spec = sets[Set]["spec"]!["template"]!["spec"]!.DeepClone();
        JsonNode? logger = sets.GetValueOrDefault(KubernetesManifests.LoggerSet)?["spec"]!["template"]!["spec"];
        JsonObject container = spec["containers"]![0]!.DeepClone().AsObject();
        Array.ForEach(ServerFields, field => container.Remove(field));
        string host = $"{Node}.{Set}.{plan.Namespace}.svc";
        string[] command =
        [
            "Client", .. arguments, $"-id={Node}", $"-port={host}:11000", $"-raft={host}:12000",
            .. container["command"]!.AsArray().Select(word => (string)word!)
                .Where(word => word.StartsWith(DataFlag, StringComparison.Ordinal)),
        ];
        container["command"] = new JsonArray([.. command.Select(word => JsonValue.Create(word))]);
        container["env"] = logger?["containers"]![0]!["env"]?.DeepClone();
        container["envFrom"] = logger?["containers"]![0]!["envFrom"]?.DeepClone()
            ?? JsonNode.Parse("""[{"secretRef": {"name": "chorus-bucket", "optional": true}}]""");
        spec["containers"] = new JsonArray(container);
        // This pod has no key of its own, so it takes that of the node which it restores.
        if (spec["initContainers"]?[0] is { } keys)
            keys["env"] = new JsonArray(new JsonObject { ["name"] = "POD", ["value"] = Node });
        spec["serviceAccountName"] = (logger ?? spec)["serviceAccountName"]?.DeepClone();
        spec["restartPolicy"] = "Never";
        spec["volumes"] ??= new JsonArray();
        foreach (JsonNode? template in sets[Set]["spec"]!["volumeClaimTemplates"]!.AsArray())
        {
            string name = (string)template!["metadata"]!["name"]!;
            spec["volumes"]!.AsArray().Add((JsonNode)new JsonObject
            {
                ["name"] = name,
                ["persistentVolumeClaim"] = new JsonObject { ["claimName"] = $"{name}-{Node}" },
            });
        }
        var labels =
            new JsonObject { ["app.kubernetes.io/name"] = "chorus", ["app.kubernetes.io/component"] = "restore" };
        return new JsonObject
        {
            ["apiVersion"] = "v1",
            ["kind"] = "Pod",
            ["metadata"] = new JsonObject { ["name"] = PodName, ["labels"] = labels },
            ["spec"] = spec,
        };
    }

    // Only its start is limited by -wait.
    private async Task<ProgramResult> WaitAsync(TimeSpan pollInterval)
    {
        context.Report($"kubectl logs -f {PodName} shows its progress");
        var waiter = new Waiter(context, pollInterval);
        while (await _kubectl.GetAsync("pod", PodName).ConfigureAwait(false) is { } pod)
        {
            string? phase = (string?)pod["status"]?["phase"];
            if (phase is "Succeeded" or "Failed")
            {
                ProgramResult log = await _kubectl.TryAsync(["logs", PodName]).ConfigureAwait(false);
                JsonNode? end = pod["status"]?["containerStatuses"]?[0]?["state"]?["terminated"]?["reason"];
                return new ProgramResult(phase == "Failed" ? 1 : 0, $"{log.Output}\n{end}", "");
            }
            Observation seen = KubernetesTarget.ObservationOf(ServerProcess.Node(0), pod);
            string state = $"{PodName} has not started ({seen.Reason})";
            if (seen.State == ProcessState.Running)
                await Task.Delay(pollInterval, context.Stop).ConfigureAwait(false);
            else if (seen.State == ProcessState.Failing || !await waiter.PauseAsync(state).ConfigureAwait(false))
                return new ProgramResult(1, state, "");
        }
        return new ProgramResult(1, $"{PodName} was deleted", "");
    }
}
