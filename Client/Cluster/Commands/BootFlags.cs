using System.CommandLine;
using System.CommandLine.Parsing;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The command line of <c>cluster boot</c>.</summary>
internal sealed class BootFlags
{
    private readonly FlagOption<string?> _on = Flag.Text(
        "on", "local|ssh:FILE|systemd:FILE|k8s", "where the nodes run; systemd installs services with TLS and tokens. "
            + "Each line of FILE has an ssh destination, then its address if that differs (default local)");
    private readonly FlagOption<string?> _program = Flag.Text(
        "program", "Kvstore|DiskStorage", "the server (default Kvstore)");
    private readonly FlagOption<string?> _programs = Flag.Text(
        "programs", "FOLDER", "where the server programs are (default: beside Client, or on the PATH)");
    private readonly FlagOption<string?> _groups = Flag.Text(
        "groups", "G", "start a sharded store of G groups with N nodes each (default 1: not sharded)");
    private readonly FlagOption<string?> _loggers =
        Flag.Text("loggers", "N", "also start N Loggers (default 0; 1 to inherit from a folder)");
    private readonly FlagOption<string?> _loggerVariables = LoggerVariables.NewFlag();
    private readonly FlagOption<string?> _port = Flag.Text(
        "port", "PORT", "client port of node0; the other ports lie between it and PORT + 8000, the console at "
            + $"PORT + 7000 (default {ClusterPlan.PortDefault})");
    private readonly FlagOption<string?> _kafka = Flag.Text(
        "kafka", "PORT", "serve Kafka's clients: nodes from PORT on, Loggers from 500 higher; on Kubernetes 9092");
    private readonly FlagOption<string?> _rsh = Flag.Text(
        "rsh", "COMMAND", "runs a shell on a machine, as in COMMAND HOST sh -s (default ssh)");
    private readonly FlagOption<string?> _context = Flag.Text(
        "context", "NAME", "Kubernetes context (default: the current one)");
    private readonly FlagOption<string?> _namespace = Flag.Text(
        "namespace", "NAME", "Kubernetes namespace, which must exist (default: that of the context)");
    private readonly FlagOption<string?> _image = Flag.Text(
        "image", "IMAGE", "container image on Kubernetes (default: that of the manifests)");
    private readonly FlagOption<string?> _components = Flag.Text(
        "components", "LIST", "further components of the manifests: one-machine, logfolder, history, tls");
    private readonly FlagOption<string?> _manifests = Flag.Text(
        "manifests", "FOLDER", "your copy of deploy/kubernetes (default: the manifests inside this program)");
    private readonly FlagOption<string?> _from = Flag.Text(
        "from", "DIRECTORY|s3://BUCKET/PREFIX", "restore first, from a backup or a Logger's folder on this machine, or "
            + "from a bucket; Loggers serve the history that it has, and upload to that bucket");
    private readonly FlagOption<string?> _cluster = Flag.Text(
        "cluster", "ID", "with -from: the cluster to restore, if the bucket has several");
    private readonly FlagOption<Moment?> _to = MomentFlag.Of(
        "to", "with -from: an earlier state, as for Client restore");
    private readonly FlagOption<bool> _allowMissing = Flag.Switch(
        "allow-missing", "with -from: continue although messages are missing or damaged").WithoutVariable();

    public Argument<string> Count { get; } = new("N") { Description = "number of nodes" };

    public Argument<string[]> NodeFlags { get; } = new("FLAG")
    {
        Description = "flags for the servers, after --; a prefix as in -logger-keep gives one to the Loggers",
        Arity = ArgumentArity.ZeroOrMore,
    };

    public IEnumerable<Option> All =>
    [
        _on, _program, _programs, _groups, _loggers, _loggerVariables, _port, _kafka, _rsh, _context, _namespace,
        _image, _components, _manifests, _from, _cluster, _to, _allowMissing,
    ];

    /// <summary>Reads and checks each option by itself.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="folder">Where relative paths start.</param>
    /// <param name="context">For variables and warnings.</param>
    public BootRequest Read(ParseResult parsed, string folder, LaunchContext context)
    {
        string? Full(string? path) => ExplicitFlags.FullPath(path, folder);
        string[] flags = parsed.GetValue(NodeFlags) ?? [];
        if (flags is [var first, ..] && !first.StartsWith('-'))
            throw ChorusException.Usage($"unexpected argument '{first}'", "boot takes one number, and flags after --");
        if (parsed.Given(_program) is not (null or ClusterPlan.Kvstore or ClusterPlan.DiskStorage))
            throw ChorusException.Usage("-program must be Kvstore or DiskStorage");
        string? on = parsed.Given(_on);
        string? hostFile = on?.Split(':', 2) is ["ssh" or "systemd", var file] ? file : null;
        if (hostFile is not { Length: > 0 } && on is not (null or ClusterPlan.Local or ClusterPlan.Kubernetes))
            throw ChorusException.Usage("-on must be local, ssh:FILE or k8s, or systemd:FILE for services");
        string? from = parsed.Given(_from);
        if (from is null && (parsed.Given(_cluster) ?? parsed.GetValue(_to)?.ToString()) is not null)
            throw ChorusException.Usage("-cluster and -to need -from");
        FlagChecks.Require(from is not null || !parsed.GetValue(_allowMissing), "-allow-missing needs -from");
        bool namesKeyring = parsed.GetResult("-keyring") is OptionResult { Implicit: false };
        return new BootRequest(ExplicitFlags.Integer(parsed.GetRequiredValue(Count), "N", 1, ClusterPlan.NodesMax))
        {
            Restore = from is null
                ? null
                : new BootRestore(from, parsed.Given(_cluster), parsed.GetValue(_to)?.ToString())
                {
                    AllowsMissing = parsed.GetValue(_allowMissing),
                }.Locate(folder),
            On = on,
            Hosts = hostFile is null ? [] : HostFile.Read(hostFile, folder, context.Warn),
            Program = parsed.Given(_program),
            Programs = Full(parsed.Given(_programs)),
            Groups = parsed.Given(_groups, 1, ClusterPlan.GroupsMax),
            Loggers = parsed.Given(_loggers, 0, ClusterPlan.NodesMax),
            LoggerEnvironment = LoggerVariables.Read(parsed, _loggerVariables, folder),
            Port = parsed.Given(_port, 1024, 59_999),
            Kafka = parsed.Given(_kafka, 0, 64_999),
            Rsh = parsed.Given(_rsh) is { } rsh ? Anchored(rsh, folder) : null,
            Flags = flags.Length > 0 ? flags : null,
            Keyring = namesKeyring ? Full(Keyring.ChosenFolder) : null,
            ExportedKeyring = Full(Keyring.ChosenFolder),
            Context = parsed.Given(_context),
            Kubeconfig = Kubectl.ConfigOf(context.Variable),
            Namespace = parsed.Given(_namespace),
            Image = parsed.Given(_image),
            Manifests = Full(parsed.Given(_manifests)),
            Components = parsed.Given(_components)?.Split(',', StringSplitOptions.TrimEntries),
        };
    }

    // Later commands may run in another working directory.
    private static string Anchored(string rsh, string folder)
    {
        if (rsh.Contains('/') && File.Exists(Path.GetFullPath(rsh, folder)))
            return Path.GetFullPath(rsh, folder);
        string[] words = MachineShell.WordsOf(rsh);
        return words[0].Contains('/') ? ShellWords.Join([Path.GetFullPath(words[0], folder), .. words[1..]]) : rsh;
    }
}
