using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary><c>cluster</c>: starts a cluster and controls each of its nodes.</summary>
internal sealed class LaunchCommands(CommandContext commands)
{
    private readonly LaunchVerbs _verbs = new(commands);

    private ServerCommands Servers => new(commands.Terminal, _verbs);

    private GrantCommands Grants => new(commands.Terminal, _verbs);

    public Command Create() => new Command(
        "cluster", "Starts a cluster and controls its nodes: on this machine, by ssh, as systemd services, or on "
            + "Kubernetes. It stops only processes that it started.")
    {
        Up(), Boot(), List(), Servers.Kill(), Servers.Launch(), Servers.Remove(), Servers.Attach(), AddGroup(),
        Upgrade(), Grants.Admit(), Grants.Push(), Grants.Collect(), Servers.ClientUrl(), Shutdown(),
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
                    + "port and -history. If the folder holds a cluster, starts those of "
                    + "its servers that do not run, and changes nothing else."),
            async (parsed, context, answer) =>
            {
                BootRequest request = up.Read(parsed, commands.Terminal.Folder);
                await new ClusterBoot(context, request).RunAsync().ConfigureAwait(false);
                await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
                ClusterPlan plan = launcher.Plan;
                int exitCode = await ShowAsync(launcher, answer).ConfigureAwait(false);
                if (UpCommand.NoteOn(plan, request) is { } note)
                    context.Warn(note);
                string client = commands.Terminal.CommandFor("Client");
                string variable = $"CHORUS_SERVERS={launcher.ClientOf(0).Servers}";
                if (plan is { IsSecure: true, UsesSsh: false })
                {
                    string application = await UpCommand.AdmitAsync(context).ConfigureAwait(false);
                    context.Report($"your application connects with {application}; a browser must trust its ca.crt");
                    context.Report($"sign in to the console with the token in {Path.Combine(application, "token")}");
                    variable = $"CHORUS_KEYRING={ShellWord.Of(application)}";
                }
                context.Report(
                    UpCommand.NextSteps(client, variable, parsed.GetValue(_verbs.Folder)));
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
                await new ClusterBoot(context, request).RunAsync().ConfigureAwait(false);
                await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
                return await ShowAsync(launcher, answer).ConfigureAwait(false);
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
            return await ShowAsync(launcher, answer).ConfigureAwait(false);
        }).WithExamples(new CommandExample("Client cluster list", "which nodes are running, and which is the leader"));

    private Command AddGroup()
    {
        Argument<string?> count = CommandParts.Optional(
            "N", "number of nodes (default: as many as the first group has)");
        FlagOption<string?> hosts = Flag.Text(
            "hosts", "FILE", "the machines of the new group, by ssh (default: those of the first group)");
        FlagOption<bool> force = Flag.Switch(
            "force", "shard the cluster although some of its programs would break").WithoutVariable();
        FlagOption<bool> dryRun = Flag.Switch(
            "dry-run", "only check, and list what stands against sharding").WithoutVariable();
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
                var groups = new GroupLauncher(launcher)
                {
                    Forces = parsed.GetValue(force),
                    IsDryRun = parsed.GetValue(dryRun),
                };
                int group = await groups.AddAsync(nodes, machines).ConfigureAwait(false);
                string name = GroupPlan.NameOf(group);
                if (groups.IsDryRun)
                {
                    answer.Tell(
                        $"{name} can be added; nothing was changed",
                        () => new JsonObject { ["group"] = name, ["dry_run"] = true });
                    return ExitCodes.Ok;
                }
                string[] servers = launcher.ClientOf(group).Addresses;
                answer.Tell(
                    $"slots are moving to {name}; Client shards wait shows the progress",
                    () => new JsonObject
                    {
                        ["group"] = name,
                        ["servers"] = new JsonArray([.. servers.Select(one => (JsonNode)one)]),
                    });
                return ExitCodes.Ok;
            },
            hosts, force, dryRun, _verbs.Wait, _verbs.Yes).WithExamples(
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
                    restarted = await new RollingUpgrade(launcher).ApplyAsync(request).ConfigureAwait(false);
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
                new("Client cluster upgrade -programs /opt/chorus/next", "to the programs there; run their own Client"),
                new("Client cluster upgrade -set snapshot=4G -unset history", "change two flags, and keep the others"),
                new("Client cluster upgrade -image chorus:next", "on Kubernetes"),
                new("Client cluster upgrade -on k8s", "after kubectl apply of your own manifests"));
    }

    private Command Shutdown() => _verbs.Define(
        new Command("shutdown",
            "Stops all nodes and keeps their data. The exit code is 1 if one may still be running."),
        async (_, context, answer) =>
        {
            await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
            IEnumerable<string> guests = launcher.Plan.Guests.Select(
                guest => $", and ends the recording {guest.Name} of {guest.OtherFolder}");
            await launcher.ConfirmStopAsync($"stops and disables all of them{string.Concat(guests)}")
                .ConfigureAwait(false);
            // The next boot has no leader to ask which servers are members, and whether their data is of value.
            await launcher.TryLookAsync(adoptsOther: false).ConfigureAwait(false);
            await launcher.Target.StopAllAsync(launcher.Plan).ConfigureAwait(false);
            string place = launcher.Target.DataPlace(launcher.Plan);
            answer.Tell($"all nodes have stopped; their data is in {place}", () => new JsonObject { ["data"] = place });
            return ExitCodes.Ok;
        },
        _verbs.Wait, _verbs.Yes).WithExamples(
            new CommandExample("Client cluster shutdown", "up or boot continues with the data"));

    private static async Task<int> ShowAsync(Launcher launcher, Answer answer)
    {
        IReadOnlyList<Observation> seen = await launcher.LookAsync(adoptsOther: false).ConfigureAwait(false);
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
                ["in_service"] = launcher.Plan.InService().Find(one.Process) is not null,
                ["pid"] = one.ProcessId,
                ["role"] = one.Process.IsLogger ? "logger" : one.Status?.Role.ToLowerInvariant(),
                ["applied_index"] = one.Status?.AppliedIndex,
                ["reason"] = one.Reason.Length > 0 ? one.Reason : null,
            })]),
            ["page"] = launcher.Target.PageOf(launcher.Plan, seen),
        });
        foreach (string reason in seen.Where(one => one.State == ProcessState.Unreachable && !answer.IsJson)
            .Select(one => one.Reason).Distinct())
            launcher.Context.Warn(reason);
        if (!answer.IsJson)
            launcher.WarnOfIdleServers();
        launcher.WarnOfOtherClusters(seen);
        return ExitCodes.Ok;
    }
}
