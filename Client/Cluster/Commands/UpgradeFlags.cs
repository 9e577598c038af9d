using System.CommandLine;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The command line of <c>cluster upgrade</c>.</summary>
internal sealed class UpgradeFlags
{
    private readonly FlagOption<string?> _programs = Flag.Text(
        "programs", "FOLDER", "where the new programs are (default: where they were taken from before)");
    private readonly FlagOption<IReadOnlyList<string>> _set = Flag.List(
        "set", "NAME[=VALUE]", "add or change one flag of the servers, as in snapshot=4G or logger-keep=20G; may be "
            + "repeated", text => $"-{NameFirst("-set", text)}").WithoutVariable();
    private readonly FlagOption<IReadOnlyList<string>> _unset = Flag.List(
        "unset", "NAME", "drop one flag of the servers; may be repeated",
        text => NameFirst("-unset", text).Split('=')[0]).WithoutVariable();
    private readonly FlagOption<string?> _image = Flag.Text("image", "IMAGE", "the new container image on Kubernetes");
    private readonly FlagOption<string?> _manifests = Flag.Text(
        "manifests", "FOLDER", "your new copy of deploy/kubernetes");
    private readonly FlagOption<string?> _kafka = Flag.Text(
        "kafka", "PORT", "open or move the Kafka ports, as with boot; 0 closes them");
    private readonly FlagOption<string?> _loggerVariables = LoggerVariables.NewFlag();
    private readonly FlagOption<string?> _on = Flag.Text(
        "on", "k8s", "only restart the pods of manifests that you have applied yourself; needs no -dir");
    private readonly FlagOption<string?> _context = Flag.Text(
        "context", "NAME", "Kubernetes context, with -on (default: the current one)");
    private readonly FlagOption<string?> _namespace = Flag.Text(
        "namespace", "NAME", "Kubernetes namespace, with -on (default: that of the context)");

    public Argument<string[]> NodeFlags { get; } = new("FLAG")
    {
        Description = "flags for the servers, after --, to add or change; the others stay",
        Arity = ArgumentArity.ZeroOrMore,
    };

    public IEnumerable<Option> All =>
        [_programs, _set, _unset, _image, _manifests, _kafka, _loggerVariables, _on, _context, _namespace];

    /// <summary>Reads what is to change.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="folder">Where relative paths start.</param>
    public UpgradeRequest Read(ParseResult parsed, string folder)
    {
        string[] flags = parsed.GetValue(NodeFlags) ?? [];
        if (flags is [var first, ..] && !first.StartsWith('-'))
            throw ChorusException.Usage($"unexpected argument '{first}'", "Write a flag as -set NAME=VALUE");
        var request = new UpgradeRequest(
            ExplicitFlags.FullPath(parsed.Given(_programs), folder),
            parsed.Given(_image),
            ExplicitFlags.FullPath(parsed.Given(_manifests), folder),
            flags.Length > 0 ? flags : null)
        {
            Set = parsed.GetValue(_set) ?? [],
            Unset = parsed.GetValue(_unset) ?? [],
            Kafka = parsed.Given(_kafka, 0, 64_999),
            LoggerEnvironment = LoggerVariables.Read(parsed, _loggerVariables, folder),
        };
        bool onlyRestarts = request is (null, null, null, null)
            and { Set: [], Unset: [], Kafka: null, LoggerEnvironment: null };
        return parsed.Given(_on) is null || onlyRestarts
            ? request
            : throw ChorusException.Usage(
                "with -on, upgrade changes neither image nor flags",
                "Apply your manifests first, or leave -on out for a cluster that boot started");
    }

    /// <summary>The place that -on names, as a plan without groups; null for the cluster of -dir.</summary>
    public ClusterPlan? ReadPlace(ParseResult parsed, LaunchContext context) => parsed.Given(_on) switch
    {
        ClusterPlan.Kubernetes => new ClusterPlan
        {
            On = ClusterPlan.Kubernetes,
            Context = parsed.Given(_context) ?? "",
            Kubeconfig = Kubectl.ConfigOf(context.Variable),
            Namespace = parsed.Given(_namespace) ?? "",
        },
        null when (parsed.Given(_context) ?? parsed.Given(_namespace)) is null => null,
        null => throw ChorusException.Usage("-context and -namespace need -on k8s"),
        _ => throw ChorusException.Usage("-on must be k8s", "For a cluster that boot started, name its -dir"),
    };

    private static string NameFirst(string flag, string text) => char.IsLetter(text.TrimStart('-').FirstOrDefault())
        ? text.TrimStart('-')
        : throw ChorusException.Usage($"{flag}: '{text}' does not begin with the name of a flag");
}
