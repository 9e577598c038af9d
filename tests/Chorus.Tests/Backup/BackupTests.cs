using System.Globalization;
using System.Text;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Log;
using Member = Chorus.Raft.Member;

namespace Chorus.Tests.Backup;

/// <summary>Backups of running replicas, and clusters that begin from them.</summary>
public sealed class BackupTests : IDisposable
{
    private static readonly SnapshotOptions Often = new() { EveryBytes = 300_000, KeepBytes = 0, KeepMicros = 0 };
    private static readonly byte[] Value = [.. Enumerable.Repeat((byte)'v', 20_000)];
    private static readonly HostEndpoint[] Endpoints = FreePorts.Endpoints(5);
    private static readonly Member Founder = new(
        new NodeId("new0"), 0, MemberKind.Voter, Endpoints[1].ToString(), Endpoints[0].ToString(),
        TransferAddress: Endpoints[2].ToString(), FeedAddress: Endpoints[3].ToString());

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_backup_is_continued_and_a_new_cluster_begins_from_it(bool onDisk)
    {
        using RunningReplica a = Start("a", onDisk);
        await WriteAsync(a, 0, 30);
        BackupResult first = BackUp(a);
        Assert.True(first.IsEqual);
        Assert.False(first.IsIncremental);
        await WriteAsync(a, 20, 40);
        BackupResult second = BackUp(a);
        Assert.True(second.IsEqual);
        Assert.True(second.IsIncremental);
        Assert.Equal(first.Last.Next, second.From);
        Assert.Equal((LogIndex.Zero, 40), (second.FetchedSnapshot, second.State.Store.Count));

        Guid cluster = RestoredDirectory.Create(Folder("new0"), Founder, second.State);
        Assert.NotEqual(second.ClusterId, cluster);
        using RunningReplica restored = Start("new0", onDisk, endpoints: Endpoints);
        Status status = await restored.UntilAsync(status => status.Role == "leader", "it leads");
        Assert.Equal(cluster, new Guid(status.ClusterId.Span));
        Assert.Equal(second.Digest, status.Digest);
        using RunningReplica other = Start("new1", onDisk, restored);
        await other.UntilAsync(status => status.Digest == second.Digest, "another one joins and has the state");
        await WriteAsync(restored, 40, 41);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_log_that_was_cut_is_backed_up_from_a_snapshot_and_so_is_what_was_missed(bool endsAtSnapshot)
    {
        using RunningReplica a = Start("a", onDisk: false, snapshots: Often);
        if (endsAtSnapshot)
            await WriteUntilSnapshotAsync(a);
        else
        {
            await FillUntilCutAsync(a, 1);
            await WriteAsync(a, 0, 1);
        }
        BackupResult first = BackUp(a);
        Assert.True(first.IsEqual);
        Assert.True(first.FetchedSnapshot > LogIndex.Zero);
        Assert.True(!endsAtSnapshot || first.FetchedSnapshot == first.Last);
        await FillUntilCutAsync(a, 4);
        BackupResult second = BackUp(a);
        Assert.True(second.IsEqual);
        Assert.True(second.FetchedSnapshot > first.Last);
        Assert.True(second.IsIncremental);
        // The older state is still there.
        ReplayedState before = StateReplay.Run(Folder("backup"), first.FetchedSnapshot, false, default);
        Assert.Equal(first.FetchedSnapshot, before.Last.Index);
        ReplayedState last = StateReplay.Run(Folder("backup"), first.Last, false, default);
        Assert.Equal(first.State.Store.Digest, last.Store.Digest);
        Moment time = Moment.TimeOf(first.State.Last.TimeMicros + 1);
        ChorusException gap =
            Assert.Throws<ChorusException>(() => FolderMoments.FindState(LogFolder.Open(Folder("backup")), time));
        Assert.Contains($"-to {first.Last}", gap.Cure, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Sessions_go_into_the_backup_and_into_the_new_cluster()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await using var client = new ChorusClient(Waiting.PatientOptions(a.ClientAddress));
        Assert.True((await new KvClient(client).IncrementAsync(Key(0), 1)).IsSuccess);
        ReplayedState state = BackUp(a).State;
        Assert.Equal(1, state.Sessions.Count);
        RestoredDirectory.Create(Folder("new0"), Founder, state);
        ReplayedState restored = StateReplay.Run(Folder("new0"), null, withUncommitted: false, default);
        Assert.Equal(state.Sessions.Digest, restored.Sessions.Digest);
        Assert.Equal(state.Store.Digest, restored.Store.Digest);
    }

    [Fact]
    public async Task Each_restore_of_one_backup_begins_above_the_indexes_of_the_one_before()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 1);
        ReplayedState state = BackUp(a).State;
        ulong RestoreInto(string name)
        {
            RestoredDirectory.Create(Folder(name), Founder, state);
            return StateReplay.Run(Folder(name), null, withUncommitted: false, default).Last.Index.Value;
        }
        ulong first = RestoreInto("first");
        Assert.InRange(RestoreInto("second"), first + 1, 1ul << 52);
    }

    [Theory]
    [InlineData(100, 1_800_000_000_000_000, 1_800_000_000_000_000)]
    [InlineData(1_799_999_999_000_000, 1_800_000_000_000_000, 1_800_000_000_000_000)]
    [InlineData(100, 7, 107 + (1ul << 32))]
    [InlineData(100, long.MaxValue, 100 + (1ul << 32))]
    public void A_restore_begins_at_the_clock_unless_that_is_evidently_wrong(ulong last, long clock, ulong first) =>
        Assert.Equal(first, RestoredDirectory.FirstIndex(new LogIndex(last), clock).Value);

    [Fact]
    public async Task The_state_of_an_earlier_index_is_made_on_request()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 10);
        BackupResult all = BackUp(a);
        ReplayedState earlier = StateReplay.Run(
            Folder("backup"), new LogIndex(all.Last.Value - 4), withUncommitted: false, default);
        Assert.Equal((6, 4ul), (earlier.Store.Count, earlier.LeftOut));
        ChorusException late = Assert.Throws<ChorusException>(
            () => StateReplay.Run(Folder("backup"), all.Last.Next, false, default));
        Assert.Equal("not_there", late.Code);
    }

    [Fact]
    public async Task A_backup_of_another_cluster_is_not_continued()
    {
        using RunningReplica a = Start("a", onDisk: false);
        using RunningReplica b = Start("b", onDisk: false);
        await WriteAsync(a, 0, 3);
        await WriteAsync(b, 0, 3);
        BackUp(a);
        string[] before = Directory.GetFiles(Folder("backup"));
        Assert.Throws<NodeDirectoryException>(() => BackUp(b));
        Assert.Equal(before.Order(), Directory.GetFiles(Folder("backup")).Order());
        Assert.Equal(3, StateReplay.Run(Folder("backup"), null, false, default).Store.Count);
    }

    [Fact]
    public async Task A_backup_that_broke_off_is_not_restored_as_a_whole_one()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 3);
        LogIndex end = BackUp(a).Last;
        var storage = new PosixStorage(Folder("backup"));
        ReplayedState Replay(LogIndex? to) => StateReplay.Run(Folder("backup"), to, false, default);
        Assert.Null(Replay(null).Warning);

        new UnfinishedBackup(end.Next, HasCompleteRun: true).Write(storage);
        Assert.Contains("incomplete", Replay(null).Warning, StringComparison.Ordinal);
        new UnfinishedBackup(end.Next, HasCompleteRun: false).Write(storage);
        Assert.Equal("incomplete_backup", Assert.Throws<ChorusException>(() => Replay(null)).Code);
        Assert.Equal(3, Replay(end).Store.Count);

        await WriteAsync(a, 3, 5);
        Assert.Null(BackUp(a).State.Warning);
        Assert.False(storage.Exists("unfinished"));
    }

    [Fact]
    public async Task A_refused_backup_names_its_own_flag()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 1);
        Directory.CreateDirectory(Path.Combine(Folder("backup"), "photos"));
        Assert.Contains("-out", Assert.Throws<NodeDirectoryException>(() => BackUp(a)).Cure, StringComparison.Ordinal);
    }

    [Fact]
    public async Task What_stands_in_a_directory_is_never_overwritten()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 3);
        BackupResult result = BackUp(a);
        Directory.CreateDirectory(Folder("used"));
        File.WriteAllText(Path.Combine(Folder("used"), "precious"), "yes");
        ChorusException refused = Assert.Throws<ChorusException>(
            () => RestoredDirectory.Create(Folder("used"), Founder, result.State));
        Assert.Equal("not_empty", refused.Code);
        Assert.Equal(["precious"], Directory.GetFiles(Folder("used")).Select(Path.GetFileName));
        Assert.False(Directory.Exists(Folder("used") + ".unfinished"));

        // The root of a new volume is empty, and stays where it is.
        string lost = Directory.CreateDirectory(Path.Combine(Folder("volume"), "lost+found")).FullName;
        Guid restored = RestoredDirectory.Create(Folder("volume"), Founder, result.State);
        Assert.Equal([lost], Directory.GetDirectories(Folder("volume")));
        using NodeDirectory opened = NodeDirectory.Open(Folder("volume"), Founder.Id.Value);
        Assert.Equal(restored, opened.ClusterId);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_restore_leaves_only_the_files_of_a_node_that_was_started_too_early(bool exists)
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 3);
        string data = Folder("new/n0");
        if (exists)
            Directory.CreateDirectory(data);
        string identity = Path.Combine(data, NodeDirectory.IdentityName);

        Assert.ThrowsAny<IOException>(() => RestoredDirectory.Create(data, Founder, BackUp(a).State, _ =>
        {
            Directory.CreateDirectory(data);
            File.WriteAllText(identity, "of that node");
        }));

        Assert.Equal([data, identity], Directory.GetFileSystemEntries(Folder("new"), "*", SearchOption.AllDirectories));
        Assert.Equal("of that node", File.ReadAllText(identity));
    }

    [Fact]
    public async Task A_failed_restore_removes_the_parents_that_it_has_made_and_no_other()
    {
        using RunningReplica a = Start("a", onDisk: false);
        await WriteAsync(a, 0, 3);
        Directory.CreateDirectory(Folder("disk"));

        Assert.Throws<OperationCanceledException>(() => RestoredDirectory.Create(
            Folder("disk/chorus/data/n0"), Founder, BackUp(a).State, _ => throw new OperationCanceledException()));

        Assert.Empty(Directory.GetFileSystemEntries(Folder("disk")));
    }

    [Fact]
    public async Task A_damaged_snapshot_is_passed_over_where_the_log_leads_on_from_an_older_one()
    {
        using RunningReplica a = Start("a", onDisk: false, snapshots: Often);
        await FillUntilCutAsync(a, 1);
        BackupResult first = BackUp(a);
        await FillUntilCutAsync(a, 4);
        BackupResult second = BackUp(a);
        FlipLastByte(Path.Combine(Folder("backup"), SnapshotNames.Of(second.FetchedSnapshot)));
        Assert.Throws<LogCorruptionException>(
            () => StateReplay.Run(Folder("backup"), second.FetchedSnapshot, false, default));
        ReplayedState older = StateReplay.Run(Folder("backup"), first.FetchedSnapshot, false, default);
        Assert.Equal(first.FetchedSnapshot, older.Last.Index);
    }

    [Fact]
    public async Task What_a_survivor_alone_has_counts_only_in_a_forced_recovery()
    {
        using (RunningReplica a = Start("a", onDisk: false))
            await WriteAsync(a, 0, 5);
        LogIndex end = AppendUncommitted(Folder("a"));
        ReplayedState certain = StateReplay.Run(Folder("a"), null, withUncommitted: false, default);
        Assert.Equal((5, 1ul), (certain.Store.Count, certain.LeftOut));
        ReplayedState all = StateReplay.Run(Folder("a"), null, withUncommitted: true, default);
        Assert.Equal((6, end), (all.Store.Count, all.Last.Index));
    }

    // As a power loss leaves it: on this disk, and nobody has said that it is committed.
    private static LogIndex AppendUncommitted(string path)
    {
        using NodeDirectory directory = NodeDirectory.Open(path, "a");
        using RecordLog log = RecordLog.Open(
            directory.Storage, new InlineDiskExecutor(), new LogOptions(), directory.ClusterId);
        HardState state = log.Recovered.HardState;
        log.SaveHardState(state with { Commit = log.LastIndex });
        LogIndex index = log.Append(
            state.Term, RecordKind.Command, log.LastTimeMicros,
            KvClient.Encode(KvCommand.Types.Operation.Set, Key(99), Value));
        while (log.DurableIndex < index)
        {
            log.Flush();
            while (log.TryTakeCompletion(out LogCompletion completion))
                Assert.Null(completion.Error);
        }
        return index;
    }

    /// <summary>Waits until a replica leads.</summary>
    internal static void WaitForLeader(RunningReplica replica) =>
        replica.UntilAsync(status => status.Role == "leader", "it leads").GetAwaiter().GetResult();

    private static void FlipLastByte(string path)
    {
        byte[] bytes = File.ReadAllBytes(path);
        bytes[^30] ^= 1;
        File.WriteAllBytes(path, bytes);
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);

    private RunningReplica Start(
        string id, bool onDisk, RunningReplica? join = null, SnapshotOptions? snapshots = null,
        HostEndpoint[]? endpoints = null) => new(
        id, Folder(id), join, slots: onDisk ? new SlotGeometry(64, 32 << 10) : null, snapshots: snapshots,
        segmentBytes: 400_000, endpoints: endpoints);

    // The last of these writes makes the first snapshot due.
    private async Task WriteUntilSnapshotAsync(RunningReplica replica)
    {
        await WriteAsync(replica, 0, (int)(Often.EveryBytes / Value.Length));
        int probes = 0;
        Waiting.Poll(
            () => BackUp(replica, $"probe{probes++}") is var probe && probe.FetchedSnapshot == probe.Last,
            "the replica serves a snapshot of its last write");
    }

    private BackupResult BackUp(RunningReplica source, string folder = "backup")
    {
        using var context = new ZmqContext();
        return new BackupRun(
            new BackupOptions
            {
                Sources = [source.Transfer],
                Servers = [source.Client],
                Directory = Folder(folder),
            },
            default).Run(context);
    }

    private static async Task WriteAsync(RunningReplica replica, int from, int until)
    {
        await using ChorusClient client = ClientOf(replica);
        var store = new KvClient(client);
        for (int i = from; i < until; i++)
            Assert.True((await store.SetAsync(Key(i), Value)).IsSuccess);
    }

    private static async Task FillUntilCutAsync(RunningReplica replica, int cuts)
    {
        await using ChorusClient client = ClientOf(replica);
        var store = new KvClient(client);
        Status? status;
        long deadline = Environment.TickCount64 + 60_000;
        for (int i = 0; (status = await replica.StatusAsync())?.Counters["chorus_log_cuts_total"] is not { } count
            || count < (ulong)cuts; i++)
        {
            Assert.True(Environment.TickCount64 < deadline, $"{status}");
            await store.SetAsync(Key(i % 30), Value);
        }
    }

    private static byte[] Key(int i) => Encoding.ASCII.GetBytes(i.ToString(CultureInfo.InvariantCulture));

    private static ChorusClient ClientOf(RunningReplica replica) =>
        new(Waiting.PatientOptions(replica.ClientAddress) with { UseSession = false });
}
