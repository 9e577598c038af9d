using System.Buffers;
using Chorus.Client.Commands;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Log;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Compatibility;

/// <summary>Which version a command has, and when a cluster begins to write a new one.</summary>
public sealed class CommandVersionTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };

    public void Dispose()
    {
        _program.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Every_operation_and_every_kind_of_step_has_a_version()
    {
        Assert.All(Enum.GetValues<Operation>(), operation => Assert.NotNull(CommandVersions.Of(operation)));
        Assert.All(Enum.GetValues<Kind>().Skip(1), kind => Assert.NotNull(CommandVersions.Of(kind)));
    }

    [Fact]
    public void A_released_version_gains_no_steps_and_no_operations()
    {
        Assert.Equal(Enumerable.Range(1, 11), KindsOf(3));
        Assert.Equal(Enumerable.Range(12, 5), KindsOf(4));
        Assert.Equal([17, 18, 19, 20, 21, 30, 31, 32, 33], KindsOf(5));
        Assert.Equal([22, .. Enumerable.Range(34, 10)], KindsOf(6));
        Assert.Equal(
            [5, 20, 21, 30, 42, 45],
            Enum.GetValues<Operation>().Where(one => CommandVersions.Of(one) is > 0 and <= 4).Select(one => (int)one));

        static IEnumerable<int> KindsOf(byte version) =>
            Enum.GetValues<Kind>().Where(kind => CommandVersions.Of(kind) == version).Select(kind => (int)kind);
    }

    [Fact]
    public void A_command_has_the_version_of_its_newest_step_wherever_that_stands()
    {
        TopicStep[] steps = [new() { Kind = Kind.Resume, Topic = "t" }, new() { Kind = Kind.Publish, Topic = "t" }];
        var edit = new KvCommand { Operation = Operation.Edit, Key = ByteString.CopyFromUtf8("k") };
        Assert.Equal(5, new StoreCommand(TopicCommand.Write(steps)).Version);
        Assert.Equal(5, new StoreCommand(TopicCommand.Write(edit, steps)).Version);
        Assert.Equal(3, new StoreCommand(TopicCommand.Write(edit, steps[1..])).Version);
    }

    [Fact]
    public async Task A_new_cluster_has_the_newest_version_for_its_first_topic()
    {
        using var replica = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        await using ChorusClient client = Connect(replica);
        await using var store = new KeyValueStore(client);
        Assert.Equal(0, Run(replica, "command-version"));
        Assert.Equal($"command version {CommandVersions.Newest}\n", _program.Out);

        await store.PublishAsync("first", new string('x', TopicLimits.BatchBytesMax));

        Assert.Equal(TopicCompression.Producer, (await store.Topic("first").DescribeAsync())!.Compression);
        Assert.Equal(CommandVersions.Newest, (await replica.StatusAsync())!.EnabledCommandVersion);
    }

    [Fact]
    public async Task The_flag_that_stored_plans_and_units_have_is_accepted()
    {
        using var server = new RunningServer("-init-newest");
        await server.AwaitAsync("readyz");

        Assert.Equal(0, _program.Run("command-version", "-servers", server.ClientAddress, "-timeout", "30"));

        Assert.Equal($"command version {CommandVersions.Newest}\n", _program.Out);
    }

    [Theory]
    [InlineData(4, KafkaProducerFormats.Directory)]
    [InlineData(6, JobFormats.Directory)]
    [InlineData(8, ReopenFormats.Directory)]
    [InlineData(9, FifoFormats.Directory)]
    [InlineData(10, DefaultsFormats.Directory)]
    public void An_upgraded_cluster_switches_to_10_by_itself_and_to_11_only_when_told(int set, string directory)
    {
        string data = StoredFormats.Copy(set, directory, _folder.Path);
        using (var replica = new RunningReplica(FormatsWriter.Founder, data))
        {
            Assert.Equal(0, Run(replica, "topic", "create", "new"));
            Assert.Equal(0, Run(replica, "command-version", "5", "-yes"));
            Assert.Equal("command version 10\n", _program.Out);
            Run(replica, "doctor");
            Assert.Contains("command version 10; Client command-version 11", _program.Out, StringComparison.Ordinal);

            Assert.Equal(2, Run(replica, "command-version", "11"));
            Assert.Contains("cannot go back to 0.12.0", _program.Error, StringComparison.Ordinal);
            Assert.Equal(0, Run(replica, "command-version", "11", "-yes"));
        }
        using var restarted = new RunningReplica(FormatsWriter.Founder, data);
        Assert.Equal(0, Run(restarted, "set", "k", "v"));
        Assert.Equal(0, Run(restarted, "command-version"));
        Assert.Equal("command version 11\n", _program.Out);
    }

    [Fact]
    public void A_worker_that_asks_for_order_fails_at_a_queue_that_keeps_none_even_without_jobs()
    {
        using var replica = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        string[] work = ["work", "idle", "-consumer", "ledger", "-fifo", "-servers", replica.ClientAddress];
        Assert.Equal(0, Run(replica, "topic", "create", "idle"));
        Assert.Equal(0, Run(replica, "consumer", "set", "idle", "ledger", "-shared"));

        Assert.NotEqual(0, _program.Run([.. work, "-stop-at-end", "--", "true"]));

        Assert.Contains("is not a FIFO queue", _program.Error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(CommandVersions.Automatic)]
    [InlineData(CommandVersions.Newest)]
    public async Task A_new_shard_takes_the_version_of_its_store(byte version)
    {
        using var home = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        using var shard = new RunningReplica("b", Path.Combine(_folder.Path, "b"));
        await using ChorusClient client = Connect(home);
        Assert.True((await client.WriteAsync(CommandVersions.Enable(version))).IsOk);
        Assert.Equal(0, Run(home, "shards", "init", "a"));

        Assert.Equal(0, Run(home, "shards", "join", "b", shard.ClientAddress));

        Assert.Equal(version, (await shard.StatusAsync())!.EnabledCommandVersion);
    }

    [Fact]
    public async Task A_cluster_with_a_newer_version_joins_only_after_the_store_has_switched()
    {
        using var home = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        using var shard = new RunningReplica("b", Path.Combine(_folder.Path, "b"));
        await using ChorusClient client = Connect(home);
        Assert.True((await client.WriteAsync(CommandVersions.Enable(CommandVersions.Automatic))).IsOk);
        Assert.Equal(0, Run(home, "shards", "init", "a"));
        Assert.Equal(0, Run(shard, "topic", "create", "trial"));
        Assert.Equal(0, Run(shard, "topic", "delete", "trial"));

        Assert.NotEqual(0, Run(home, "shards", "join", "b", shard.ClientAddress));

        Assert.Contains("Client command-version 11 -yes", _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, Run(home, "command-version", "11", "-yes"));
        Assert.Equal(0, Run(home, "shards", "join", "b", shard.ClientAddress));
    }

    [Theory]
    [InlineData(5, SnapshotSection.Version9)]
    [InlineData(9, SnapshotSection.Version9)]
    [InlineData(10, SnapshotSection.Version10)]
    [InlineData(11, SnapshotSection.Version11)]
    public void Only_the_newest_version_marks_snapshots_as_too_new(byte version, SnapshotSection section)
    {
        var store = new KvStateMachine();
        Assert.Equal(Code.BadRequest, store.Validate(CommandVersions.Enable(CommandVersions.Newest + 1), out _));
        Assert.Equal(Code.Ok, store.Apply(new(1), 1, CommandVersions.Enable(version), new ArrayBufferWriter<byte>()));
        Assert.Equal(section, store.BeginSnapshot().Section);
    }

    [Fact]
    public void A_cluster_that_is_restored_from_an_upgraded_one_stays_below_the_newest_version()
    {
        ReplayedState state = StateReplay.Run(
            StoredFormats.Copy(4, "backup", _folder.Path), null, withUncommitted: false, default);
        var founder = new Chorus.Raft.Member(new NodeId("a"), 0, MemberKind.Voter, "a:12000", "a:11000");
        Guid restored = RestoredDirectory.Create(Path.Combine(_folder.Path, "restored"), founder, state);
        Assert.Equal(CommandVersions.Automatic, ClusterIds.FoundingVersionOf(restored));
        Assert.Equal(CommandVersions.Newest, ClusterIds.FoundingVersionOf(ClusterIds.Draw()));
    }

    [Theory]
    [InlineData(127, true)]
    [InlineData(128, false)]
    public void Readers_of_keys_take_the_reserved_sections_of_a_future_snapshot(byte section, bool isRead)
    {
        var storage = new PosixStorage(StoredFormats.Copy(4, "replica", _folder.Path));
        string name = SnapshotNames.Of(new LogIndex(FormatsWriter.SnapshotIndex));
        SnapshotHeader header = SnapshotReader.Verify(storage, name).Header;
        storage.Delete(name);
        using (SnapshotWriter writer = SnapshotWriter.Begin(storage, header))
        {
            writer.Add((SnapshotSection)section, [1, 2, 3]);
            writer.Finish(0);
        }

        Assert.Throws<NodeDirectoryException>(() => SnapshotReader.Verify(storage, name));
        using SnapshotReader reader = SnapshotReader.OpenForKeys(storage, name);
        Assert.Equal(isRead, Record.Exception(() => reader.VerifyRest()) is null);
    }

    private int Run(RunningReplica replica, params string[] words) =>
        _program.Run([.. words, "-servers", replica.ClientAddress, "-timeout", "30"]);

    private static ChorusClient Connect(RunningReplica replica) =>
        new(new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = Waiting.Patience });
}
