using Chorus.Common.Hosting;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Compaction;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Topics;

/// <summary>The archives of two Loggers, their readers, and the faults of their processes, disks and files.</summary>
internal sealed class ArchiveWorkload
{
    private readonly SimulationContext _context;
    private readonly SeededRandom _random;
    private readonly ArchiveWatch[] _watches;
    private bool _isOver;

    public ArchiveWorkload(Cluster cluster)
    {
        (_context, _random) = (cluster.Context, cluster.Context.Random.Fork());
        List<SimulatedArchive> all = [];
        all.Add(new(cluster, "a1", null, all, _random.Fork()));
        all.Add(new(cluster, "a2", _random.Pick<long?>([null, 20_000]), all, _random.Fork())
        {
            Upstream = _random.Chance(0.4) ? all[0] : null,
        });
        _watches = [.. all.Select(logger => new ArchiveWatch(logger, _context.Topics!))];
        Action<ArchiveWatch>[] faults =
        [
            watch => Restart(watch.Logger, losesPower: false), watch => Restart(watch.Logger, losesPower: true),
            watch => SomeDisk(watch).DieAtOperation(_random.Between(1, 12)),
            watch => SomeDisk(watch).FailsNextSync = true, watch => watch.Logger.Messages.DropsNextSync = true,
            Fill, DamageFile, DamageFile,
        ];
        foreach (ArchiveWatch watch in _watches)
        {
            watch.Logger.Start();
            new RestoreDrill(_context, watch, () => _isOver).Schedule();
            Repeat(100_000, () => watch.Read(_random));
            Repeat(100_000, () => ReadInSteps(watch.Logger));
            foreach (Action<ArchiveWatch> fault in faults.Where(_ => _random.Chance(0.4)))
                Repeat(_random.Pick([500_000.0, 2_000_000]), () => fault(watch));
            if (_random.Chance(0.15))
                Repeat(2_000_000, () => LoseIndex(watch));
        }
        var caller = new TopicCaller(cluster, "history");
        bool hasTables = _context.Run.Kind == RunKind.Compaction;
        Repeat(100_000, (hasTables ? new TableReader(caller, all) : new ArchivedHistoryReader(caller, all)).BeginAny);
    }

    /// <summary>Ends the faults. Damage stays, for the archives to find and repair.</summary>
    public void StopFaults()
    {
        _isOver = true;
        foreach (SimulatedArchive logger in _watches.Select(watch => watch.Logger))
        {
            foreach (SimulatedStorage disk in (SimulatedStorage[])[logger.Directory, logger.Messages])
            {
                disk.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
                disk.FailsNextSync = disk.DropsNextSync = false;
                disk.DieAtOperation(long.MaxValue);
            }
            logger.Start();
        }
    }

    /// <summary>Waits until the archives are as whole as they can be, and ends their processes.</summary>
    public void Finish(Action<Func<string?>> wait)
    {
        wait(() => _watches[0].Obstacle(_watches[1].Logger) ?? _watches[1].Obstacle(_watches[0].Logger));
        foreach (SimulatedArchive logger in _watches.Select(watch => watch.Logger))
        {
            _context.Invariants.Situations.NoteIf(logger.Missed.Messages > 0, Situation.ArchiveCountedLoss);
            _context.Invariants.Situations.NoteIf(logger.Archive!.Damaged.Count > 0, Situation.ArchiveLacksLastCopy);
            RemoveDuringReads(logger);
            logger.Stop(losesPower: false);
        }
    }

    private void ReadInSteps(SimulatedArchive logger)
    {
        if (SteppedArchiveRead.Plan(logger, _random) is not { } read)
            return;
        _context.Events.After(_random.Exponential(_random.Pick([1_000.0, 300_000])), () =>
        {
            read.Read();
            _context.Events.After(_random.Exponential(100_000), read.Accept);
        });
    }

    // This comes last, because the other checks expect an archive to keep what no limit removes.
    private void RemoveDuringReads(SimulatedArchive logger)
    {
        TopicArchive archive = logger.Archive!;
        if (SteppedArchiveRead.Plan(logger, _random) is { } trimmed)
        {
            archive.Trim(shortageBytes: archive.Bytes);
            archive.Save();
            trimmed.Read();
            trimmed.Accept();
        }
        if (SteppedArchiveRead.Plan(logger, _random) is { } erased)
        {
            erased.Read();
            archive.Erased.Add(erased.Files);
            archive.Erase();
            erased.Accept();
        }
    }

    private void Repeat(double meanMicros, Action action) =>
        _context.Events.After(1_000 + _random.Exponential(meanMicros), () =>
        {
            if (_isOver)
                return;
            action();
            Repeat(meanMicros, action);
        });

    private SimulatedStorage SomeDisk(ArchiveWatch watch) =>
        _random.Chance(0.3) ? watch.Logger.Directory : watch.Logger.Messages;

    private void Restart(SimulatedArchive logger, bool losesPower)
    {
        logger.Stop(losesPower);
        _context.Events.After(1_000 + _random.Exponential(_random.Pick([20_000.0, 600_000])), () =>
        {
            if (!_isOver)
                logger.Start();
        });
    }

    private void Fill(ArchiveWatch watch)
    {
        SimulatedStorage disk = SomeDisk(watch);
        _context.Trace.Add(disk.Location, "is full");
        disk.ShrinkTo(disk.CapacityBytes - disk.FreeBytes + _random.Between(-500, 2_000));
        _context.Events.After(
            1_000 + _random.Exponential(500_000), () => disk.CapacityBytes = SimulatedStorage.UsualCapacityBytes);
    }

    private void DamageFile(ArchiveWatch watch)
    {
        if (_random.Chance(0.4))
            Restart(watch.Logger, losesPower: false);
        if (watch.DamageFile(_random) is { } what)
            _context.Trace.Add(watch.Logger.Name, "has a file damaged", detail: what);
    }

    // The archive is then like one of 0.3.0.
    private void LoseIndex(ArchiveWatch watch)
    {
        Restart(watch.Logger, losesPower: false);
        _context.Trace.Add(watch.Logger.Name, "has its index damaged");
        watch.DamageIndex();
    }
}
