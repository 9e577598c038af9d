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
    private static readonly byte[] OfVersion5 = TopicCommand.Write(new TopicStep
    {
        Kind = Kind.CreateConfigured,
        Topic = "new",
        Settings = new() { PartitionBytes = 1 << 20 },
    });

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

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
    public async Task A_new_cluster_switches_to_the_newest_version_at_the_first_use_of_any()
    {
        using var replica = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        await using ChorusClient client = Connect(replica);
        byte[] ofVersion4 = TopicCommand.Write(new TopicStep { Kind = Kind.NewProducer, Topic = "ids" });
        Assert.True((await client.WriteAsync(ofVersion4)).IsOk);
        Assert.Equal(4u, (await replica.StatusAsync())!.EnabledCommandVersion);

        Assert.True((await client.WriteAsync(OfVersion5)).IsOk);
        Assert.Equal(CommandVersions.Newest, (await replica.StatusAsync())!.EnabledCommandVersion);
    }

    [Theory]
    [InlineData(5)]
    [InlineData(6)]
    public async Task A_new_cluster_keeps_the_version_that_an_operator_has_chosen(byte version)
    {
        using var replica = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        await using ChorusClient client = Connect(replica);

        Assert.True((await client.WriteAsync(CommandVersions.Enable(version))).IsOk);
        Assert.True((await client.WriteAsync(OfVersion5)).IsOk);

        Assert.Equal(version, (await replica.StatusAsync())!.EnabledCommandVersion);
    }

    [Fact]
    public void A_cluster_of_an_earlier_release_gets_version_7_only_from_an_operator()
    {
        using var replica = new RunningReplica(
            FormatsWriter.Founder, StoredFormats.Copy(6, JobFormats.Directory, _folder.Path));
        using var program = new ProgramRun { Connect = ClusterAccess.Connect };
        int Run(params string[] words) => program.Run([.. words, "-servers", replica.ClientAddress, "-timeout", "30"]);

        Assert.Equal(0, Run("topic", "create", "prices-of-today", "-compact"));
        Assert.Equal(0, Run("command-version"));
        Assert.StartsWith("command version 6; Client command-version 9", program.Out, StringComparison.Ordinal);
        Assert.Equal(2, Run("command-version", "7"));
        Assert.Contains("Loggers refuse the snapshots", program.Error, StringComparison.Ordinal);
        Assert.Equal(0, Run("command-version", "7", "-yes"));
        Assert.Equal("command version 7\n", program.Out);
    }

    [Fact]
    public void A_worker_that_asks_for_order_fails_until_version_9_is_on()
    {
        using var replica = new RunningReplica(
            FormatsWriter.Founder, StoredFormats.Copy(8, ReopenFormats.Directory, _folder.Path));
        using var program = new ProgramRun { Connect = ClusterAccess.Connect };
        int Run(params string[] words) => program.Run([.. words, "-servers", replica.ClientAddress, "-timeout", "30"]);
        string[] work = ["work", "jobs", "-consumer", "ledger", "-fifo", "-servers", replica.ClientAddress];

        Assert.NotEqual(0, program.Run([.. work, "-stop-at-end", "--", "true"]));
        Assert.Contains("Client command-version 9", program.Error, StringComparison.Ordinal);
        Assert.Equal(2, Run("command-version", "9"));
        Assert.Contains("cannot go back to 0.10.0", program.Error, StringComparison.Ordinal);
        Assert.Equal(0, Run("command-version", "9", "-yes"));
        Assert.Equal(0, Run("consumer", "set", "jobs", "ledger", "-fifo"));
        Assert.Contains("fifo", program.Out, StringComparison.Ordinal);

        // A queue without jobs must not hide that it keeps no order.
        Assert.Equal(0, Run("topic", "create", "idle"));
        Assert.Equal(0, Run("consumer", "set", "idle", "ledger", "-shared"));
        work[1] = "idle";
        Assert.NotEqual(0, program.Run([.. work, "-stop-at-end", "--", "true"]));
        Assert.Contains("is not a FIFO queue", program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_upgraded_cluster_refuses_until_an_operator_has_switched_and_then_remembers_that()
    {
        string data = StoredFormats.Copy(4, KafkaProducerFormats.Directory, _folder.Path);
        using (var replica = new RunningReplica(FormatsWriter.Founder, data))
        {
            await using ChorusClient client = Connect(replica);
            ClientResult refusal = await client.WriteAsync(OfVersion5);
            Assert.Equal(Code.Refused, refusal.Code);
            Assert.Contains("Client command-version 5", refusal.Cure, StringComparison.Ordinal);

            using var program = new ProgramRun { Connect = ClusterAccess.Connect };
            Assert.Equal(2, program.Run("command-version", "5", "-servers", replica.ClientAddress));
            Assert.Contains("change readers", program.Error, StringComparison.Ordinal);
            program.Run("doctor", "-servers", replica.ClientAddress);
            Assert.Contains("command version 4; Client command-version 9", program.Out, StringComparison.Ordinal);
            Assert.Equal(0, program.Run("command-version", "5", "-yes", "-servers", replica.ClientAddress));
            Assert.Equal("command version 5\n", program.Out);
        }
        using var restarted = new RunningReplica(FormatsWriter.Founder, data);
        await using ChorusClient again = Connect(restarted);
        Assert.True((await again.WriteAsync(OfVersion5)).IsOk);
    }

    [Fact]
    public async Task A_cluster_that_is_founded_at_the_newest_version_has_it_for_its_first_topic()
    {
        using var replica = new RunningReplica(
            "a", Path.Combine(_folder.Path, "a"), change: options => options with { FoundsAtNewestVersion = true });
        await using ChorusClient client = Connect(replica);
        await using var store = new KeyValueStore(client);

        await store.PublishAsync("first", 1);

        Assert.Equal(TopicCompression.Producer, (await store.Topic("first").DescribeAsync())!.Compression);
        Assert.Equal(CommandVersions.Newest, (await replica.StatusAsync())!.EnabledCommandVersion);
    }

    [Fact]
    public void A_cluster_with_version_5_needs_the_switch_whatever_its_flags_say()
    {
        using var replica = new RunningReplica(
            FormatsWriter.Founder, StoredFormats.Copy(5, SettingsFormats.Directory, _folder.Path),
            change: options => options with { FoundsAtNewestVersion = true });
        using var program = new ProgramRun { Connect = ClusterAccess.Connect };
        int Run(params string[] words) => program.Run([.. words, "-servers", replica.ClientAddress, "-timeout", "30"]);

        Assert.NotEqual(0, Run("consumer", "pause", "orders", "mail"));
        Assert.Contains("Client command-version 6", program.Error, StringComparison.Ordinal);
        Assert.Equal(2, Run("command-version", "6"));
        Assert.Contains("no new bases", program.Error, StringComparison.Ordinal);
        Assert.Equal(0, Run("command-version", "6", "-yes"));
        Assert.Equal(0, Run("consumer", "pause", "orders", "mail"));
        Assert.Equal(0, Run("command-version", "5", "-yes"));
        Assert.Equal("command version 6\n", program.Out);
    }

    [Theory]
    [InlineData(5, SnapshotSection.Version5)]
    [InlineData(6, SnapshotSection.Version6)]
    [InlineData(7, SnapshotSection.Version7)]
    [InlineData(8, SnapshotSection.Version8)]
    [InlineData(9, SnapshotSection.Version9)]
    [InlineData(10, SnapshotSection.Version10)]
    public void The_switch_marks_snapshots_so_that_older_replicas_refuse_them(byte version, SnapshotSection section)
    {
        var store = new KvStateMachine();
        Assert.Equal(Code.BadRequest, store.Validate(CommandVersions.Enable(CommandVersions.Newest + 1), out _));
        Assert.Equal(Code.Ok, store.Apply(new(1), 1, CommandVersions.Enable(version), new ArrayBufferWriter<byte>()));
        Assert.Equal(section, store.BeginSnapshot().Section);
    }

    [Fact]
    public void A_cluster_that_is_restored_from_an_upgraded_one_also_needs_the_switch()
    {
        ReplayedState state = StateReplay.Run(
            StoredFormats.Copy(4, "backup", _folder.Path), null, withUncommitted: false, default);
        var founder = new Chorus.Raft.Member(new NodeId("a"), 0, MemberKind.Voter, "a:12000", "a:11000");
        Guid restored = RestoredDirectory.Create(Path.Combine(_folder.Path, "restored"), founder, state);
        Assert.Equal(4, ClusterIds.FoundingVersionOf(restored));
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

    private static ChorusClient Connect(RunningReplica replica) =>
        new(new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = Waiting.Patience });
}
