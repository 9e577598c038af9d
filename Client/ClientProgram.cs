using System.CommandLine;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Client.Shards;
using Chorus.Client.Topics;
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

    /// <summary>Builds it.</summary>
    public static RootCommand Create(CommandContext context)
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
        Command[] commands =
        [
            .. KeyCommands.All(context),
            TransactionCommand.Create(context),
            new ExportCommand(context).Create(),
            new ImportCommand(context).Create(),
            new PublishCommand(context).Create(),
            new SubscribeCommand(context).Create(),
            new TopicCommands(context).Create(),
            new ConsumerCommands(context).Create(),
            .. ClusterCommands.All(context),
            TopCommand.Create(context),
            WaitCommand.Create(context),
            DoctorCommand.Create(context),
            MemberCommands.Create(context),
            ShardCommands.Create(context),
            KeyringCommands.Create(context),
            KeyCommands.WithListing(context, KeyringCommands.CreateAlias(context)),
            BackupCommand.Create(context),
            .. RestoreCommands.All(context),
            WatchCommand.Create(context),
            ReplCommand.Create(context),
            load.Create(),
            VerifyCommand.Create(context),
            HistoryCommand.Create(context),
            CheckHistoryCommand.Create(context),
            LaunchCommands.Create(context),
            ChaosCommands.Create(context),
            BenchCommand.Create(context),
            InitCommand.Create(context),
            CompletionCommand.Create(context, root),
        ];
        foreach (Command command in commands)
            root.Subcommands.Add(command);
        load.AddTo(root);
        CommandHelp.SetGroups(
            root,
            new("data", "get", "set", "delete", "cas", "incr", "ls", "txn", "watch", "export", "import", "repl"),
            new("topics", "publish", "subscribe", "topic", "consumer"),
            new("monitoring", "status", "top", "wait", "doctor"),
            new("administration", "cluster", "members", "transfer-leader", "shards", "access", "keys", "backup",
                "restore", "force-recovery"),
            new("loads and tests", "load", "verify", "bench", "history", "check-history", "chaos"),
            new("setup", "init", "completion"));
        return root;
    }
}
