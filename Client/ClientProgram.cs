using System.CommandLine;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Client.Locks;
using Chorus.Client.Shards;
using Chorus.Client.Topics;
using Chorus.Client.Work;
using Chorus.Common.Hosting;

namespace Chorus.Client;

/// <summary>The command line of the program.</summary>
internal static class ClientProgram
{
    /// <summary>What <c>help</c>, <c>help COMMAND</c> and <c>version</c> mean, which many programs know.</summary>
    public static string[] Ordinary(string[] args) => args switch
    {
        ["help", .. var command] => [.. command, "-help"],
        ["version"] => ["-version"],
        _ => args,
    };

    /// <summary>Builds it with all commands.</summary>
    public static RootCommand Create(CommandContext context) => Create(context, only: null);

    /// <summary>
    /// Builds what one command line needs, because building all commands is a large part of a short run. Errors about
    /// flags depend on the flags of other commands, so such a line gets them all.
    /// </summary>
    public static RootCommand CreateFor(CommandContext context, string[] args) =>
        args is [var name, ..] && Create(context, name) is { Subcommands.Count: > 0 } part
        && CommandHost.KnowsAllFlags(part, args)
            ? part
            : Create(context);

    /// <summary>Names the variables that look like those of a command, and that no command reads.</summary>
    public static void WarnOfVariables(CommandContext context, Command command, IEnumerable<string> names)
    {
        // Building all commands takes time, so only a suspect leads to that.
        if (MisspeltVariables.Find(command, names).Count == 0)
            return;
        IEnumerable<string> unread = names.Except(MisspeltVariables.VariablesOf(Create(context)));
        foreach (string warning in MisspeltVariables.Find(command, unread))
            context.Terminal.Error.WriteLine($"warning: {warning}");
    }

    private static RootCommand Create(CommandContext context, string? only)
    {
        var root = new RootCommand(
            "Client: reads and writes the keys and topics of a cluster, shows its members, and runs loads against it. "
                + "Without a command, flags go to 'load'. Servers come from -servers, then from client-config.toml in "
                + "this folder; the default is :11000. See 'Client COMMAND -help'.").WithExamples(
            new("Client init", "write a client-config.toml for the quick start"),
            new("Client set greeting hello", "write"),
            new("Client get greeting -servers :11000,:11001,:11002", "read it (linearizable)"),
            new("Client publish orders coffee", "append a message to a topic"),
            new("Client subscribe orders -from start", "print its messages, and wait for more"),
            new("Client status", "all members: role, indexes, lag, digest"),
            new("Client -config=client-config.toml", "run the load in the file, the same as 'Client load'"));
        var load = new LoadCommand(context);
        Add(["get", "set", "put", "delete", "del", "cas", "incr", "ls"], () => new KeyCommands(context).All());
        AddOne("txn", () => TransactionCommand.Create(context));
        AddOne("lock", () => new LockCommand(context).Create());
        AddOne("export", () => new ExportCommand(context).Create());
        AddOne("import", () => new ImportCommand(context).Create());
        Add(["publish", "pub"], () => [new PublishCommand(context).Create()]);
        Add(["subscribe", "sub"], () => [new SubscribeCommand(context).Create()]);
        AddOne("work", () => new WorkCommand(context).Create());
        AddOne("topic", () => new TopicCommands(context).Create());
        AddOne("timer", () => new TimerCommands(context).Create());
        AddOne("consumer", () => new ConsumerCommands(context).Create());
        AddOne("transactions", () => OpenTransactionsCommand.Create(context));
        Add(["status", "transfer-leader"], () => ClusterCommands.All(context));
        AddOne("top", () => TopCommand.Create(context));
        AddOne("wait", () => WaitCommand.Create(context));
        AddOne("doctor", () => DoctorCommand.Create(context));
        AddOne("command-version", () => CommandVersionCommand.Create(context));
        AddOne("accept-clocks", () => AcceptClocksCommand.Create(context));
        AddOne("members", () => MemberCommands.Create(context));
        AddOne("shards", () => ShardCommands.Create(context));
        AddOne("access", () => KeyringCommands.Create(context));
        AddOne("keys", () => new KeyCommands(context).WithListing(KeyringCommands.CreateAlias(context)));
        AddOne("backup", () => BackupCommand.Create(context));
        Add(["restore", "force-recovery"], () => new RestoreCommands(context).All());
        AddOne("salvage", () => SalvageCommand.Create(context));
        AddOne("watch", () => WatchCommand.Create(context));
        AddOne("repl", () => ReplCommand.Create(context));
        AddOne("load", load.Create);
        AddOne("verify", () => VerifyCommand.Create(context));
        AddOne("history", () => new HistoryCommand(context).Create());
        AddOne("check-history", () => CheckHistoryCommand.Create(context));
        AddOne("cluster", () => new LaunchCommands(context).Create());
        AddOne("chaos", () => new ChaosCommands(context).Create());
        AddOne("bench", () => new BenchCommand(context).Create());
        AddOne("init", () => InitCommand.Create(context));
        // It lists all the others.
        if (only is null)
            root.Subcommands.Add(CompletionCommand.Create(context, root));
        load.AddTo(root);
        CommandHelp.SetGroups(
            root,
            new("data", "get", "set", "delete", "cas", "incr", "ls", "txn", "lock", "watch", "export", "import",
                "repl"),
            new("topics", "publish", "subscribe", "work", "topic", "consumer", "timer", "transactions"),
            new("monitoring", "status", "top", "wait", "doctor"),
            new("administration", "cluster", "members", "transfer-leader", "shards", "access", "keys", "backup",
                "restore", "salvage", "force-recovery", "command-version", "accept-clocks"),
            new("loads and tests", "load", "verify", "bench", "history", "check-history", "chaos"),
            new("setup", "init", "completion"));
        // The commands of raft-demo's client.
        CommandHelp.SetSuggestions(
            root, new() { ["debug"] = "status", ["join"] = "members add", ["leave"] = "members remove" });
        return root;

        void AddOne(string name, Func<Command> create)
        {
            if (only is null || only == name)
                root.Subcommands.Add(create());
        }

        void Add(string[] names, Func<IEnumerable<Command>> create)
        {
            foreach (Command command in only is null || names.Contains(only) ? create() : [])
                root.Subcommands.Add(command);
        }
    }
}
