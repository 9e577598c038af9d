using System.Globalization;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>
/// The folder of a cluster, and the file <c>plan</c> in it. The file consists of shell assignments, because
/// scripts/launch of 0.2.0 wrote it and can still source it.
/// </summary>
internal sealed class ClusterFolder(string path)
{
    private const int LockTriesQuiet = 30;

    private static readonly TimeSpan LockPause = TimeSpan.FromMilliseconds(100);

    public string Path { get; } = System.IO.Path.TrimEndingDirectorySeparator(System.IO.Path.GetFullPath(path));

    /// <summary>The keyring that the tool makes for machines and pods.</summary>
    public string Keys => PathOf("keys");

    private string PlanPath => PathOf("plan");

    public string PathOf(string name) => System.IO.Path.Combine(Path, name);

    /// <summary>Keeps other commands from changing the plan or starting processes, until it is disposed.</summary>
    public async Task<IDisposable> LockAsync(Action<string> warn, CancellationToken stop)
    {
        Directory.CreateDirectory(Path);
        string file = PathOf("plan.lock");
        for (int tries = 1; ; tries++)
        {
            try
            {
                return new FileStream(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            }
            catch (IOException error) when (IsLocked(error))
            {
                if (tries == LockTriesQuiet)
                    warn($"waiting for another command that is changing the cluster of {Path}");
                await Task.Delay(LockPause, stop).ConfigureAwait(false);
            }
        }
    }

    /// <summary>The plan; null if nothing was started here.</summary>
    public ClusterPlan? Read()
    {
        if (new FileInfo(PlanPath) is not { Exists: true, Length: > 0 })
            return null;
        try
        {
            return Parse(File.ReadAllText(PlanPath));
        }
        catch (Exception error) when (error is FormatException or OverflowException)
        {
            throw ChorusException.Failed(
                "bad_plan", $"{PlanPath} is not a valid plan: {error.Message}", "Correct it, or name another -dir");
        }
    }

    public void Write(ClusterPlan plan)
    {
        using var file = new WholeFile(PlanPath);
        file.Writer.Write(TextOf(plan));
        file.Complete();
    }

    public static string TextOf(ClusterPlan plan)
    {
        using var text = new StringWriter { NewLine = "\n" };
        void One(string name, object value) =>
            text.WriteLine($"{name}={ShellWords.Quote(Convert.ToString(value, CultureInfo.InvariantCulture)!)}");
        void Many(string name, IEnumerable<string> words) =>
            text.WriteLine($"{name}=( {ShellWords.Join(words)} )");
        text.WriteLine("# Made by Client cluster; describes what it started here.");
        // 0.8.0 would start such servers as plain processes without TLS. It refuses a plan that lacks "on".
        One(plan.IsSecure ? "target" : "on", plan.On);
        One("program", plan.Program);
        One("loggers", plan.Loggers);
        One("port", plan.Port);
        One("kafka", plan.Kafka);
        One("rsh", plan.Rsh);
        foreach ((int number, GroupPlan group) in plan.Groups.Index())
        {
            One($"{PrefixOf(number)}count", group.Count);
            One($"{PrefixOf(number)}founders", group.Founders);
            Many($"{PrefixOf(number)}machines", group.Hosts.Select(host => host.Host));
            Many($"{PrefixOf(number)}addresses", group.Hosts.Select(host => host.Address));
        }
        One("joined_groups", plan.JoinedGroups);
        One("program_folder", plan.Programs);
        Many("flags", plan.Flags);
        One("formed", plan.HasFormed ? "yes" : "no");
        One("abandoned", plan.IsAbandoned ? "yes" : "no");
        One("found_data", plan.FoundData ? "yes" : "no");
        One("unattended", plan.IsUnattended ? "yes" : "no");
        One("keyring", plan.Keyring);
        Many("logger_machines", plan.LoggerHosts.Select(index => $"{index}"));
        if (plan.Target == TargetKind.Kubernetes)
        {
            One("context", plan.Context);
            One("kubeconfig", plan.Kubeconfig);
            One("namespace", plan.Namespace);
            One("image", plan.Image);
            One("manifests", plan.Manifests);
            Many("components", plan.Components);
        }
        return text.ToString();
    }

    public void DeletePlan() => File.Delete(PlanPath);

    // EWOULDBLOCK of Linux and of macOS, and the sharing violation of Windows.
    private static bool IsLocked(IOException error) => error.HResult is 11 or 35 or unchecked((int)0x80070020);

    private static string PrefixOf(int group) => group == 0 ? "" : $"{GroupPlan.NameOf(group)}_";

    private static ClusterPlan Parse(string text)
    {
        Dictionary<string, string[]> values = [];
        foreach (List<string> line in ShellWords.Split(text))
        {
            if (line[0].Split('=', 2) is not [var name, var value] || (line.Count > 1 && line[^1] != ")"))
                throw new FormatException($"'{string.Join(' ', line)}' is not an assignment");
            values[name] = line.Count > 1 ? [.. line[1..^1]] : value == "()" ? [] : [value];
        }
        string[] Many(string name) => values.GetValueOrDefault(name, []);
        string Optional(string name) => Many(name).FirstOrDefault("");
        string One(string name) => Many(name) is [var value] ? value : throw new FormatException($"{name} is missing");
        int Number(string digits) => int.Parse(digits, NumberStyles.None, CultureInfo.InvariantCulture);
        GroupPlan Group(string prefix) => new(
            Number(One($"{prefix}count")),
            Number(One($"{prefix}founders")),
            [.. Many($"{prefix}machines").Zip(
                Many($"{prefix}addresses"), (host, address) => new ClusterHost(host, address.Trim('[', ']')))]);
        IEnumerable<string> prefixes = Enumerable.Range(0, ClusterPlan.GroupsMax).Select(PrefixOf)
            .TakeWhile(prefix => prefix.Length == 0 || values.ContainsKey($"{prefix}count"));
        bool isSecure = values.ContainsKey("target");
        var plan = new ClusterPlan
        {
            On = One(isSecure ? "target" : "on"),
            IsSecure = isSecure,
            Program = One("program"),
            Loggers = Number(One("loggers")),
            Port = Number(One("port")),
            Kafka = Many("kafka").Select(Number).FirstOrDefault(),
            Rsh = One("rsh"),
            Groups = [.. prefixes.Select(Group)],
            JoinedGroups = Many("joined_groups").Select(Number).FirstOrDefault(),
            Programs = Optional("program_folder"),
            Flags = Many("flags"),
            HasFormed = Optional("formed") != "no",
            IsAbandoned = Optional("abandoned") == "yes",
            FoundData = Optional("found_data") == "yes",
            IsUnattended = Optional("unattended") == "yes",
            Keyring = Optional("keyring"),
            LoggerHosts = [.. Many("logger_machines").Select(Number)],
            Context = Optional("context"),
            Kubeconfig = Optional("kubeconfig"),
            Namespace = Optional("namespace"),
            Image = Optional("image"),
            Manifests = Optional("manifests"),
            Components = Many("components"),
        };
        if (plan.Groups.Any(one => one.Count is < 1 or > ClusterPlan.NodesMax) || plan.Loggers > ClusterPlan.NodesMax)
            throw new FormatException("count or loggers is out of range");
        if (isSecure && plan.Target is not (TargetKind.Local or TargetKind.Systemd))
            throw new FormatException($"this version does not know the target '{plan.On}'");
        if (plan.UsesSsh && plan.Groups.Any(one => one.Hosts.Count == 0))
            throw new FormatException("it lists no machines");
        // 0.2.0 stored these options for Kubernetes without applying them.
        return plan.Target == TargetKind.Kubernetes && !values.ContainsKey("formed")
            ? plan with
            {
                Program = ClusterPlan.Kvstore,
                Flags = [],
                Groups = [plan.Groups[0] with { Founders = KubernetesManifests.Founders }],
            }
            : plan;
    }
}
