using Chorus.Client.Commands;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Log;
using Chorus.Tests.LoggerProgram;

namespace Chorus.Tests.Backup;

/// <summary>A backup that is continued night after night.</summary>
public sealed class BoundedBackupTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly List<BackupResult> _runs = [];
    private RunningReplica? _replica;

    private RunningReplica Replica => _replica ??= new RunningReplica("a", Folder("a"));

    private string BackupPath => Folder("backup");

    private BackupOptions Options =>
        new() { Sources = [Replica.Transfer], Directory = BackupPath, RenewalBytesMin = 10_000 };

    public void Dispose()
    {
        _replica?.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Later_runs_begin_at_new_snapshots_and_every_index_stays_restorable()
    {
        await NightsAsync(4);

        Assert.All(_runs.Skip(1), run => Assert.InRange(run.State.Snapshot.Value, run.From.Value, run.Last.Value));
        Assert.Empty(RecordArchive.Earlier(BackupPath));
        AssertRestorableFrom(new LogIndex(1));
        Assert.Equal(LogIndex.Zero, BackUp(Options).FetchedSnapshot);
    }

    [Fact]
    public async Task A_file_of_slots_gets_new_snapshots_too()
    {
        _replica = new RunningReplica("a", Folder("a"), slots: new SlotGeometry(64, 32 << 10));
        await OverwriteAsync(1, 20_000);
        BackUp(Options);
        await OverwriteAsync(2, 20_000);

        Assert.True(BackUp(Options).State.Snapshot > _runs[0].Last);
    }

    [Fact]
    public async Task A_snapshot_gets_its_messages_from_the_log_although_the_cluster_is_gone()
    {
        await NightsAsync(1);
        await PublishAsync("late");
        // A last write that closes no session, so that the log does not grow during the backup.
        await using ChorusClient client = Connect();
        await new KvClient(client).SetAsync("0", "last");

        BackupResult result = BackUp(Options with
        {
            Reached = step =>
            {
                if (step == BackupStep.LogExtended)
                    Replica.Stop();
            },
        });

        Assert.True(result.FetchedSnapshot > _runs[0].Last);
        AssertRestorableFrom(new LogIndex(1));
    }

    [Fact]
    public async Task A_renewal_that_is_interrupted_at_any_step_loses_nothing()
    {
        await NightsAsync(2);
        foreach (BackupStep last in Enum.GetValues<BackupStep>().Where(step => step != BackupStep.Deleted))
        {
            await PublishAsync("lasting");

            Assert.Throws<OperationCanceledException>(() => BackUp(InterruptedAt(last)));

            Assert.Single(Directory.GetFiles(BackupPath, "snapshot*"));
            AssertRestorableFrom(new LogIndex(1));
        }
        Assert.True(BackUp(Options).FetchedSnapshot > _runs[1].Last);
    }

    [Fact]
    public async Task Pruning_keeps_the_promised_points_at_every_step_and_frees_the_rest()
    {
        await OverwriteAsync(140, 500_000);
        await using (ChorusClient client = Connect())
            await new KvClient(client).SetAsync("0", "small");
        await NightsAsync(4);
        int messageFiles = Directory.GetFiles(Path.Combine(BackupPath, TopicFolder.Name)).Length;

        while (Record.Exception(() => KeepAfter(_runs[2], InterruptedAt(BackupStep.Deleted))) is { } interruption)
        {
            Assert.IsType<OperationCanceledException>(interruption);
            AssertRestorableFrom(_runs[2].Last);
        }

        Assert.Equal(2, Directory.GetFiles(BackupPath, "snapshot*").Length);
        Assert.True(LogFolder.Open(BackupPath).Extent.First.Value > 100);
        Assert.Equal(messageFiles - 1, Directory.GetFiles(Path.Combine(BackupPath, TopicFolder.Name)).Length);
        Assert.Equal("not_there", Assert.Throws<ChorusException>(() => Replay(_runs[1].Last)).Code);
        await NightsAsync(1);
        Assert.Equal(ExitCodes.Ok, ToolRun.Of("verify", BackupPath).Code);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Nothing_is_deleted_in_favour_of_a_damaged_snapshot_or_message_file(bool isSnapshot)
    {
        await NightsAsync(4);
        string snapshot = SnapshotNames.Of(_runs[2].FetchedSnapshot);
        ExtentInfo extent = SnapshotExtents.Read(LogFolder.Open(BackupPath).Storage, snapshot).MaxBy(one => one.Files)!;
        string file = isSnapshot ? snapshot : Path.Combine(TopicFolder.Name, ExtentKey.Of(extent).FileName);
        using (FileStream damaged = File.OpenWrite(Path.Combine(BackupPath, file)))
            damaged.SetLength(damaged.Length - 7);

        Assert.Contains("older files are kept", KeepAfter(_runs[2], Options)[0]);

        Assert.Equal(3, Directory.GetFiles(BackupPath, "snapshot*").Length);
        Assert.Empty(Replay(_runs[1].Last).Messages!.Missing);
    }

    [Fact]
    public async Task Damage_before_the_newest_snapshot_fails_the_run_and_deletes_no_restore_point()
    {
        await NightsAsync(3);
        string[] segments = Segments();
        // The first segment is always read, because it has the configuration.
        byte[] bytes = File.ReadAllBytes(segments[0]);
        bytes[bytes.AsSpan().IndexOf("mmmmmmmm"u8)] ^= 1;
        File.WriteAllBytes(segments[0], bytes);

        Assert.Throws<LogCorruptionException>(() => BackUp(Options));

        Assert.Equal(segments, Segments());
        Assert.Empty(RecordArchive.Earlier(BackupPath));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Restore_points_before_a_jump_of_the_time_count_their_age_from_it(bool isLagSkip)
    {
        await NightsAsync(3);
        BackupOptions options = Options with { KeepMicros = TimeSpan.MicrosecondsPerDay };
        long before = _runs[^1].State.Last.TimeMicros;
        long after = before + (2 * TimeSpan.MicrosecondsPerDay);
        using (var hardState = HardStateFile.Open(new PosixStorage(BackupPath), out _))
        {
            if (isLagSkip)
                hardState.LagSkippedAtMicros = after;
            else
                hardState.Jumps = PauseJumps.None.With([new TimeJump(before, after)]);
            hardState.Save(hardState.Recovered);
        }

        BackupPruning.Run(options, after, after, default);
        Assert.Equal(2, Directory.GetFiles(BackupPath, "snapshot*").Length);

        long later = after + TimeSpan.MicrosecondsPerDay + 1;
        BackupPruning.Run(options, later, later, default);
        Assert.Single(Directory.GetFiles(BackupPath, "snapshot*"));
    }

    [Fact]
    public async Task One_clock_that_is_ahead_deletes_nothing()
    {
        await NightsAsync(4);
        BackupOptions options = Options with { KeepMicros = TimeSpan.MicrosecondsPerDay };
        long now = _runs[^1].State.Last.TimeMicros;

        BackupPruning.Run(options, now, 2 * now, default);
        BackupPruning.Run(options, 2 * now, now, default);

        Assert.Equal(3, Directory.GetFiles(BackupPath, "snapshot*").Length);
    }

    [Fact]
    public async Task A_record_before_a_gap_stays_until_it_is_too_old()
    {
        var often = new SnapshotOptions { EveryBytes = 300_000, KeepBytes = 0, KeepMicros = 0 };
        _replica = new RunningReplica("a", Folder("a"), snapshots: often, segmentBytes: 400_000);
        while (_runs.Count < 3)
        {
            await PublishAsync("lasting");
            ulong end = _runs.Count == 0 ? 1 : _runs[^1].Last.Value;
            while (LogFolder.Open(Folder("a")).Extent.First.Value <= end + 1)
                await OverwriteAsync(10, 20_000);
            BackUp(Options);
        }
        Assert.Equal(2, RecordArchive.Earlier(BackupPath).Count());

        Assert.Empty(KeepAfter(_runs[1], Options));

        Assert.Single(RecordArchive.Earlier(BackupPath));
        Assert.Equal(_runs[1].State.Store.Digest, Replay(_runs[1].Last).Store.Digest);
        Assert.Empty(Replay(_runs[1].Last).Messages!.Missing);
    }

    [Fact]
    public async Task A_short_log_gets_a_snapshot_when_it_spans_the_retention_and_a_Logger_alone_is_warned_of()
    {
        await NightsAsync(1);
        LoggerCluster log0 = RunningLogger.Cluster("log0", Folder("log0"), Replica.Join);
        using var logger = new RunningLogger(log0);
        logger.WaitFor("log0", _runs[0].Last.Value);
        BackupOptions options = Options with { RenewalBytesMin = long.MaxValue, KeepMicros = 1 };

        Assert.Equal(LogIndex.Zero, BackUp(options with { KeepMicros = TimeSpan.MicrosecondsPerDay }).FetchedSnapshot);
        Assert.Contains("Add a replica", BackUp(options with { Sources = [log0.TransferEndpoint] }).Warning);
        Assert.NotEqual(LogIndex.Zero, BackUp(options).FetchedSnapshot);
    }

    [Fact]
    public async Task The_flag_needs_a_unit_and_ignores_the_variable_of_the_servers()
    {
        await NightsAsync(3);
        using var program = new ProgramRun { Connect = ClusterAccess.Connect };
        string[] command = ["backup", "-out", BackupPath, "-servers", Replica.ClientAddress, "-timeout", "60"];
        string oldest = Path.Combine(BackupPath, SnapshotNames.Of(_runs[1].FetchedSnapshot));
        program.Set("CHORUS_KEEPFOR", "600");

        Assert.Equal(ExitCodes.Usage, program.Run([.. command, "-keepfor", "30"]));
        Assert.Equal(ExitCodes.Ok, program.Run(command));
        Assert.True(File.Exists(oldest));
        await Waiting.UntilAsync(
            async () =>
            {
                await OverwriteAsync(1, 1);
                return program.Run([.. command, "-keepfor", "1s"]) == ExitCodes.Ok && !File.Exists(oldest);
            },
            "the oldest snapshot is deleted");
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);

    private string[] Segments() =>
    [
        .. Directory.GetFiles(BackupPath).Where(path => SegmentHeader.TryParseName(Path.GetFileName(path), out _))
            .Order(StringComparer.Ordinal),
    ];

    private ChorusClient Connect() => new(Waiting.PatientOptions(Replica.ClientAddress));

    private ReplayedState Replay(LogIndex index) => StateReplay.Run(BackupPath, index, false, default);

    private BackupOptions InterruptedAt(BackupStep last) => Options with
    {
        Reached = step =>
        {
            if (step == last)
                throw new OperationCanceledException();
        },
    };

    // One topic lasts, and another is deleted after each night's backup.
    private async Task NightsAsync(int count)
    {
        for (int night = 0; night < count; night++)
        {
            await PublishAsync("lasting");
            await PublishAsync("nightly");
            Assert.Null(BackUp(Options).Warning);
            await using ChorusClient client = Connect();
            await new TopicRequests(client).ApplyAsync(
                new() { Kind = TopicStep.Types.Kind.Delete, Topic = "nightly" }, default);
        }
    }

    private async Task PublishAsync(string topic)
    {
        await using ChorusClient client = Connect();
        await new KeyValueStore(client).Topic(topic).PublishAsync(new string('m', 15_000));
    }

    private async Task OverwriteAsync(int count, int bytes)
    {
        await using ChorusClient client = Connect();
        for (int i = 0; i < count; i++)
            Assert.True((await new KvClient(client).SetAsync("0"u8.ToArray(), new byte[bytes])).IsSuccess);
    }

    private BackupResult BackUp(BackupOptions options)
    {
        using var context = new ZmqContext();
        _runs.Add(new BackupRun(options, default).Run(context));
        Assert.False(_runs[^1].IsEqual is false);
        return _runs[^1];
    }

    private IReadOnlyList<string> KeepAfter(BackupResult run, BackupOptions options)
    {
        long now = _runs[^1].State.Last.TimeMicros;
        return BackupPruning.Run(options with { KeepMicros = now - run.State.Last.TimeMicros - 1 }, now, now, default);
    }

    private void AssertRestorableFrom(LogIndex first)
    {
        LogIndex last = LogFolder.Open(BackupPath).Extent.Limit.Index;
        for (LogIndex index = first; index <= last; index = index.Next)
            Assert.Empty(Replay(index).Messages!.Missing);
        foreach (BackupResult run in _runs.Where(run => run.Last >= first))
            Assert.Equal(run.State.Store.Digest, Replay(run.Last).Store.Digest);
    }
}
