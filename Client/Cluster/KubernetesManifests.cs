using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The files of <c>deploy/kubernetes</c>, and the overlay that applies a plan to them.</summary>
internal sealed partial class KubernetesManifests
{
    /// <summary>The founders that the StatefulSet names. Further pods join them.</summary>
    public const int Founders = 3;

    public const string NodeSet = "chorus";
    public const string LoggerSet = "chorus-logger";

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

    /// <summary>Whether the pods mount the Secret with the CURVE keys.</summary>
    public bool UsesKeys => Components().Contains("keys");

    /// <summary>Refuses what the manifests cannot do.</summary>
    /// <param name="pods">The names of all pods.</param>
    public void Check(IEnumerable<string> pods)
    {
        foreach (string name in _plan.Components.Where(name => !_files.ContainsKey($"{name}/{Kustomization}")
            || name is "base" or "keys" or "insecure" or "loggers" or "diskstorage"))
        {
            throw ChorusException.Usage(
                $"-components: '{name}' cannot be added",
                "Use one-machine or logfolder; -loggers, -program and '-- -insecure' choose the others");
        }
        string trusted = _files.GetValueOrDefault($"keys/{Kustomization}", "");
        foreach (string pod in pods.Where(pod => UsesKeys && !trusted.Contains($"trusted/{pod}.key")))
        {
            throw ChorusException.Usage(
                $"the manifests do not trust a CURVE key for {pod}",
                $"Start fewer pods, or add it to keys/{Kustomization} in a copy that -manifests names");
        }
    }

    /// <summary>Replaces a folder by what <c>kubectl apply -k</c> needs.</summary>
    public void Write(string folder)
    {
        if (Directory.Exists(folder))
            Directory.Delete(folder, recursive: true);
        foreach ((string name, string text) in _files)
        {
            string path = Path.Combine(folder, "manifests", name);
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, name != Kustomization ? text : ComponentList().Replace(text, "").TrimEnd()
                + "\ncomponents:\n" + string.Concat(Components().Select(component => $"  - {component}\n")));
        }
        // JSON is YAML, and keeps the user's flags from being read as anything but strings.
        File.WriteAllText(Path.Combine(folder, Kustomization), Overlay().ToString());
    }

    private static Dictionary<string, string> BuiltIn()
    {
        var assembly = typeof(KubernetesManifests).Assembly;
        return assembly.GetManifestResourceNames()
            .Where(name => name.StartsWith(ResourcePrefix, StringComparison.Ordinal))
            .ToDictionary(name => name[ResourcePrefix.Length..].Replace('\\', '/'), name =>
            {
                using var reader = new StreamReader(assembly.GetManifestResourceStream(name)!);
                return reader.ReadToEnd().ReplaceLineEndings("\n");
            });
    }

    private static Dictionary<string, string> Read(string folder) => File.Exists(Path.Combine(folder, Kustomization))
        ? Directory.GetFiles(folder, "*", SearchOption.AllDirectories).ToDictionary(
            file => Path.GetRelativePath(folder, file).Replace('\\', '/'),
            file => File.ReadAllText(file).ReplaceLineEndings("\n"))
        : throw ChorusException.Usage(
            $"-manifests: there is no {Kustomization} in {folder}", "Name a copy of deploy/kubernetes");

    // keys and insecure patch every StatefulSet that precedes them, so they come last.
    private IEnumerable<string> Components()
    {
        IEnumerable<string> listed = ListItem().Matches(ComponentList().Match(_files[Kustomization]).Value)
            .Select(item => item.Groups[1].Value);
        List<string> added = [.. _plan.Components];
        if (_plan.Loggers > 0)
            added.Add("loggers");
        if (_plan.Program == ClusterPlan.DiskStorage)
            added.Add("diskstorage");
        if (!_plan.MakesKeys)
            added.Add("insecure");
        return added.Union(listed).Where(name => name != "keys" || _plan.MakesKeys)
            .OrderBy(name => name != "loggers").ThenBy(name => name is "keys" or "insecure");
    }

    private JsonObject Overlay()
    {
        JsonArray nodes = Changes(_plan.Count, _plan.Flags);
        for (int peer = Founders - 1; peer >= _plan.Founders; peer--)
        {
            string path = $"{Container}/command/{FirstPeerIndex + peer}";
            nodes.Add(Change("test", path, $"-peer=chorus-{peer}=chorus-{peer}.chorus.$(POD_NAMESPACE).svc:12000"));
            nodes.Add(new JsonObject { ["op"] = "remove", ["path"] = path });
        }
        JsonArray patches = [Patch(NodeSet, nodes)];
        if (Components().Contains("loggers"))
            patches.Add(Patch(LoggerSet, Changes(_plan.Loggers, [.. ServerFlags.ForLoggers(_plan.Flags)])));
        return new JsonObject
        {
            ["apiVersion"] = "kustomize.config.k8s.io/v1beta1",
            ["kind"] = "Kustomization",
            ["resources"] = new JsonArray("manifests"),
            ["namespace"] = _plan.Namespace,
            ["patches"] = patches,
        };
    }

    private JsonArray Changes(int replicas, IReadOnlyList<string> flags)
    {
        JsonArray changes = [];
        if (replicas > 0)
            changes.Add(Change("add", "/spec/replicas", replicas));
        if (_plan.Image.Length > 0)
            changes.Add(Change("add", $"{Container}/image", _plan.Image));
        // Kubernetes expands $(NAME) in a command, and reads $$ as $.
        foreach (string flag in flags)
            changes.Add(Change("add", $"{Container}/command/-", flag.Replace("$", "$$", StringComparison.Ordinal)));
        // Kustomize refuses an empty patch.
        changes.Add(Change("test", "/kind", "StatefulSet"));
        return changes;
    }

    private static JsonObject Change(string operation, string path, JsonNode value) =>
        new() { ["op"] = operation, ["path"] = path, ["value"] = value };

    private static JsonObject Patch(string set, JsonArray changes) => new()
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
