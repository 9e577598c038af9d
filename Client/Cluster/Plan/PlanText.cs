using System.Globalization;
using Chorus.Client.Commands;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>A plan as shell assignments, with a line for each server.</summary>
/// <remarks>
/// A stored plan may instead give only the numbers of servers, from which their names, machines and ports follow.
/// </remarks>
internal sealed class PlanText
{
    private readonly ILookup<string, string[]> _values;

    private PlanText(string text) =>
        _values = ShellWords.Split(text).Select(AssignmentOf).ToLookup(line => line.Name, line => line.Words);

    private bool IsListed => _values.Contains("server");

    /// <summary>Reads a plan of any release.</summary>
    /// <exception cref="FormatException">The text is not a valid plan.</exception>
    public static ClusterPlan Parse(string text) => new PlanText(text).ReadPlan();

    public static string Of(ClusterPlan plan)
    {
        using var text = new StringWriter { NewLine = "\n" };
        void One(string name, object value) =>
            text.WriteLine($"{name}={ShellWord.Quoted(Convert.ToString(value, CultureInfo.InvariantCulture)!)}");
        void Many(string name, IEnumerable<string> words) => text.WriteLine($"{name}=( {ShellWords.Join(words)} )");

        text.WriteLine("# Made by Client cluster; describes what it started here.");
        // The name of this line says whether the plan is secure.
        One(plan.IsSecure ? "target" : "on", plan.On);
        One("program", plan.Program);
        One("port", plan.Port);
        One("kafka", plan.Kafka);
        One("rsh", plan.Rsh);
        foreach ((int number, GroupPlan group) in plan.Groups.Index())
        {
            One($"{PrefixOf(number)}founders", group.Founders);
            if (group.ClusterId.Length > 0)
                One($"{PrefixOf(number)}cluster_id", group.ClusterId);
            Many($"{PrefixOf(number)}machines", group.Hosts.Select(host => host.Host));
            Many($"{PrefixOf(number)}addresses", group.Hosts.Select(host => host.Address));
        }
        One("joined_groups", plan.JoinedGroups);
        if (plan is { HasGroupsFromBoot: true, HasUnjoinedGroup: true })
            One("groups_from_boot", "yes");
        One("program_folder", plan.Programs);
        Many("flags", plan.Flags);
        One("formed", plan.HasFormed ? "yes" : "no");
        One("abandoned", plan.IsAbandoned ? "yes" : "no");
        One("found_data", plan.FoundData ? "yes" : "no");
        One("keyring", plan.Keyring);
        if (plan.GuessesLoggerHosts)
            One("guesses_logger_machines", "yes");
        foreach ((ServerProcess process, ClusterHost? host, int offset) in plan.Servers)
            Many("server", [process.Name, $"{offset}", host?.Host ?? "", host?.Address ?? ""]);
        foreach (var same in plan.Servers.GroupBy(server => server.Standing, server => server.Process.Name))
        {
            if (same.Key != ServerStanding.Member)
                Many(NameOf(same.Key), same);
        }
        foreach (GuestRecording guest in plan.Guests)
            Many("guest", WordsOf(guest));
        foreach (GuestRecording attachment in plan.Attachments)
            Many("attachment", WordsOf(attachment));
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

    private static string PrefixOf(int group) => group == 0 ? "" : $"{GroupPlan.NameOf(group)}_";

    private static string NameOf(ServerStanding standing) =>
        standing == ServerStanding.Outside ? "outside" : "expected";

    private static int Number(string digits) => int.Parse(digits, NumberStyles.None, CultureInfo.InvariantCulture);

    private static ServerProcess ProcessOf(string name) =>
        ServerProcess.Parse(name) ?? throw new FormatException($"'{name}' is not the name of a server");

    // A plan may come from one of its machines. The operator's ssh gets the host, and may hand it to a shell through
    // %h or %r. The address names a file in the launch folder.
    private static ClusterHost HostOf(string host, string address) =>
        ClusterHost.IsPlain(host) && ClusterHost.IsPlain(address) && !address.Contains('/')
            ? new ClusterHost(host, address)
            : throw new FormatException($"'{KeyText.Printable($"{host} {address}")}' is not a machine and its address");

    private static (string Name, string[] Words) AssignmentOf(List<string> line)
    {
        if (line[0].Split('=', 2) is not [var name, var value] || (line.Count > 1 && line[^1] != ")"))
            throw new FormatException($"'{string.Join(' ', line)}' is not an assignment");
        if (line.Count > 1)
            return (name, [.. line[1..^1]]);
        return (name, value == "()" ? [] : [value]);
    }

    private static PlannedServer ServerOf(string[] words) => words is [var name, var offset, var host, var address]
        ? new PlannedServer(ProcessOf(name), host.Length > 0 ? HostOf(host, address) : null, Number(offset))
        : throw new FormatException("a server needs its name, port offset, machine and address");

    private static string[] WordsOf(GuestRecording one) =>
    [
        one.Name, one.Logger.Name, one.Host.Host, one.Host.Address, $"{one.BasePort}", $"{one.Kafka}", one.Join,
        one.TlsCertificate, one.TlsKey, one.OtherFolder,
    ];

    private static GuestRecording RecordingOf(string[] words)
    {
        if (words is not [var name, var logger, var host, var address, var port, var kafka, var join, var certificate,
            var key, var folder] || !GuestRecording.IsName(name))
            throw new FormatException("the line of a guest or an attachment is damaged");
        return new GuestRecording(name, ProcessOf(logger), HostOf(host, address), Number(port))
        {
            Kafka = Number(kafka),
            Join = join,
            TlsCertificate = certificate,
            TlsKey = key,
            OtherFolder = folder,
        };
    }

    private string[] Words(string name) => _values[name].LastOrDefault([]);

    private string Optional(string name) => Words(name).FirstOrDefault("");

    private string Required(string name) =>
        Words(name) is [var value] ? value : throw new FormatException($"{name} is missing");

    private GroupPlan ReadGroup(string prefix) => new(
        Number(Required($"{prefix}founders")),
        [.. Words($"{prefix}machines").Zip(
            Words($"{prefix}addresses"), (host, address) => HostOf(host, address.Trim('[', ']')))])
    {
        ClusterId = Optional($"{prefix}cluster_id"),
    };

    private ClusterPlan ReadPlan()
    {
        IEnumerable<string> prefixes = Enumerable.Range(0, ClusterPlan.GroupsMax).Select(PrefixOf).TakeWhile(
            prefix => prefix.Length == 0 || _values.Contains(prefix + (IsListed ? "founders" : "count")));
        bool isSecure = _values.Contains("target");
        ClusterPlan plan = ReadServers(new ClusterPlan
        {
            On = Required(isSecure ? "target" : "on"),
            IsSecure = isSecure,
            Program = Required("program"),
            Port = Number(Required("port")),
            Kafka = Words("kafka").Select(Number).FirstOrDefault(),
            Rsh = Required("rsh"),
            Groups = [.. prefixes.Select(ReadGroup)],
            JoinedGroups = Words("joined_groups").Select(Number).FirstOrDefault(),
            HasGroupsFromBoot = Optional("groups_from_boot") == "yes",
            Guests = [.. _values["guest"].Select(RecordingOf)],
            Attachments = [.. _values["attachment"].Select(RecordingOf)],
            Programs = Optional("program_folder"),
            Flags = FlagList.WithoutNativeDriver(Words("flags")),
            HasFormed = Optional("formed") != "no",
            IsAbandoned = Optional("abandoned") == "yes",
            FoundData = Optional("found_data") == "yes",
            GuessesLoggerHosts = Optional("guesses_logger_machines") == "yes",
            Keyring = Optional("keyring"),
            Context = Optional("context"),
            Kubeconfig = Optional("kubeconfig"),
            Namespace = Optional("namespace"),
            Image = Optional("image"),
            Manifests = Optional("manifests"),
            Components = Words("components"),
        });
        if (!plan.Nodes.Select(node => node.Group).Distinct().SequenceEqual(plan.GroupNumbers))
            throw new FormatException("its nodes and its groups do not match");
        if (plan.Program is not (ClusterPlan.Kvstore or ClusterPlan.DiskStorage))
            throw new FormatException($"'{KeyText.Printable(plan.Program)}' is neither Kvstore nor DiskStorage");
        if (isSecure && plan.Target is not (TargetKind.Local or TargetKind.Systemd))
            throw new FormatException($"this version does not know the target '{plan.On}'");
        if (plan.UsesSsh && plan.Servers.Any(one => one.Host is null || plan.Groups[one.Process.Group].Hosts is []))
            throw new FormatException("it lists no machines");
        // 0.2.0 stored these options for Kubernetes without applying them.
        return plan.Target == TargetKind.Kubernetes && !_values.Contains("formed")
            ? plan with
            {
                Program = ClusterPlan.Kvstore,
                Flags = [],
                Groups = [plan.Groups[0] with { Founders = KubernetesManifests.Founders }],
            }
            : plan;
    }

    private ClusterPlan ReadServers(ClusterPlan plan)
    {
        plan = IsListed
            ? _values["server"].Select(ServerOf).Aggregate(plan, (listed, server) => listed.With(server))
            : ReadCounted(plan);
        ServerStanding usual = plan.HasFormed ? ServerStanding.Member : ServerStanding.Expected;
        plan = plan with { Servers = [.. plan.Servers.Select(server => server with { Standing = usual })] };
        foreach (ServerStanding standing in new[] { ServerStanding.Expected, ServerStanding.Outside })
        {
            foreach (string name in Words(NameOf(standing)))
                plan = plan.WithStanding(ProcessOf(name), standing);
        }
        return plan;
    }

    private ClusterPlan ReadCounted(ClusterPlan plan)
    {
        int[] counts = [.. plan.GroupNumbers.Select(group => Number(Required($"{PrefixOf(group)}count")))];
        int loggers = Number(Required("loggers"));
        if (counts.Any(count => count is < 1 or > ClusterPlan.NodesMax) || loggers > ClusterPlan.NodesMax)
            throw new FormatException("count or loggers is out of range");
        int[] loggerHosts = [.. Words("logger_machines").Select(Number)];
        plan = plan with { GuessesLoggerHosts = plan.UsesSsh && loggerHosts.Length < loggers };
        plan = plan.WithFirst(loggers, ServerProcess.Logger(0));
        foreach ((PlannedServer logger, int index) in plan.Servers.Zip(loggerHosts))
            plan = plan.With(logger with { Host = plan.Groups[0].HostAt(index) });
        foreach ((int group, int count) in counts.Index())
            plan = plan.WithFirst(count, ServerProcess.Node(0, group));
        return plan;
    }
}
