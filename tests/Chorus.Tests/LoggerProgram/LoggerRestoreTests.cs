using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Tests.Backup;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.LoggerProgram;

/// <summary>Whatever a Logger has served is in the restored cluster, or the restore names it.</summary>
public sealed class LoggerRestoreTests : IDisposable
{
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };

    public void Dispose() => _program.Dispose();

    [Fact]
    public async Task A_restore_refuses_a_gap_until_that_is_accepted_and_salvage_prints_the_later_messages()
    {
        using var cluster = new RunningReplica("a", Folder("a"), change: RunningReplica.CutsLog);
        await using var store = Connect(cluster);
        LoggerCluster log0 = RunningLogger.Cluster("log0", Folder("log0"), cluster.Join);
        await store.Topic("orders").PublishAsync("before");
        using (var first = new RunningLogger(log0))
            AwaitCopy(first, "a", "orders", 1);
        ulong last = LastIndexOf("log0");
        await CutLogAsync(cluster, beyond: last + 1);
        await store.Topic("orders").PublishAsync("after 1");
        await store.Topic("orders").PublishAsync("after 2");
        await store.Topic("young").PublishAsync("after 3");
        // This is the folder of a Logger that has found no snapshot to go on with.
        new GapMark(new PosixStorage(Folder("log0"))).Set(new(last));
        Assert.True(Verify("log0", ExitCodes.CheckFailed).GetProperty("ends_at_gap").GetBoolean());
        Assert.Equal(ExitCodes.Failed, _program.Run("restore", "log0", "-data", "new/n0", "-id", "n0", "-to", "0s"));
        using (var second = new RunningLogger(log0))
        {
            AwaitCopy(second, "a", "orders", 3);
            AwaitCopy(second, "a", "young", 1);
        }
        string old = Assert.Single(Directory.GetDirectories(Folder("log0"), "record-before-*"));

        Assert.Equal(ExitCodes.Failed, _program.Run("restore", old, "-data", "new/n0", "-id", "n0"));
        Assert.Contains($"add -to {last}", _program.Error);
        Assert.False(Directory.Exists(Folder("new")));
        JsonNode result = Restore(old, "-data", "new/n0", "-id", "n0", "-to", $"{last}");
        Assert.Contains($"stops at a gap after index {last}", _program.Error);
        Assert.Contains("3 newer messages (orders: 2, young: 1)", _program.Error);
        Assert.Contains($"Client salvage {old} -to {last}", _program.Error);
        Assert.Equal(
            """[{"topic":"orders","messages":2},{"topic":"young","messages":1}]""",
            result["newer_messages"]!.ToJsonString());
        Assert.Equal((true, false), ((bool)result["ends_at_gap"]!, (bool)result["complete"]!));
        JsonElement verdict = Verify(old);
        Assert.True(verdict.GetProperty("ends_at_gap").GetBoolean());
        Assert.StartsWith($"{result["time"]}"[..^1], verdict.GetProperty("restorable_time").GetString());

        Assert.Equal(ExitCodes.Ok, _program.Run("salvage", "log0", "-to", $"{last}"));
        Assert.Equal(
            ["orders 1 after 1", "orders 2 after 2", "young 0 after 3"],
            _program.Out.TrimEnd().Split('\n').Select(line => JsonNode.Parse(line)!)
                .Select(line => $"{line["topic"]} {line["offset"]} {line["value"]}"));
        Assert.Equal(ExitCodes.Ok, _program.Run("salvage", old, "orders"));
        Assert.Equal(
            ExitCodes.Ok,
            _program.RunWithInput(_program.Out, "publish", "again", "-json", "-servers", cluster.ClientAddress));
        Assert.Equal(["after 1", "after 2"], await ReadAsync(store, "again", 2));
    }

    [Fact]
    public async Task The_new_logger_serves_the_history_and_never_a_message_that_the_restore_has_left_out()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join));
        TopicClient events = store.Topic("events");
        await events.PublishAsync("oldest");
        AwaitCopy(logger, "a", "events", 1);
        await events.TrimAsync(TopicPosition.End);
        await events.PublishAsync("kept");
        string cut = $"{LastIndexOf("a")}";
        await events.PublishAsync("abandoned");
        AwaitCopy(logger, "a", "events", 3);
        await events.DeleteAsync();
        Waiting.Until(() => logger.View.Statuses[0].Counter(LoggerStatus.HistoryMessages) == 3, "it sees the deletion");

        Restore("log0", "-data", "plain/n0", "-id", "n0", "-to", cut);
        Assert.Contains("warning: the history of 1 trimmed or deleted message (events: 1) stays", _program.Error);
        Assert.Contains("note: -to leaves out 1 newer message", _program.Error);
        HostEndpoint[] at = FreePorts.Endpoints(5);
        JsonNode result = Restore(
            "log0", "-data", "new/n0", "-id", "n0", "-to", cut, "-inherit", "-port", $"{at[0]}", "-raft", $"{at[1]}",
            "-hrecov", $"{at[2]}", "-feed", $"{at[3]}");
        Assert.DoesNotContain("warning", _program.Error);
        Assert.Contains("the new Logger inherits 1 trimmed or deleted message", _program.Error);
        Assert.Equal(Folder("new/log0"), (string?)result["logger_folder"]);

        using var restored = new RunningReplica("n0", Folder("new/n0"), endpoints: at);
        await using var newStore = Connect(restored);
        await newStore.Topic("events").PublishAsync("new");
        using var heir = new RunningLogger(RunningLogger.Cluster("log0", Folder("new/log0"), restored.Join));
        AwaitCopy(heir, "new/n0", "events", 3);
        await newStore.Topic("events").TrimAsync(TopicPosition.End);
        Assert.Equal(["oldest", "kept", "new"], await ReadAsync(newStore, "events", 3));
        Assert.Equal("", heir.View.Statuses[0].Following!.Notice);

        // The old Logger has gone on, and its folder is what it was.
        await store.Topic("later").PublishAsync("still recorded");
        AwaitCopy(logger, "a", "later", 1);
        Assert.Equal(ExitCodes.Ok, _program.Run("salvage", "log0", "events", "-to", cut));
        Assert.Equal("abandoned", (string?)JsonNode.Parse(_program.Out)!["value"]);
        Assert.True(Verify("log0").GetProperty("restorable").GetBoolean());

        string[] removal = ["members", "remove", "log0", "-servers", cluster.ClientAddress];
        Assert.Equal(ExitCodes.Failed, _program.Run(removal));
        Assert.Contains("log0 may hold the only copy", _program.Error);
        Assert.Equal(ExitCodes.Ok, _program.Run([.. removal, "-i-accept-data-loss"]));
    }

    [Fact]
    public async Task A_logger_leaves_without_consent_once_a_new_one_has_copied_its_history()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        using var old = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join));
        await store.Topic("events").PublishAsync("oldest");
        AwaitCopy(old, "a", "events", 1);
        await store.Topic("events").TrimAsync(TopicPosition.End);
        string[] removal = ["members", "remove", "log0", "-servers", cluster.ClientAddress];
        Assert.Equal(ExitCodes.Failed, _program.Run(removal));

        using var next = new RunningLogger(
            RunningLogger.Cluster("log1", Folder("log1"), cluster.Join) with { Upstream = "log0" });
        Waiting.Poll(() => _program.Run(removal) == ExitCodes.Ok, "the old Logger may leave");

        Assert.Equal(["oldest"], await ReadAsync(store, "events", 1));
    }

    [Fact]
    public async Task A_restore_refuses_a_log_that_has_lost_its_end_and_verify_calls_that_damage()
    {
        using (var cluster = new RunningReplica("a", Folder("a")))
        {
            await cluster.SetAsync(0, 5);
            using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join));
            Waiting.Until(() => logger.View.Statuses is [{ State: "live" }], "the logger is live");
            Assert.Equal(ExitCodes.Ok, _program.Run("backup", "-out", "backup", "-servers", cluster.ClientAddress));
        }
        foreach (string name in (string[])["log0", "backup"])
        {
            string file = SampleLog.Segments(Folder(name))[^1];
            SampleLog.Damage(file, Array.FindLastIndex(File.ReadAllBytes(file), one => one != 0));

            JsonElement verdict = Verify(name, ExitCodes.Corruption);
            Assert.Contains("damaged or missing", verdict.GetProperty("message").GetString());
            Assert.Equal(ExitCodes.Corruption, ToolRun.Of("dump", Folder(name)).Code);
            Assert.Equal(ExitCodes.Failed, _program.Run("restore", name, "-data", $"{name}-n0", "-id", "n0"));
            Assert.False(Directory.Exists(Folder($"{name}-n0")));
            Restore(name, "-data", $"{name}-n0", "-id", "n0", "-to", $"{LastIndexOf(name)}");
        }
    }

    [Fact]
    public async Task A_backup_keeps_its_copy_but_fails_while_no_leader_confirms_its_end()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await cluster.SetAsync(0, 5);
        using (var second = new RunningReplica("b", Folder("b"), cluster))
        {
            await cluster.UntilAsync(
                status => status.Members.Count(one => one.Member.Kind == Member.Types.Kind.Voter) == 2, "b votes");
        }
        await cluster.UntilAsync(status => status.Role != "leader", "it has lost its majority");

        int code = _program.Run("backup", "-out", "backup", "-servers", cluster.ClientAddress);

        Assert.Equal(ExitCodes.CheckFailed, code);
        Assert.Contains("no leader has confirmed", _program.Error);
        Assert.DoesNotContain("verified", _program.Out);
        Assert.Equal(5, (int)Restore("backup", "-data", "n0", "-id", "n0")["keys"]!);
    }

    [Fact]
    public async Task A_backup_whose_last_run_broke_off_needs_the_index_and_fails_verify()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await cluster.SetAsync(0, 5);
        Assert.Equal(ExitCodes.Ok, _program.Run("backup", "-out", "backup", "-servers", cluster.ClientAddress));
        ulong last = LastIndexOf("backup");
        new UnfinishedBackup(new(last + 9), HasCompleteRun: true).Write(new PosixStorage(Folder("backup")));

        Assert.Equal("incomplete", Verify("backup", ExitCodes.CheckFailed).GetProperty("verdict").GetString());
        Assert.Equal(ExitCodes.Failed, _program.Run("restore", "backup", "-data", "n0", "-id", "n0"));
        Assert.Contains($"add -to {last}", _program.Error);
        Restore("backup", "-data", "n0", "-id", "n0", "-to", $"{last}");
    }

    [Fact]
    public async Task A_history_that_has_lost_messages_is_inherited_only_by_consent()
    {
        using (var cluster = new RunningReplica("a", Folder("a"), change: RunningReplica.CutsLog))
        {
            await using var store = Connect(cluster);
            LoggerCluster log0 = RunningLogger.Cluster("log0", Folder("log0"), cluster.Join);
            await store.Topic("events").PublishAsync("oldest");
            using (var first = new RunningLogger(log0))
                AwaitCopy(first, "a", "events", 1);
            await store.Topic("events").TrimAsync(TopicPosition.End);
            await CutLogAsync(cluster, beyond: LastIndexOf("a") + 1);
            using var second = new RunningLogger(log0);
            AwaitCopy(second, "a", "events", 1);
        }
        File.Delete(Assert.Single(MessageFilesOf("log0")));
        string[] words = ["log0", "-data", "new/n0", "-id", "n0", "-inherit", "-logger", "log7"];

        Assert.Equal(ExitCodes.Corruption, _program.Run(["restore", .. words]));
        Assert.Contains("add -allow-missing", _program.Error);
        Assert.False(Directory.Exists(Folder("new")));

        Assert.False((bool)Restore([.. words, "-allow-missing"])["complete"]!);
        Assert.Equal("log7", LogFolder.Open(Folder("new/log7")).Identity!.NodeId);
    }

    [Fact]
    public async Task Inheriting_shares_the_closed_files_and_takes_from_the_log_what_the_archive_has_lost()
    {
        await RecordFilesAsync(5);
        string[] old = MessageFilesOf("log0");
        File.Delete(old[1]);
        Dictionary<string, string> before = HashesOf("log0");

        JsonNode result = Restore("log0", "-data", "new/n0", "-id", "n0", "-inherit");

        Assert.Equal(before, HashesOf("log0"));
        Assert.True((bool)result["complete"]!);
        Assert.Equal(5, Verify("new/log0", ExitCodes.CheckFailed).GetProperty("messages").GetInt32());
        string[] inherited = MessageFilesOf("new/log0");
        // A link onto a name that exists tells whether both are the same file.
        LinkOutcome shared = OperatingSystem.IsLinux() ? LinkOutcome.Existed : LinkOutcome.Failed;
        Assert.Equal(shared, LibC.Link(old[2], inherited[2]));
        Assert.NotEqual(LinkOutcome.Existed, LibC.Link(old[4], inherited[4]));
    }

    [Fact]
    public async Task Inheriting_takes_from_the_log_what_the_archive_lacks_of_deleted_topics()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        LoggerCluster log0 = RunningLogger.Cluster("log0", Folder("log0"), cluster.Join);
        await store.Topic("known").PublishAsync("copied");
        using (var first = new RunningLogger(log0))
            AwaitCopy(first, "a", "known", 1);
        string[] archive = [Folder("log0/archive"), .. Directory.GetFiles(Folder("log0/topics"))];
        Dictionary<string, byte[]> lagging = archive.ToDictionary(path => path, File.ReadAllBytes);
        foreach (string name in (string[])["known", "unknown"])
        {
            await store.Topic(name).PublishAsync("only in the log");
            await store.Topic(name).DeleteAsync();
        }
        using (var second = new RunningLogger(log0))
            second.WaitFor("log0", LastIndexOf("a"));
        Array.ForEach(Directory.GetFiles(Folder("log0/topics")), File.Delete);
        foreach ((string path, byte[] bytes) in lagging)
            File.WriteAllBytes(path, bytes);

        Assert.True((bool)Restore("log0", "-data", "new/n0", "-id", "n0", "-inherit")["complete"]!);

        var inherited = FolderArchive.Open(new PosixStorage(Folder("new/log0")), default);
        Assert.Equal(
            ["known 2", "unknown 1"],
            inherited.ReadablePartitions.Select(one => $"{inherited.NameOf(one.Files)} {one.Tail?.Content.End}"));
    }

    [Fact]
    public async Task An_heir_knows_what_was_purged_also_in_deleted_topics()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        await using var client = new ChorusClient(Waiting.PatientOptions(cluster.ClientAddress));
        Assert.True((await client.WriteAsync(CommandVersions.Enable(CommandVersions.Purges))).IsOk);
        using (var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join)))
        {
            foreach (string name in (string[])["deleted", "live"])
            {
                await store.Topic(name).PublishAsync("purged");
                await store.Topic(name).PublishAsync("kept");
                AwaitCopy(logger, "a", name, 2);
                TopicStep purge = new() { Kind = TopicStep.Types.Kind.Trim, Topic = name, Offset = 1, Purges = true };
                Assert.True((await client.WriteAsync(TopicCommand.Write(purge))).IsOk);
            }
            await store.Topic("deleted").DeleteAsync();
            logger.WaitFor("log0", LastIndexOf("a"));
        }

        Restore("log0", "-data", "new/n0", "-id", "n0", "-inherit");

        var inherited = FolderArchive.Open(new PosixStorage(Folder("new/log0")), default);
        Assert.Equal(
            ["deleted 1", "live 1"],
            inherited.ReadablePartitions.Select(one => $"{inherited.NameOf(one.Files)} {one.Purged}"));
    }

    [Fact]
    public async Task Messages_that_a_running_logger_gets_during_a_restore_are_no_shortfall()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join));
        await store.Topic("orders").PublishAsync("before");
        AwaitCopy(logger, "a", "orders", 1);
        LoggerRestore restore = LoggerRestore.Of(Folder("log0"), terminal: null!, default)!;
        restore.ListMessages();
        ReplayedState state = StateReplay.Run(Folder("log0"), to: null, withUncommitted: false, default);
        await store.Topic("orders").PublishAsync("meanwhile");
        AwaitCopy(logger, "a", "orders", 2);

        restore.Compare(state);

        Assert.Null(restore.Shortfall(state));
        Assert.False(restore.HasLostWrites);
    }

    [Fact]
    public async Task Salvaged_messages_return_to_their_own_topics_in_the_order_of_time()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join));
        int Run(string input, params string[] words) =>
            _program.RunWithInput(input, [.. words, "-servers", cluster.ClientAddress]);
        Assert.Equal(ExitCodes.Ok, Run("", "topic", "create", "orders", "-partitions", "2"));
        string cut = $"{LastIndexOf("a")}";
        Assert.Equal(ExitCodes.Ok, Run("", "publish", "orders", "placed", "-key", "k", "-partition", "1"));
        Assert.Equal(ExitCodes.Ok, Run("", "publish", "orders", "paid", "-key", "k", "-partition", "0"));
        // As large as only Kafka's producers and .NET can make it.
        string refund = new('r', 1_500_000);
        await store.Topic("refunds").PublishAsync(refund);
        AwaitCopy(logger, "a", "refunds", 1);
        Waiting.Until(() => logger.View.DescribeTopic("orders")!.Partitions.All(one => one.End == 1), "it has all");
        Assert.Equal(ExitCodes.Ok, _program.Run("salvage", "log0", "-to", cut));
        string lines = _program.Out;
        await store.Topic("orders").DeleteAsync();

        Assert.Equal(ExitCodes.Usage, Run(lines, "publish", "other", "-json"));
        Assert.Contains("was salvaged from another topic", _program.Error);
        Assert.Equal(ExitCodes.Ok, Run(lines, "publish", "-json"));

        Assert.Equal(["placed", "paid"], await ReadAsync(store, "orders", 2));
        Assert.Equal([refund, refund], await ReadAsync(store, "refunds", 2));

        Assert.Equal(ExitCodes.Ok, _program.Run("salvage", "log0", "refunds", "-to", cut));
        Assert.Equal(ExitCodes.Ok, Run(_program.Out, "publish", "copies", "-json"));
        Assert.Equal([refund], await ReadAsync(store, "copies", 1));
    }

    [Fact]
    public async Task Boot_from_a_loggers_folder_gives_the_history_to_the_first_logger_and_lets_the_nodes_serve_it()
    {
        await RecordFilesAsync(1);
        BootRestore restore = new BootRestore("log0", Cluster: null, To: null).Locate(_program.Folder);
        ClusterPlan plan = new BootRequest(1) { Restore = restore }.NewPlan();
        ClusterPlan withoutLogger = new BootRequest(1) { Loggers = 0, Restore = restore }.NewPlan();

        Assert.Equal(["-history"], plan.Flags);
        Assert.Equal(ServerProcess.Logger(0), restore.HeirIn(plan));
        Assert.Equal(["restore", Folder("log0"), "-inherit"], restore.Arguments(plan));
        Assert.Equal("-logger=log0", (restore with { OldLogger = "log7" }).Arguments(plan)[^1]);
        Assert.Equal(["restore", Folder("log0")], restore.Arguments(withoutLogger));
    }

    // A process, because a keyring is process-wide.
    [Fact]
    public async Task A_restore_that_has_a_keyring_marks_data_that_does_not_show_one()
    {
        await RecordFilesAsync(1);
        using var client = new ProgramProcess("Client");

        client.Launch(["restore", Folder("log0"), "-data", Folder("n0"), "-id", "n0", "-keyring", Folder("keys")]);

        Assert.Equal(0, client.AwaitExit());
        Assert.Throws<ChorusException>(() => KeyringMarker.Check(Folder("n0"), keyring: null, TokenRule.Unneeded));
    }

    [Theory]
    [InlineData(KeyringMarker.Name)]
    [InlineData(RecordedServerKeys.Name)]
    public async Task What_is_restored_from_an_encrypted_cluster_needs_a_keyring_too(string trace)
    {
        await RecordFilesAsync(1);
        File.WriteAllText(Path.Combine(Folder("log0"), trace), "");
        BootRestore restore = new BootRestore("log0", Cluster: null, To: null).Locate(_program.Folder);

        Restore("log0", "-data", "n0", "-id", "n0");

        Assert.Throws<ChorusException>(() => KeyringMarker.Check(Folder("n0"), keyring: null, TokenRule.Unneeded));
        KeyringMarker.Check(Folder("n0"), keyring: "keys", TokenRule.Implied);
        Assert.Throws<ChorusException>(() => new BootRequest(1) { Restore = restore }.NewPlan());
        Assert.NotEmpty(new BootRequest(1) { Restore = restore, Keyring = "keys" }.NewPlan().Keyring);
    }

    [Fact]
    public async Task The_line_that_starts_a_restored_node_can_be_pasted()
    {
        await RecordFilesAsync(1);
        Directory.CreateDirectory(Folder("bin"));
        File.WriteAllBytes(Folder("bin/Kvstore"), []);

        Assert.Equal(ExitCodes.Ok, _program.Run("restore", "log0", "-data", "R&D's disk/n0", "-id", "n0"));

        string line = _program.Out.Split('\n').Single(one => one.StartsWith("start it: ", StringComparison.Ordinal));
        Assert.Equal(["-data", Folder("R&D's disk/n0"), "-hjoin", ":13000"], ShellWords.Split(line)[0][^4..]);
        Assert.StartsWith("start it: bin/Kvstore -id", line, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_inherited_folder_is_never_overwritten_and_joins_no_other_cluster()
    {
        await RecordFilesAsync(1);
        Assert.Equal(ExitCodes.Failed, _program.Run("restore", "log0", "-data", "n0", "-id", "n0", "-inherit"));
        Assert.Contains("Name another place with -logfolder", _program.Error);
        Assert.False(Directory.Exists(Folder("n0")));
        Assert.Equal(ExitCodes.Usage, _program.Run("restore", "log0", "-data", "n0", "-id", "n0", "-logfolder", "x"));
        Assert.Equal(ExitCodes.Usage, _program.Run("restore", "log0", "-data", "x/log0", "-id", "n0", "-inherit"));
        JsonNode tried = Restore("log0", "-data", "n0", "-id", "n0", "-inherit", "-logfolder", "new", "-dry-run");
        Assert.Null(tried["lost_messages"]);
        Assert.Contains("does not read the history", _program.Error);
        Assert.False(Directory.Exists(Folder("new")));
        Restore("log0", "-data", "n0", "-id", "n0", "-inherit", "-logfolder", "new");

        using var other = new RunningReplica("b", Folder("b"));
        using var heir = new RunningLogger(RunningLogger.Cluster("log0", Folder("new/log0"), other.Join));
        Assert.Equal(ExitCodes.Failed, heir.WaitForEnd());
    }

    [Fact]
    public async Task No_node_can_start_from_a_restore_that_has_not_finished_inheriting()
    {
        await RecordFilesAsync(1);
        File.WriteAllText(Folder("file"), "");

        int code = _program.Run("restore", "log0", "-data", "n0", "-id", "n0", "-inherit", "-logfolder", "file");

        Assert.NotEqual(ExitCodes.Ok, code);
        Assert.Contains("-inherit has failed", _program.Error);
        Assert.False(Directory.Exists(Folder("n0")));
    }

    [LinuxFact]
    public async Task A_restore_that_fails_at_its_last_step_takes_the_inherited_folder_away_again()
    {
        await RecordFilesAsync(1);
        // The new Logger's folder thus takes the name that the data directory is to get at the end.
        Directory.CreateSymbolicLink(Folder("alias"), _program.Folder);
        string[] before = [.. Directory.GetFileSystemEntries(_program.Folder).Order()];

        int code = _program.Run(
            "restore", "log0", "-data", "new/n0", "-id", "n0", "-inherit", "-logfolder", "alias/new/n0");

        Assert.NotEqual(ExitCodes.Ok, code);
        Assert.Equal(before, Directory.GetFileSystemEntries(_program.Folder).Order());
    }

    [Fact]
    public async Task Verify_says_that_a_new_logger_cannot_restore_before_it_has_the_messages()
    {
        using var cluster = new RunningReplica("a", Folder("a"), change: RunningReplica.CutsLog);
        await using var store = Connect(cluster);
        await store.Topic("orders").PublishAsync("in the snapshot");
        await CutLogAsync(cluster, beyond: LastIndexOf("a") + 1);
        using (var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join)))
        {
            Waiting.Until(() => logger.View.Statuses is [{ State: "live" }], "the logger is live");
            Assert.Equal(1ul, EndAt(logger, "orders"));
        }
        Assert.Contains("can be restored up to index", ToolRun.Of("verify", Folder("log0")).Output);

        // This is the folder before the first message has come.
        Directory.Delete(Folder("log0/topics"), recursive: true);
        File.Delete(Folder("log0/archive"));
        JsonElement verdict = Verify("log0", ExitCodes.CheckFailed);
        Assert.False(verdict.GetProperty("restorable").GetBoolean());
        Assert.Contains("of topic orders", verdict.GetProperty("why_not_restorable").GetString());
        Assert.Equal(ExitCodes.Corruption, _program.Run("restore", "log0", "-data", "n0", "-id", "n0"));
    }

    [Fact]
    public void A_logger_of_shards_finds_the_inherited_folders_in_whichever_order_the_groups_appear()
    {
        Guid[] clusters = [Guid.NewGuid(), Guid.NewGuid()];
        foreach ((int at, Guid cluster) in clusters.Index())
        {
            using NodeDirectory directory = NodeDirectory.Open(Folder($"log0-{at + 2}"), $"log0-{at + 2}", true);
            directory.SetCluster(cluster);
        }

        Assert.Equal(3, GroupFolders.NumberFor(Folder("log0"), clusters[1], []));
        Assert.Equal(2, GroupFolders.NumberFor(Folder("log0"), clusters[0], [new(3, clusters[1], "c", false)]));
        Assert.Equal(4, GroupFolders.NumberFor(Folder("log0"), Guid.NewGuid(), []));
    }

    private static KeyValueStore Connect(RunningReplica replica)
    {
        BackupTests.WaitForLeader(replica);
        return new KeyValueStore(Waiting.PatientOptions(replica.ClientAddress));
    }

    private static async Task<string[]> ReadAsync(KeyValueStore store, string topic, int count)
    {
        using var patience = new CancellationTokenSource(Waiting.Patience);
        return await store.Topic(topic).ReadAsync<string>(TopicPosition.At(0), cancellation: patience.Token)
            .Take(count).Select(message => message.Value).ToArrayAsync();
    }

    private static ulong? EndAt(RunningLogger logger, string topic) =>
        logger.View.DescribeTopic(topic)?.Partitions[0].End;

    // Each trim makes the next message begin a file.
    private async Task RecordFilesAsync(int count)
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var store = Connect(cluster);
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), cluster.Join));
        for (int number = 1; number <= count; number++)
        {
            await store.Topic("events").PublishAsync($"event {number}");
            AwaitCopy(logger, "a", "events", (ulong)number);
            await store.Topic("events").TrimAsync(TopicPosition.End);
        }
        logger.WaitFor("log0", LastIndexOf("a"));
    }

    private Task CutLogAsync(RunningReplica cluster, ulong beyond) => Waiting.UntilAsync(
        async () =>
        {
            await cluster.SetAsync(0, 300);
            return LogFolder.Open(Folder("a")).Extent.First.Value > beyond;
        },
        "the log is cut");

    private void AwaitCopy(RunningLogger logger, string replica, string topic, ulong end)
    {
        logger.WaitFor("log0", LastIndexOf(replica));
        Waiting.Until(
            () => EndAt(logger, topic) == end && logger.View.Statuses is [{ State: "live" }], "it has the messages");
    }

    private JsonNode Restore(params string[] arguments)
    {
        int code = _program.Run(["restore", .. arguments, "-o", "json"]);
        Assert.True(code == ExitCodes.Ok, _program.Error);
        return JsonNode.Parse(_program.Out)!;
    }

    private JsonElement Verify(string name, int code = ExitCodes.Ok)
    {
        ToolRun run = ToolRun.Of("verify", Folder(name), "-o", "json");
        Assert.True(run.Code == code, run.Output);
        return run.Json[0];
    }

    private string[] MessageFilesOf(string name) =>
        [.. Directory.GetFiles(Path.Combine(Folder(name), TopicFolder.Name), "*.messages").Order()];

    private Dictionary<string, string> HashesOf(string name) =>
        Directory.GetFiles(Folder(name), "*", SearchOption.AllDirectories)
            .ToDictionary(path => path, path => Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(path))));

    private ulong LastIndexOf(string name) => LogFolder.Open(Folder(name)).Extent.Limit.Index.Value;

    private string Folder(string name) => Path.Combine(_program.Folder, name);
}
