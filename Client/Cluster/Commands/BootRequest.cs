using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>
/// The options of <c>boot</c> or <c>up</c>; null where one was not given. Each is applied or refused.
/// </summary>
internal sealed record BootRequest(int Count)
{
    // Commands go on without a machine that is down, so they must not wait long for it.
    public const string ServiceRsh = "ssh -o BatchMode=yes -o ConnectTimeout=10 -o ServerAliveInterval=10";

    /// <summary>
    /// Whether this is <c>up</c>. It has other defaults for a new cluster, and continues one of any size.
    /// </summary>
    public bool IsUp { get; init; }

    public bool IsSecure { get; init; }

    /// <summary>The values of -origin.</summary>
    public IReadOnlyList<string> Origins { get; init; } = [];

    /// <summary>The content of -logger-env.</summary>
    public string? LoggerEnvironment { get; init; }

    public BootRestore? Restore { get; init; }

    public string? On { get; init; }

    /// <summary>The machines in the file that <see cref="On"/> names.</summary>
    public IReadOnlyList<ClusterHost> Hosts { get; init; } = [];

    public string? Program { get; init; }

    public string? Programs { get; init; }

    public int? Groups { get; init; }

    public int? Loggers { get; init; }

    public int? Port { get; init; }

    public int? Kafka { get; init; }

    public string? Rsh { get; init; }

    public IReadOnlyList<string>? Flags { get; init; }

    /// <summary>The folder that -keyring names.</summary>
    public string? Keyring { get; init; }

    /// <summary>The folder that CHORUS_KEYRING names, which only a local cluster uses.</summary>
    public string? ExportedKeyring { get; init; }

    public string? Context { get; init; }

    public string Kubeconfig { get; init; } = "";

    public string? Namespace { get; init; }

    public string? Image { get; init; }

    public string? Manifests { get; init; }

    public IReadOnlyList<string>? Components { get; init; }

    /// <summary>Refuses variables that no server of a plan would get.</summary>
    public static void CheckLoggerEnvironment(string? variables, ClusterPlan plan) => FlagChecks.Require(
        variables is null || (plan.Target == TargetKind.Systemd && plan.Loggers.Any()),
        "-logger-env applies only to a cluster that is booted with -on systemd:FILE and -loggers");

    /// <summary>The plan of a new cluster.</summary>
    public ClusterPlan NewPlan()
    {
        var plan = new ClusterPlan { On = On ?? ClusterPlan.Local };
        bool isSystemd = plan.Target == TargetKind.Systemd;
        string[] upFlags = ["-history", .. Origins.Select(origin => $"-http-origin={origin}")];
        plan = plan with
        {
            IsSecure = IsSecure || isSystemd,
            Program = Program ?? plan.Program,
            Programs = Programs ?? "",
            Port = Port ?? plan.Port,
            Kafka = Kafka ?? (IsUp ? ClusterPlan.KafkaPortDefault : 0),
            Rsh = Rsh ?? (isSystemd ? ServiceRsh : plan.Rsh),
            Flags = Flags ?? (IsUp ? upFlags : []),
            Context = Context ?? "",
            Kubeconfig = Kubeconfig,
            Namespace = Namespace ?? "",
            Image = Image ?? "",
            Manifests = Manifests ?? "",
            Components = Components ?? [],
        };
        int loggers = Loggers ?? (IsUp || Restore?.OldLogger is not null ? 1 : 0);
        plan = plan.WithNewGroup(Count, Hosts).WithFirst(loggers, ServerProcess.Logger(0));
        while (plan.Groups.Count < Groups)
            plan = plan.WithNewGroup(Count, []).WithLoggersApart() with { HasGroupsFromBoot = true };
        plan = Restore?.Complete(plan) ?? plan;
        CheckTarget(plan);
        PlanRules.Check(plan);
        PlanRules.CheckNewFlags(plan, plan.Flags);
        CheckLoggerEnvironment(LoggerEnvironment, plan);
        string? keyring = FlagList.ValueOf(plan.Flags, "keyring") ?? Keyring ?? ExportedKeyring;
        if (!plan.MakesKeys && (keyring is null || plan.Target != TargetKind.Local))
            Restore?.RefuseEncrypted();
        return plan.Target == TargetKind.Local && !plan.IsSecure && keyring is not null
            ? plan with { Keyring = Path.GetFullPath(keyring) }
            : plan;
    }

    /// <summary>Why this request does not continue a plan; null if it does.</summary>
    public ChorusException? Conflict(ClusterPlan plan, ClusterFolder folder)
    {
        // A script's numbers may or may not include the servers that are left out.
        ClusterPlan serving = plan.InService();
        bool Differs(int? given, Func<ClusterPlan, IEnumerable<ServerProcess>> counted) =>
            given is not null && given != counted(plan).Count() && given != counted(serving).Count();
        int nodes = serving.NodesOf(0).Count();
        string command = IsUp ? "up" : $"boot {nodes}";
        string cure = $"{command} without options continues it, and upgrade changes its programs, flags "
            + "and -kafka; for another cluster name another -dir, or remove this one after shutdown";
        if (Restore is not null)
            return ChorusException.Failed("other_cluster", $"-from: {folder.Path} holds a cluster already", cure);
        if (Differs(Count, one => one.NodesOf(0)) && !IsUp)
            return ChorusException.Failed("other_cluster", $"{folder.Path} holds a cluster of {nodes}", cure);
        bool hostsDiffer = Hosts.Count > 0 && !Hosts.SequenceEqual(plan.Groups[0].Hosts);
        if (hostsDiffer && plan.Target == TargetKind.Systemd)
            cure = $"{command} without -on continues it, and launch -host gives a server another machine or address";
        (string Name, bool Differs)[] options =
        [
            ("-on", On is not null && ((plan with { On = On }).Target != plan.Target || hostsDiffer)),
            ("-secure", IsSecure && !plan.IsSecure),
            ("-origin", Origins.Except(FlagList.ValuesOf(plan.Flags, "http-origin")).Any()),
            ("-logger-env", LoggerEnvironment is { } text && text != (LoggerVariables.StoredIn(folder) ?? "")),
            ("-program", (Program ?? plan.Program) != plan.Program),
            ("-programs", (Programs ?? plan.Programs) != plan.Programs),
            ("-groups", Differs(Groups, one => one.Nodes.DistinctBy(node => node.Group))),
            ("-loggers", Differs(Loggers, one => one.Loggers)),
            ("-port", (Port ?? plan.Port) != plan.Port),
            ("-kafka", (Kafka ?? plan.Kafka) != plan.Kafka),
            ("-rsh", (Rsh ?? plan.Rsh) != plan.Rsh),
            ("-keyring", (Keyring ?? plan.Keyring) != plan.Keyring),
            ("-context", (Context ?? plan.Context) != plan.Context),
            ("-namespace", (Namespace ?? plan.Namespace) != plan.Namespace),
            ("-image", (Image ?? plan.Image) != plan.Image),
            ("-manifests", Manifests is not null && plan.Target != TargetKind.Kubernetes),
            ("-components", Components is not null && !Components.SequenceEqual(plan.Components)),
            ("flags after --", Flags is not null && !Flags.SequenceEqual(plan.Flags)),
        ];
        string[] different = [.. options.Where(option => option.Differs).Select(option => option.Name)];
        return different.Length == 0 ? null : ChorusException.Usage(
            $"{folder.Path} holds a cluster that was started with other options ({string.Join(", ", different)})",
            cure);
    }

    /// <summary>A plan without <see cref="Conflict"/>, with what may change: the place of the manifests.</summary>
    public ClusterPlan Continue(ClusterPlan plan) => plan with { Manifests = Manifests ?? plan.Manifests };

    private void CheckTarget(ClusterPlan plan)
    {
        bool isKubernetes = plan.Target == TargetKind.Kubernetes;
        bool namesKeyring = Keyring is not null || FlagList.Has(plan.Flags, "keyring");
        (bool IsWrong, string Message)[] rules =
        [
            (Rsh is not null && !plan.UsesSsh, "-rsh needs -on ssh:FILE or systemd:FILE"),
            (namesKeyring && IsSecure, "-secure makes its own keyring, so it cannot be used with -keyring"),
            (Programs is not null && isKubernetes, "-programs does not apply to Kubernetes: use -image"),
            (Restore is { IsDirectory: true } && isKubernetes, "on Kubernetes, -from takes only a bucket"),
            (Context is not null && !isKubernetes, "-context needs -on k8s"),
            (Namespace is not null && !isKubernetes, "-namespace needs -on k8s"),
            (Image is not null && !isKubernetes, "-image needs -on k8s"),
            (Manifests is not null && !isKubernetes, "-manifests needs -on k8s"),
            (Components is not null && !isKubernetes, "-components needs -on k8s"),
            (plan.Port != ClusterPlan.PortDefault && isKubernetes,
                $"-port does not apply to Kubernetes, where every pod listens on {ClusterPlan.PortDefault}"),
            (namesKeyring && plan.Target != TargetKind.Local,
                "-keyring applies to local clusters only: elsewhere, boot keeps the CURVE keys in 'keys' under -dir"),
        ];
        foreach ((_, string message) in rules.Where(rule => rule.IsWrong))
            throw ChorusException.Usage(message);
    }
}
