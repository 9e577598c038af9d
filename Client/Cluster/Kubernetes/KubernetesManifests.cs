using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The files of <c>deploy/kubernetes</c>, and the overlay that applies a plan to them.</summary>
internal sealed partial class KubernetesManifests
{
    /// <summary>The founders that the StatefulSet names. Further pods join them.</summary>
    public const int Founders = 3;

    public const string LoggerSet = "chorus-logger";

    private const string NodeSet = "chorus";
    private const string ResourcePrefix = "kubernetes/";
    private const string Kustomization = "kustomization.yaml";
    private const string Container = "/spec/template/spec/containers/0";
    private const int FirstPeerIndex = 2;

    private readonly ClusterPlan _plan;
    private readonly Dictionary<string, string> _files;

    public KubernetesManifests(ClusterPlan plan)
    {
        _plan = plan;
        _files = plan.Manifests.Length == 0 ? BuiltIn() : Read(plan.Manifests);
    }

    /// <summary>The namespace that the manifests name; empty if they name none.</summary>
    public string Namespace => NamespaceLine().Match(_files[Kustomization]).Groups[1].Value;

    /// <summary>Whether the pods mount the Secrets with the CURVE keys.</summary>
    public bool UsesKeys => Components(0).Contains("keys");

    /// <summary>The name of a group's StatefulSet, Service and disruption budget.</summary>
    public static string SetOf(int group) => group == 0 ? NodeSet : $"{NodeSet}-{GroupPlan.NameOf(group)}";

    /// <summary>Refuses what the manifests cannot do.</summary>
    public void Check()
    {
        foreach (string name in _plan.Components.Where(name => !_files.ContainsKey($"{name}/{Kustomization}")
            || name is "base" or "keys" or "insecure" or "loggers" or "diskstorage" or "kafka"))
        {
            throw ChorusException.Usage(
                $"-components: '{name}' cannot be added",
                "Use one-machine, logfolder, history or tls; -loggers, -kafka, -program and '-- -insecure' choose the "
                    + "others");
        }
        if (_plan.Kafka > 0 && !_files.ContainsKey($"kafka/{Kustomization}"))
        {
            throw ChorusException.Usage(
                "-manifests: there is no component kafka", "Update your copy of deploy/kubernetes from this version");
        }
        if (UsesKeys && !_files.GetValueOrDefault($"keys/{Kustomization}", "").Contains("initContainers"))
        {
            throw ChorusException.Usage(
                $"-manifests: keys/{Kustomization} has no init container, and so gives each pod all secret keys",
                "Update your copy of deploy/kubernetes from this version");
        }
    }

    /// <summary>Replaces a folder by what <c>kubectl apply -k</c> needs for one group.</summary>
    public void Write(string folder, int group)
    {
        if (Directory.Exists(folder))
            Directory.Delete(folder, recursive: true);
        foreach ((string name, string text) in _files)
        {
            string path = Path.Combine(folder, "manifests", name);
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, name != Kustomization ? text : ComponentList().Replace(text, "").TrimEnd()
                + "\ncomponents:\n" + string.Concat(Components(group).Select(component => $"  - {component}\n")));
        }
        // JSON is YAML, and keeps the user's flags from being read as anything but strings.
        File.WriteAllText(Path.Combine(folder, Kustomization), Overlay(group).ToString());
    }

    private static Dictionary<string, string> BuiltIn()
    {
        var assembly = typeof(KubernetesManifests).Assembly;
        return assembly.GetManifestResourceNames()
            .Where(name => name.StartsWith(ResourcePrefix, StringComparison.Ordinal))
            .ToDictionary(name => name[ResourcePrefix.Length..].Replace('\\', '/'), EmbeddedFile.Read);
    }

    private static Dictionary<string, string> Read(string folder) => File.Exists(Path.Combine(folder, Kustomization))
        ? Directory.GetFiles(folder, "*", SearchOption.AllDirectories).ToDictionary(
            file => Path.GetRelativePath(folder, file).Replace('\\', '/'),
            file => UserText.Read(file))
        : throw ChorusException.Usage(
            $"-manifests: there is no {Kustomization} in {folder}", "Name a copy of deploy/kubernetes");

    // keys and insecure patch every StatefulSet that precedes them, so they come last.
    private IEnumerable<string> Components(int group)
    {
        IEnumerable<string> listed = ListItem().Matches(ComponentList().Match(_files[Kustomization]).Value)
            .Select(item => item.Groups[1].Value);
        List<string> added = [.. _plan.Components];
        if (_plan.Loggers.Any())
            added.Add("loggers");
        if (_plan.Program == ClusterPlan.DiskStorage)
            added.Add("diskstorage");
        if (_plan.Kafka > 0)
            added.Add("kafka");
        if (!_plan.MakesKeys)
            added.Add("insecure");
        return added.Union(listed).Where(name => name != "keys" || _plan.MakesKeys)
            .Where(name => name != "loggers" || group == 0)
            .OrderBy(name => name != "loggers").ThenBy(name => name is "keys" or "insecure");
    }

    private JsonObject Overlay(int group)
    {
        JsonArray nodes = Changes(_plan.NodesOf(group).Count(), FlagList.ForNodes(_plan.Flags));
        for (int peer = Founders - 1; peer >= _plan.Groups[group].Founders; peer--)
        {
            string path = $"{Container}/command/{FirstPeerIndex + peer}";
            nodes.Add(Change("test", path, $"-peer=$(SET)-{peer}=$(SET)-{peer}.$(SET).$(POD_NAMESPACE).svc:12000"));
            nodes.Add((JsonNode)new JsonObject { ["op"] = "remove", ["path"] = path });
        }
        JsonArray patches = [Patch(NodeSet, nodes)];
        if (Components(group).Contains("loggers"))
            patches.Add(Patch(LoggerSet, LoggerChanges()));
        var overlay = new JsonObject
        {
            ["apiVersion"] = "kustomize.config.k8s.io/v1beta1",
            ["kind"] = "Kustomization",
            ["resources"] = new JsonArray("manifests"),
            ["namespace"] = _plan.Namespace,
            ["patches"] = patches,
        };
        if (group == 0)
            return overlay;
        // Selectors cannot be changed, so those of the first group must not match the pods of the others.
        nodes.Add(Change("test", $"{Container}/env/0/name", "SET"));
        nodes.Add(Change("replace", $"{Container}/env/0/value", SetOf(group)));
        patches[0] = Patch(NodeSet, nodes);
        overlay["nameSuffix"] = $"-{GroupPlan.NameOf(group)}";
        overlay["labels"] = new JsonArray(new JsonObject
        {
            ["pairs"] = new JsonObject { ["app.kubernetes.io/component"] = $"replica-{GroupPlan.NameOf(group)}" },
            ["includeSelectors"] = true,
        });
        return overlay;
    }

    private JsonArray LoggerChanges() =>
        Changes(_plan.Loggers.Count(), ServerFlags.SharedBy(_plan, ServerProcess.Logger(0)));

    private JsonArray Changes(int replicas, IReadOnlyList<string> flags)
    {
        JsonArray changes = [];
        if (replicas > 0)
            changes.Add(Change("add", "/spec/replicas", replicas));
        if (_plan.Image.Length > 0)
            changes.Add(Change("add", $"{Container}/image", _plan.Image));
        if (_plan.Image.Length > 0 && UsesKeys)
            changes.Add(Change("add", "/spec/template/spec/initContainers/0/image", _plan.Image));
        // Kubernetes expands $(NAME) in a command, and reads $$ as $.
        foreach (string flag in flags)
            changes.Add(Change("add", $"{Container}/command/-", flag.Replace("$", "$$", StringComparison.Ordinal)));
        // Kustomize refuses an empty patch.
        changes.Add(Change("test", "/kind", "StatefulSet"));
        return changes;
    }

    private static JsonNode Change(string operation, string path, JsonNode value) =>
        new JsonObject { ["op"] = operation, ["path"] = path, ["value"] = value };

    private static JsonNode Patch(string set, JsonArray changes) => new JsonObject
    {
        ["target"] = new JsonObject { ["kind"] = "StatefulSet", ["name"] = set },
        ["patch"] = changes.ToJsonString(),
    };

    [GeneratedRegex(@"^components:[ \t]*(#.*)?(\n([ \t#-].*)?$)*", RegexOptions.Multiline)]
    private static partial Regex ComponentList();

    [GeneratedRegex("""^[ \t]*-[ \t]+["']?([^\s"'#]+)""", RegexOptions.Multiline)]
    private static partial Regex ListItem();

    [GeneratedRegex("""^namespace:[ \t]*["']?([a-z0-9-]+)""", RegexOptions.Multiline)]
    private static partial Regex NamespaceLine();
}
