using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary><c>cluster</c>: starts a cluster and controls each of its nodes.</summary>
internal sealed class LaunchCommands(CommandContext commands)
{
    private readonly LaunchVerbs _verbs = new(commands);
    private readonly FlagOption<string?> _group = Flag.Text(
        "group", "NAME", "the group of a sharded store, such as g1 (default g0)");

    private GrantCommands Grants => new(commands.Terminal, _verbs);

    public Command Create() => new Command(
        "cluster", "Starts a cluster and controls its nodes: on this machine, by ssh, as systemd services, or on "
            + "Kubernetes. It stops only processes that it started.")
    {
        Up(), Boot(), List(), Kill(), Launch(), Remove(), AddGroup(), Upgrade(), Grants.Admit(), Grants.Push(),
        ClientUrl(), Shutdown(),
    }.WithExamples(
        new("Client cluster up", "three nodes and a Logger on this machine"),
        new("Client cluster boot 5", "five nodes"),
        new("Client cluster kill 2", "crash node2"),
        new("Client cluster shutdown", "stop all nodes and keep their data"));

    /// <summary>The context of a command. Steps are left out of JSON output.</summary>
    public static LaunchContext ContextOf(Terminal terminal, Answer answer, string folder, CancellationToken stop) =>
        new(
            new ClusterFolder(folder),
            terminal.Variable,
            line =>
            {
                if (!answer.IsJson)
                    answer.Tell(line, () => line);
            },
            terminal.Error.WriteLine,
            stop);

    private Command Up()
    {
        var up = new UpCommand();
        return _verbs.Define(
            new Command(
                "up", "Starts a cluster to try things out on this machine: three nodes and a Logger, with the Kafka "
                    + "port, -history and the newest command version. If the folder holds a cluster, starts those of "
                    + "its servers that do not run, and changes nothing else."),
            async (parsed, context, answer) =>
            {
                BootRequest request = up.Read(parsed, commands.Terminal.Folder);
                await using Launcher launcher = await Launcher.BootAsync(context, request).ConfigureAwait(false);
                ClusterPlan plan = launcher.Plan;
                int exitCode = await ShowAsync(launcher, context, answer).ConfigureAwait(false);
                if (UpCommand.NoteOn(plan, request) is { } note)
                    context.Warn(note);
                // In a checkout or an archive, the programs are not on the PATH.
                bool hasBin = File.Exists(Path.Combine(commands.Terminal.Folder, "bin", "Client"));
                string variable = $"CHORUS_SERVERS={new GroupClient(launcher.Target, plan, 0).Servers}";
                if (plan is { IsSecure: true, Target: TargetKind.Local })
                {
                    string application = await UpCommand.AdmitAsync(context).ConfigureAwait(false);
                    context.Report($"your application connects with {application}; a browser must trust its ca.crt");
                    variable = $"CHORUS_KEYRING={ShellWords.Quote(application)}";
                }
                context.Report(
                    UpCommand.NextSteps(hasBin ? "bin/Client" : "Client", variable, parsed.GetValue(_verbs.Folder)));
                return exitCode;
            },
            [.. up.Flags, _verbs.Wait]).WithExamples(
                new("Client cluster up", "start it, or bring back what has stopped"),
                new("Client cluster up -secure -origin http://localhost:5173", "with TLS and tokens, for a web page"),
                new("Client cluster up -dir data/second -port 21000 -kafka 29092", "a second one beside it"));
    }

    private Command Boot()
    {
        var flags = new BootFlags();
        return _verbs.Define(
            new Command(
                "boot", "Starts N nodes and waits until they are ready. In a folder that holds a cluster, continues "
                    + "that one. The flags from -on to -manifests are remembered, and have no environment variables.")
            {
                flags.Count, flags.NodeFlags,
            },
            async (parsed, context, answer) =>
            {
                BootRequest request = flags.Read(parsed, commands.Terminal.Folder, context);
                await using Launcher launcher = await Launcher.BootAsync(context, request).ConfigureAwait(false);
                return await ShowAsync(launcher, context, answer).ConfigureAwait(false);
            },
            [.. flags.All, _verbs.Wait, _verbs.Yes]).WithExamples(
                new("Client cluster boot 3", "node0 to node2 on this machine"),
                new("Client cluster boot 5 -loggers 1 -- -snapshot 4G", "with a Logger, and a flag for every node"),
                new("Client cluster boot 3 -loggers 1 -from s3://acme/chorus", "restored, with its history"),
                new("Client cluster boot 3 -groups 2", "a sharded store of two groups"),
                new("Client cluster boot 3 -on ssh:hosts.txt", "on three machines, encrypted"),
                new("Client cluster boot 3 -on systemd:hosts.txt -dir prod -loggers 1", "as services, for production"),
                new("Client cluster boot 3 -on k8s -components one-machine", "on kind or minikube"));
    }

    private Command List() => _verbs.Define(
        new Command("list", "Shows the address, process, role and applied index of each node.").AlsoCalled("ls"),
        async (_, context, answer) =>
        {
            await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
            return await ShowAsync(launcher, context, answer).ConfigureAwait(false);
        }).WithExamples(new CommandExample("Client cluster list", "which nodes are running, and which is the leader"));

    private Command Kill()
    {
        var numbers = new Argument<string[]>("N")
        {
            Description = "node numbers, or names of Loggers such as log0",
            Arity = ArgumentArity.OneOrMore,
        };
        return _verbs.Define(
            new Command("kill", "Kills nodes, as in a crash. The exit code is 1 if one was not running.") { numbers },
            async (parsed, context, answer) =>
            {
                await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
                int exitCode = ExitCodes.Ok;
                ServerProcess[] named = Array.ConvertAll(
                    parsed.GetRequiredValue(numbers),
                    word => LoggerOf(word, launcher.Plan) ?? NodesOf(parsed, [word], launcher.Plan)[0]);
                await new ServiceGuard(context, launcher.Plan)
                    .ConfirmAsync($"kills {string.Join(", ", named.Select(node => node.Name))}").ConfigureAwait(false);
                foreach (ServerProcess node in named)
                {
                    string name = launcher.Target.NameOf(node);
                    try
                    {
                        bool ran = await launcher.Target.KillAsync(launcher.Plan, node).ConfigureAwait(false);
                        answer.Tell(
                            $"{name} {(ran ? "killed" : "does not run")}",
                            () => new JsonObject { ["node"] = name, ["killed"] = ran });
                        exitCode = ran ? exitCode : ExitCodes.Failed;
                    }
                    catch (ChorusException error)
                    {
                        exitCode = answer.Fail(
                            ChorusException.Failed(error.Code, $"{name} may still run: {error.Message}", error.Cure));
                    }
                }
                return exitCode;
            },
            _group, _verbs.Yes).WithExamples(
                new("Client cluster kill 1 2", "crash two nodes"),
                new("Client cluster kill log0", "crash the first Logger"));
    }

    private Command Launch()
    {
        var number = new Argument<string>("N") { Description = "node number, or the name of a Logger such as log0" };
        FlagOption<string?> host = Flag.Text(
            "host", "MACHINE", "with systemd: where a new or replaced server runs, as a line of the host file");
        FlagOption<string?> programs = Flag.Text(
            "programs", "FOLDER", "with systemd: the programs for a new machine (default: where they were before)");
        return _verbs.Define(
            new Command("launch", "Starts a node again. The next free number adds a node to the cluster.") { number },
            async (parsed, context, answer) =>
            {
                string word = parsed.GetRequiredValue(number);
                ClusterPlan plan = Launcher.PlanOf(context.Folder);
                var nextLogger = new ServerProcess(IsLogger: true, plan.Loggers);
                ServerProcess node = word == nextLogger.Name && plan.Target == TargetKind.Systemd
                    ? nextLogger
                    : LoggerOf(word, plan) ?? ServerProcess.Node(NumberOf(word), GroupOf(parsed, plan));
                await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
                ClusterHost? machine = parsed.Given(host) is { } line
                    ? HostFile.Parse(line.ReplaceLineEndings(" "), host.Name, context.Warn)[0]
                    : null;
                string? source = ExplicitFlags.FullPath(parsed.Given(programs), commands.Terminal.Folder);
                bool started = await launcher.LaunchAsync(node, machine, source).ConfigureAwait(false);
                string name = launcher.Target.NameOf(node);
                string address = launcher.Target.AddressOf(launcher.Plan, node);
                answer.Tell(
                    started ? $"{name} is running at {address}" : $"{name} is already running",
                    () => new JsonObject { ["node"] = name, ["address"] = address, ["started"] = started });
                return ExitCodes.Ok;
            },
            host, programs, _group, _verbs.Wait).WithExamples(
                new("Client cluster launch 2", "restart node2"),
                new("Client cluster launch 3 -dir prod -host delta", "add a fourth service, on that machine"));
    }

    private Command Remove()
    {
        var number = new Argument<string>("N") { Description = "the highest node number" };
        return _verbs.Define(
            new Command("remove", "Removes the last node from the cluster, then stops it. Its data stays.") { number },
            async (parsed, context, answer) =>
            {
                await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
                ServerProcess node = NodesOf(parsed, [parsed.GetRequiredValue(number)], launcher.Plan)[0];
                await launcher.RemoveAsync(node).ConfigureAwait(false);
                string name = launcher.Target.NameOf(node);
                answer.Tell(
                    $"{name} was removed and has stopped; its data is in {launcher.Target.DataPlace(launcher.Plan)}",
                    () => new JsonObject { ["node"] = name, ["removed"] = true });
                return ExitCodes.Ok;
            },
            _group, _verbs.Wait, _verbs.Yes).WithExamples(
                new CommandExample("Client cluster remove 4", "from five nodes to four"));
    }

    private Command AddGroup()
    {
        Argument<string?> count = CommandParts.Optional(
            "N", "number of nodes (default: as many as the first group has)");
        FlagOption<string?> hosts = Flag.Text(
            "hosts", "FILE", "the machines of the new group, by ssh (default: those of the first group)");
        return _verbs.Define(
            new Command(
                "add-group", "Starts another group, and joins it to the store. A cluster that is not sharded yet "
                    + "becomes the first group. After a failure, the same command continues.")
            {
                count,
            },
            async (parsed, context, answer) =>
            {
                int? nodes = parsed.GetValue(count) is { } text
                    ? ExplicitFlags.Integer(text, "N", 1, ClusterPlan.GroupPorts)
                    : null;
                List<ClusterHost> machines =
                    parsed.Given(hosts) is { } file ? HostFile.Read(file, commands.Terminal.Folder, context.Warn) : [];
                await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
                int group = await new GroupLauncher(context, launcher).AddAsync(nodes, machines).ConfigureAwait(false);
                string name = GroupPlan.NameOf(group);
                string[] servers = new GroupClient(launcher.Target, launcher.Plan, group).Servers.Split(',');
                answer.Tell(
                    $"slots are moving to {name}; Client shards wait shows the progress",
                    () => new JsonObject
                    {
                        ["group"] = name,
                        ["servers"] = new JsonArray([.. servers.Select(one => (JsonNode)one)]),
                    });
                return ExitCodes.Ok;
            },
            hosts, _verbs.Wait, _verbs.Yes).WithExamples(
                new("Client cluster add-group", "one more group, as large as the first"),
                new("Client cluster add-group 3 -hosts more.txt", "on three other machines"));
    }

    private Command Upgrade()
    {
        var flags = new UpgradeFlags();
        return _verbs.Define(
            new Command(
                "upgrade", "Restarts all servers, one at a time and the leader last, with new programs or flags. "
                    + "Before each node it waits until the other voters are healthy and have caught up.")
            {
                flags.NodeFlags,
            },
            async (parsed, context, answer) =>
            {
                UpgradeRequest request = flags.Read(parsed, commands.Terminal.Folder);
                IReadOnlyList<RestartedProcess> restarted;
                if (flags.ReadPlace(parsed, context) is { } place)
                {
                    restarted = await RollingUpgrade.OfAppliedAsync(context, place).ConfigureAwait(false);
                }
                else
                {
                    await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
                    restarted = await launcher.UpgradeAsync(request).ConfigureAwait(false);
                }
                string[] versions = [.. restarted.Select(one => one.Version).OfType<string>().Distinct()];
                answer.Tell(
                    $"all servers were restarted; the nodes run version {string.Join(", ", versions)}",
                    () => new JsonObject
                    {
                        ["restarted"] = new JsonArray([.. restarted.Select(
                            one => new JsonObject { ["node"] = one.Name, ["version"] = one.Version })]),
                    });
                return ExitCodes.Ok;
            },
            [.. flags.All, _verbs.Wait, _verbs.Yes]).WithExamples(
                new("Client cluster upgrade -programs /opt/chorus/next", "to the programs in that folder"),
                new("Client cluster upgrade -- -snapshot 4G", "replace the flags of the nodes"),
                new("Client cluster upgrade -image chorus:next", "on Kubernetes"),
                new("Client cluster upgrade -on k8s", "after kubectl apply of your own manifests"));
    }

    private Command ClientUrl()
    {
        var numbers = new Argument<string[]>("N") { Description = "node numbers", Arity = ArgumentArity.ZeroOrMore };
        return _verbs.Define(
            new Command("client-url", "Prints the client addresses of some nodes, or of all as one list.") { numbers },
            async (parsed, context, answer) =>
            {
                ClusterPlan plan = Launcher.PlanOf(context.Folder);
                await using IClusterTarget target = context.TargetOf(plan);
                ServerProcess[] named = NodesOf(parsed, parsed.GetValue(numbers) ?? [], plan);
                IEnumerable<ServerProcess> nodes = named.Length > 0 ? named : plan.NodesOf(GroupOf(parsed, plan));
                string[] addresses = [.. nodes.Select(node => target.AddressOf(plan, node))];
                answer.Tell(
                    string.Join(named.Length > 0 ? '\n' : ',', addresses),
                    () => new JsonObject { ["servers"] = new JsonArray([.. addresses.Select(one => (JsonNode)one)]) });
                return ExitCodes.Ok;
            },
            _group).WithExamples(
                new CommandExample("Client status -servers $(Client cluster client-url)", "ask all nodes"));
    }

    private Command Shutdown() => _verbs.Define(
        new Command("shutdown",
            "Stops all nodes and keeps their data. The exit code is 1 if one may still be running."),
        async (_, context, answer) =>
        {
            await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
            await launcher.ShutdownAsync().ConfigureAwait(false);
            string place = launcher.Target.DataPlace(launcher.Plan);
            answer.Tell($"all nodes have stopped; their data is in {place}", () => new JsonObject { ["data"] = place });
            return ExitCodes.Ok;
        },
        _verbs.Wait, _verbs.Yes).WithExamples(
            new CommandExample("Client cluster shutdown", "up or boot continues with the data"));

    private static async Task<int> ShowAsync(Launcher launcher, LaunchContext context, Answer answer)
    {
        IReadOnlyList<Observation> seen = await launcher.ObserveAsync().ConfigureAwait(false);
        string table = answer.IsJson ? "" : await launcher.Target.TableAsync(launcher.Plan, seen).ConfigureAwait(false);
        answer.Tell(table, () => new JsonObject
        {
            ["nodes"] = new JsonArray([.. seen.Select(one => new JsonObject
            {
                ["node"] = launcher.Target.NameOf(one.Process),
                ["group"] = GroupPlan.NameOf(one.Process.Group),
                ["address"] = launcher.Target.AddressOf(launcher.Plan, one.Process),
                ["state"] = one.State.ToString().ToLowerInvariant(),
                ["ready"] = one.IsReady,
                ["pid"] = one.ProcessId,
                ["role"] = one.Process.IsLogger ? "logger" : one.Status?.Role.ToLowerInvariant(),
                ["applied_index"] = one.Status?.AppliedIndex,
                ["reason"] = one.Reason.Length > 0 ? one.Reason : null,
            })]),
            ["page"] = launcher.Target is MachineTarget ? MachineTarget.PageOf(launcher.Plan, seen) : null,
        });
        foreach (string reason in seen.Where(one => one.State == ProcessState.Unreachable && !answer.IsJson)
            .Select(one => one.Reason).Distinct())
            context.Warn(reason);
        return ExitCodes.Ok;
    }

    private static int NumberOf(string text) => ExplicitFlags.Integer(text, "N", 0, ClusterPlan.NodesMax);

    // Null if the word is not meant as the name of a Logger.
    private static ServerProcess? LoggerOf(string word, ClusterPlan plan)
    {
        if (!word.StartsWith("log", StringComparison.Ordinal))
            return null;
        ServerProcess[] loggers = [.. plan.Processes.Where(process => process.IsLogger)];
        if (Array.FindAll(loggers, logger => logger.Name == word) is [var found])
            return found;
        throw ChorusException.Usage(
            $"there is no Logger '{word}'",
            loggers.Length == 0
                ? "This cluster was booted without -loggers"
                : $"The Loggers are {string.Join(", ", loggers.Select(logger => logger.Name))}");
    }

    private int GroupOf(ParseResult parsed, ClusterPlan plan)
    {
        string name = parsed.Given(_group) ?? GroupPlan.NameOf(0);
        return plan.GroupNumbers.Cast<int?>()
            .FirstOrDefault(group => name == GroupPlan.NameOf(group!.Value) || name == $"{group}")
            ?? throw ChorusException.Usage(
                $"-group: there is no group '{name}'",
                $"The groups are {string.Join(", ", plan.GroupNumbers.Select(GroupPlan.NameOf))}");
    }

    private ServerProcess[] NodesOf(ParseResult parsed, string[] numbers, ClusterPlan plan)
    {
        int group = GroupOf(parsed, plan);
        ServerProcess[] nodes = [.. numbers.Select(number => ServerProcess.Node(NumberOf(number), group))];
        foreach (ServerProcess unknown in nodes.Except(plan.Nodes))
            throw ChorusException.Usage($"there is no {unknown.Name}", "The 'list' command shows the nodes");
        return nodes;
    }
}
