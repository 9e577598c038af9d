using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Log;
using Chorus.Tests.Replica;
using Member = Chorus.Common.Protocol.Member;

namespace Chorus.Tests.Hosting;

/// <summary>Replicas as processes: they cut their logs, come back from snapshots, and give them to new ones.</summary>
public sealed class SnapshotReplicaTests
{
    private static readonly SnapshotOptions Often = new() { EveryBytes = 500_000, KeepBytes = 0, KeepMicros = 0 };
    private static readonly byte[] Value = [.. Enumerable.Repeat((byte)'v', 20_000)];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_replica_whose_log_was_cut_comes_back_from_its_snapshot(bool onDisk)
    {
        using var folder = new TemporaryDirectory();
        string digest;
        using (RunningReplica a = Start("a", folder.Path, null, onDisk))
        {
            await using ChorusClient client = ClientOf(a);
            digest = await FillUntilCut(client, a);
        }
        var storage = new PosixStorage(folder.Path);
        Assert.Contains(storage.List(), name => SnapshotNames.TryParse(name, out _));
        Assert.DoesNotContain("segment-0000000000000001.log", storage.List());
        using RunningReplica again = Start("a", folder.Path, null, onDisk);
        await again.UntilAsync(status => status.Digest == digest, "the state is what it was");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_new_replica_joins_a_cluster_of_which_nobody_has_the_beginning_of_the_log(bool onDisk)
    {
        using var folder = new TemporaryDirectory();
        string second = Path.Combine(folder.Path, "b");
        using RunningReplica a = Start("a", Path.Combine(folder.Path, "a"), null, onDisk);
        await using ChorusClient client = ClientOf(a);
        string digest = await FillUntilCut(client, a);
        using RunningReplica b = Start("b", second, a, onDisk);
        await Waiting.UntilAsync(
            async () => await b.StatusAsync() is { Role: "follower" } status && status.Digest == digest
                && status.Members.All(member => member.Member.Kind == Member.Types.Kind.Voter),
            "the new one has the state, and is a voter");
        Assert.Contains(new PosixStorage(second).List(), name => SnapshotNames.TryParse(name, out _));
        Assert.Equal(!onDisk, b.HasRestoredAhead);
    }

    [Fact]
    public async Task A_state_machine_that_is_handed_out_again_is_not_restored_while_it_is_in_use()
    {
        using var folder = new TemporaryDirectory();
        using RunningReplica a = Start("a", Path.Combine(folder.Path, "a"), null, onDisk: false);
        await using ChorusClient client = ClientOf(a);
        string digest = await FillUntilCut(client, a);
        var only = new OneForAll(new KvStateMachine());
        using var b = new RunningReplica(
            "b", Path.Combine(folder.Path, "b"), a, snapshots: Often, segmentBytes: 400_000, make: () => only);
        await b.UntilAsync(status => status.Digest == digest, "the new one has the state");
        Assert.NotEmpty(only.RestoredBy);
        Assert.DoesNotContain("restore", only.RestoredBy);
    }

    /// <summary>Notes the names of the threads that restore it.</summary>
    private sealed class OneForAll(IStateMachine inner) : PlainMachine(inner), IStateMachine
    {
        private readonly IStateMachine _inner = inner;

        public ConcurrentQueue<string> RestoredBy { get; } = new();

        void IStateMachine.Restore(LogIndex index, SnapshotRestore snapshot)
        {
            RestoredBy.Enqueue(Thread.CurrentThread.Name ?? "");
            _inner.Restore(index, snapshot);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_replica_whose_snapshots_are_all_damaged_gets_one_from_another_member(bool onDisk)
    {
        using var folder = new TemporaryDirectory();
        string[] folders = [.. "abc".Select(id => Path.Combine(folder.Path, $"{id}"))];
        using RunningReplica a = Start("a", folders[0], null, onDisk);
        using RunningReplica b = Start("b", folders[1], a, onDisk);
        RunningReplica c = Start("c", folders[2], a, onDisk);
        await using ChorusClient client = ClientOf(a);
        await a.UntilVotersAsync(3);
        // Whoever still had the beginning of its log would give it.
        foreach (RunningReplica replica in new[] { a, b, c })
            await FillUntilCut(client, replica);
        // Something must stand in its log that no snapshot leads to any more.
        await new KvClient(client).SetAsync(Key(1), Value);
        await Waiting.UntilAsync(
            async () => (await c.StatusAsync())?.Digest == (await a.StatusAsync())?.Digest,
            "it has the last one");
        await Waiting.UntilAsync(
            () => Task.FromResult(!File.Exists(Path.Combine(folders[2], "segment-0000000000000001.log"))),
            "the beginning of the log is gone");
        c.Dispose();
        string[] snapshots = Directory.GetFiles(folders[2], "snapshot-*");
        Assert.Equal(2, snapshots.Length);
        foreach (string snapshot in snapshots)
            SegmentVandal.Flip(snapshot, (int)new FileInfo(snapshot).Length / 2);
        using RunningReplica again = Start("c", folders[2], null, onDisk, c.Endpoints);
        await Waiting.UntilAsync(
            async () => await again.StatusAsync() is { Role: "follower" } status && status.Repair.Length == 0
                && status.Digest == (await a.StatusAsync())?.Digest,
            "the state is that of the others, and it votes");
        string[] left = [.. Directory.GetFiles(folders[2]).Select(path => Path.GetFileName(path))];
        Assert.True(left.Any(name => name.StartsWith("damaged-", StringComparison.Ordinal)), string.Join(' ', left));
    }

    [Fact]
    public async Task A_replica_repairs_a_segment_that_its_start_has_skipped_and_stops_if_nobody_has_it()
    {
        using var folder = new TemporaryDirectory();
        string Third(string id) => Path.Combine(folder.Path, id, "segment-0000000000000003.log");
        var atStarts = new ConcurrentQueue<byte[]>();
        RunningReplica Replica(string id, RunningReplica? join, RunningReplica? restored = null) => new(
            id, Path.Combine(folder.Path, id), join, snapshots: new() { RestartBytes = 500_000 },
            segmentBytes: 400_000, endpoints: restored?.Endpoints,
            change: options => options with { Restored = restored is not null },
            make: () =>
            {
                atStarts.Enqueue(File.Exists(Third(id)) ? File.ReadAllBytes(Third(id)) : []);
                return new KvStateMachine();
            });
        using RunningReplica a = Replica("a", null);
        await using ChorusClient client = ClientOf(a);
        async Task Fill()
        {
            for (int i = 0; i < 100; i++)
                await new KvClient(client).SetAsync(Key(0), Value);
        }
        await Fill();
        a.Stop();
        byte[] sound = File.ReadAllBytes(Third("a"));
        SegmentVandal.Flip(Third("a"), 100_000);
        atStarts.Clear();
        a.Start();
        Assert.IsType<LogCorruptionException>(a.AwaitEnd());
        Assert.Empty(atStarts); // a sole voter has not begun to serve
        File.WriteAllBytes(Third("a"), sound);
        a.Start();

        using RunningReplica b = Replica("b", a);
        await a.UntilVotersAsync(2);
        await Fill();
        string digest = (await a.StatusAsync())!.Digest;
        await b.UntilAsync(status => status.Digest == digest, "it has everything");
        b.Stop();
        Assert.True(File.Exists(Path.Combine(folder.Path, "b", SnapshotNames.Restart)));
        SegmentVandal.Flip(Third("b"), 100_000);
        byte[] damaged = File.ReadAllBytes(Third("b"));
        b.Start();
        await Waiting.UntilAsync(
            () => Task.FromResult(!File.ReadAllBytes(Third("b")).SequenceEqual(damaged)), "the segment is rewritten");
        await b.UntilAsync(status => status.Digest == digest && status.Repair.Length == 0, "it has everything again");
        b.Stop();
        // This replays the whole log, and verifies it.
        ReplayedState replayed = StateReplay.Run(Path.Combine(folder.Path, "b"), null, withUncommitted: true, default);
        Assert.Equal(digest, $"{replayed.Store.Digest:x16}");

        // A restored node repairs its log first, and so does not begin anew while it rejoins.
        SegmentVandal.Flip(Third("b"), 100_000);
        damaged = File.ReadAllBytes(Third("b"));
        atStarts.Clear();
        using RunningReplica copy = Replica("b", a, restored: b);
        Assert.IsType<ReplicaStoppedException>(copy.AwaitEnd()); // one other voter is too few to rejoin
        Assert.False(atStarts.First().SequenceEqual(damaged));
    }

    private static async Task<string> FillUntilCut(ChorusClient client, RunningReplica replica)
    {
        var store = new KvClient(client);
        long deadline = Environment.TickCount64 + 60_000;
        for (int i = 0; (await replica.StatusAsync())?.Counters["chorus_log_cuts_total"] is not > 0; i++)
        {
            Assert.True(Environment.TickCount64 < deadline, "the log is cut");
            await store.SetAsync(Key(i), Value);
        }
        return (await replica.StatusAsync())!.Digest;
    }

    private static byte[] Key(int i) => Encoding.ASCII.GetBytes((i % 30).ToString(CultureInfo.InvariantCulture));

    private static RunningReplica Start(
        string id, string folder, RunningReplica? join, bool onDisk, HostEndpoint[]? endpoints = null) => new(
        id, folder, join, slots: onDisk ? new SlotGeometry(64, 32 << 10) : null, snapshots: Often,
        segmentBytes: 400_000, endpoints: endpoints);

    private static ChorusClient ClientOf(RunningReplica replica) =>
        new(Waiting.PatientOptions(replica.ClientAddress));
}
