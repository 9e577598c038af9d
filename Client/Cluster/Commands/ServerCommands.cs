using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The commands of <c>cluster</c> that name single servers.</summary>
internal sealed class ServerCommands(Terminal terminal, LaunchVerbs verbs)
{
    private readonly FlagOption<string?> _group = Flag.Text(
        "group", "NAME", "the group of a sharded store, such as g1 (default g0)");
    private readonly FlagOption<string?> _owner = Flag.Text(
        "of", "FOLDER", "the launch folder of the cluster that owns a shared Logger").WithoutVariable();

    public Command Kill()
    {
        var numbers = new Argument<string[]>("N")
        {
            Description = "node numbers, or names of Loggers such as log0",
            Arity = ArgumentArity.OneOrMore,
        };
        return verbs.Define(
            new Command("kill", "Kills nodes, as in a crash. The exit code is 1 if one was not running.") { numbers },
            async (parsed, context, answer) =>
            {
                await using Launcher launcher = await Launcher.OpenAsync(context).ConfigureAwait(false);
                int exitCode = ExitCodes.Ok;
                ServerProcess[] named =
                    Array.ConvertAll(parsed.GetRequiredValue(numbers), word => KnownServerOf(parsed, word, launcher));
                await launcher.ConfirmStopAsync($"kills {string.Join(", ", named.Select(node => node.Name))}")
                    .ConfigureAwait(false);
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
            _group, verbs.Yes).WithExamples(
                new("Client cluster kill 1 2", "crash two nodes"),
                new("Client cluster kill log0", "crash the first Logger"));
    }

    public Command Launch()
    {
        var number = new Argument<string>("N") { Description = "node number, or the name of a Logger such as log0" };
        FlagOption<string?> host = Flag.Text(
            "host", "MACHINE",
            "with systemd: where a new or replaced server runs, or its machine's new address; a line of the host file");
        FlagOption<string?> programs = Flag.Text(
            "programs", "FOLDER", "the programs for a new machine (default: where they were before)");
        return verbs.Define(
            new Command("launch", "Starts a server again. The next free number adds a node or a Logger.") { number },
            async (parsed, context, answer) =>
            {
                await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
                ServerProcess node = ServerOf(parsed, parsed.GetRequiredValue(number), launcher);
                ClusterHost? machine =
                    parsed.Given(host) is { } line ? HostFile.ParseOne(line, host.Name, context.Warn) : null;
                string? source = ExplicitFlags.FullPath(parsed.Given(programs), terminal.Folder);
                FlagChecks.Require(source is null || launcher.Plan.UsesSsh, "-programs applies only to other machines");
                bool started =
                    await new ServerChanges(launcher).LaunchAsync(node, machine, source).ConfigureAwait(false);
                string name = launcher.Target.NameOf(node);
                string address = launcher.Target.AddressOf(launcher.Plan, node);
                answer.Tell(
                    started ? $"{name} is running at {address}" : $"{name} is already running",
                    () => new JsonObject { ["node"] = name, ["address"] = address, ["started"] = started });
                return ExitCodes.Ok;
            },
            host, programs, _group, verbs.Wait).WithExamples(
                new("Client cluster launch 2", "restart node2"),
                new("Client cluster launch 3 -dir prod -host delta", "add a fourth service, on that machine"),
                new("Client cluster launch 1 -dir prod -host 'beta 10.0.0.7'", "beta, its machine, has a new address"));
    }

    public Command Remove()
    {
        var server = new Argument<string>("N")
        {
            Description = "node number, or the name of a server, an attached Logger or a group that has not joined",
        };
        return verbs.Define(
            new Command("remove", "Removes a server from the cluster, then stops it. Its data stays.") { server },
            async (parsed, context, answer) =>
            {
                (string name, string place, bool hasStopped) =
                    await RemoveAsync(parsed, context, parsed.GetRequiredValue(server)).ConfigureAwait(false);
                answer.Tell(
                    $"{name} was removed{(hasStopped ? " and has stopped" : "")}; its data is in {place}",
                    () => new JsonObject { ["node"] = name, ["removed"] = true });
                return ExitCodes.Ok;
            },
            _group, _owner, verbs.Consent, verbs.Wait, verbs.Yes).WithExamples(
                new("Client cluster remove 4", "from five nodes to four"),
                new("Client cluster remove disk-log0 -of kv -dir disk -yes", "undo an attach"));
    }

    public Command Attach()
    {
        var logger = new Argument<string>("LOGGER") { Description = "the owner's Logger, such as log0" };
        FlagOption<string?> name = Flag.Text(
            "name", "NAME", "what it is called in this cluster (default: as in disk-log0 for -dir disk)")
            .WithoutVariable();
        return verbs.Define(
            new Command(
                "attach", "With systemd: lets the Logger of another cluster record this one too, with this one's own "
                    + "keys. Repeat it after a failure, and after a restore of either cluster.")
            {
                logger,
            },
            async (parsed, context, answer) =>
            {
                ClusterFolder owner = OwnerOf(parsed) ?? throw ChorusException.Usage("-of is missing: -of FOLDER");
                string word = parsed.GetRequiredValue(logger);
                if (ServerProcess.Parse(word) is not { IsLogger: true } process)
                    throw ChorusException.Usage($"'{word}' is not the name of a Logger, such as log0");
                GuestRecording recording = await LoggerSharing.RunAsync(
                    context, owner, sharing => sharing.AttachAsync(process, parsed.Given(name))).ConfigureAwait(false);
                string address = recording.EndpointOf(recording.Ports.Transfer);
                string http = $"https://{recording.EndpointOf(recording.Ports.Http)}";
                string? kafka = recording.Kafka > 0 ? recording.EndpointOf(recording.Kafka) : null;
                answer.Tell(
                    $"{recording.Name} records this cluster, and serves it at {address} and {http}"
                        + (kafka is null ? "" : $", and to Kafka's clients at {kafka}"),
                    () => new JsonObject
                    {
                        ["node"] = recording.Name,
                        ["address"] = address,
                        ["http"] = http,
                        ["kafka"] = kafka,
                    });
                return ExitCodes.Ok;
            },
            _owner, name, verbs.Consent, verbs.Wait, verbs.Yes).WithExamples(
                new CommandExample("Client cluster attach log0 -of kv -dir disk -yes", "one Logger for two clusters"));
    }

    public Command ClientUrl()
    {
        var numbers = new Argument<string[]>("N") { Description = "node numbers", Arity = ArgumentArity.ZeroOrMore };
        return verbs.Define(
            new Command("client-url", "Prints the client addresses of some nodes, or of all as one list.") { numbers },
            async (parsed, context, answer) =>
            {
                await using var launcher = new Launcher(context, Launcher.PlanOf(context.Folder));
                ClusterPlan plan = launcher.Plan;
                ServerProcess[] named =
                    Array.ConvertAll(parsed.GetValue(numbers) ?? [], word => KnownServerOf(parsed, word, launcher));
                // Scripts may count on the positions in this list, so it includes nodes that are no longer members.
                IEnumerable<ServerProcess> nodes = named.Length > 0 ? named : plan.NodesOf(GroupOf(parsed, plan));
                string[] addresses = [.. nodes.Select(node => launcher.Target.AddressOf(plan, node))];
                answer.Tell(
                    string.Join(named.Length > 0 ? '\n' : ',', addresses),
                    () => new JsonObject { ["servers"] = new JsonArray([.. addresses.Select(one => (JsonNode)one)]) });
                return ExitCodes.Ok;
            },
            _group).WithExamples(
                new CommandExample("Client status -servers $(Client cluster client-url)", "ask all nodes"));
    }

    // Returns the name of what was removed, and where its data is.
    private async Task<Removal> RemoveAsync(ParseResult parsed, LaunchContext context, string word)
    {
        static string PlaceOf(GuestRecording one) => $"{SystemdTarget.DirectoryOf(one)} on {one.Host.Host}";
        if (OwnerOf(parsed) is { } owner)
        {
            GuestRecording removed =
                await LoggerSharing.RunAsync(context, owner, both => both.RemoveAsync(word)).ConfigureAwait(false);
            return new Removal(word, PlaceOf(removed), HasStopped: false);
        }
        await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
        ClusterPlan plan = launcher.Plan;
        if (plan.Attachments.Concat(plan.Guests).FirstOrDefault(one => one.Name == word) is { } recording)
        {
            await LoggerSharing.RemoveHalfAsync(launcher, recording).ConfigureAwait(false);
            return new Removal(word, PlaceOf(recording), HasStopped: false);
        }
        int group = plan.GroupNumbers.FirstOrDefault(number => GroupPlan.NameOf(number) == word, -1);
        if (group >= 0)
        {
            await new GroupLauncher(launcher).RemoveAsync(group).ConfigureAwait(false);
            return new Removal(word, launcher.Target.DataPlace(plan));
        }
        ServerProcess server = KnownServerOf(parsed, word, launcher);
        bool hasStopped = await new ServerChanges(launcher).RemoveAsync(server).ConfigureAwait(false);
        return new Removal(launcher.Target.NameOf(server), launcher.Target.DataPlace(plan), hasStopped);
    }

    private ClusterFolder? OwnerOf(ParseResult parsed) =>
        parsed.Given(_owner) is { } path ? new ClusterFolder(Path.Combine(terminal.Folder, path)) : null;

    private int GroupOf(ParseResult parsed, ClusterPlan plan)
    {
        string name = parsed.Given(_group) ?? GroupPlan.NameOf(0);
        return plan.GroupNumbers.Cast<int?>()
            .FirstOrDefault(group => name == GroupPlan.NameOf(group!.Value) || name == $"{group}")
            ?? throw ChorusException.Usage(
                $"-group: there is no group '{name}'",
                $"The groups are {string.Join(", ", plan.GroupNumbers.Select(GroupPlan.NameOf))}");
    }

    private ServerProcess ServerOf(ParseResult parsed, string word, Launcher launcher)
    {
        int group = GroupOf(parsed, launcher.Plan);
        if (!word.Any(char.IsLetter))
            return ServerProcess.Node(ExplicitFlags.Integer(word, "N", 0, ClusterPlan.NodesMax), group);
        ServerProcess? named = ServerProcess.Parse(word)
            ?? launcher.Plan.Servers.FirstOrDefault(one => launcher.Target.NameOf(one.Process) == word)?.Process;
        if (named is not { } server || server.Group >= launcher.Plan.Groups.Count)
            throw ChorusException.Usage($"there is no server '{word}'", "The 'list' command shows the servers");
        FlagChecks.Require(
            server.IsLogger || parsed.Given(_group) is null || server.Group == group,
            $"{word} is not in the group {GroupPlan.NameOf(group)}", "Give -group only with a number");
        return server;
    }

    private ServerProcess KnownServerOf(ParseResult parsed, string word, Launcher launcher)
    {
        ServerProcess server = ServerOf(parsed, word, launcher);
        return launcher.Plan.Find(server)?.Process
            ?? throw ChorusException.Usage($"there is no {server.Name}", "The 'list' command shows the servers");
    }

    private sealed record Removal(string Name, string Place, bool HasStopped = true);
}
