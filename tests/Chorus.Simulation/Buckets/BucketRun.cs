using Chorus.Bucket;
using Chorus.Common.Replica;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Buckets;

/// <summary>
/// One or two Loggers upload a model cluster to one bucket, and prune it, while they are killed, lose their disks and
/// meet gaps, and while the bucket fails, loses objects or damages them. The seed decides everything.
/// </summary>
internal sealed class BucketRun : IClock
{
    private const int Steps = 1_500;
    private const int CalmRounds = 250;
    private const int SearchSettlesMax = 40;
    private const int NestingMax = 3;
    private const long Second = 1_000_000;

    // A Logger relies on a listing for two seconds, or for twice as long as the listing took.
    private const long ListingValidMicros = 10 * Second;

    private readonly SeededRandom _random;
    private readonly UploadingLogger[] _loggers;
    private readonly double _faultRate;
    private readonly bool _losesObjects;
    private readonly Dictionary<string, long> _appearedMicros = [];
    private long _downUntilMicros;
    private bool _isCalm;
    private bool _damagesObjects;
    private int _nesting;

    public BucketRun(ulong seed)
    {
        _random = new SeededRandom(seed);
        bool prunes = _random.Chance(0.6);
        Options = new UploadOptions
        {
            EveryMicros = _random.Pick([Second / 5, Second]),
            BaseMicros = _random.Pick([5 * Second, 15 * Second, 1_000 * Second]),
            KeepMicros = prunes ? _random.Pick([Second, 20 * Second]) : null,
            HistoryMicros = prunes && _random.Chance(0.5) ? 10 * Second : null,
            ObjectBytes = _random.Pick([600, 4_000]),
            CallsMax = 1,
            // Damage keeps the claims from being checked until it is found, so most seeds go without.
            ReadBackBytesPerDay = new RunId(RunKind.Bucket, seed).Has("read-back", 0.33) ? 1 << 30 : 0,
        };
        _faultRate = _random.Pick([0.005, 0.05]);
        _losesObjects = _random.Chance(0.5);
        Watch = new BucketWatch(this, Cluster);
        Bucket.Stored = Watch.Stored;
        Bucket.Deleted = Watch.Deleted;
        _loggers =
        [
            .. Enumerable.Range(0, 1 + _random.Next(2))
                .Select(_ => new UploadingLogger(this, _random.Chance(0.7) ? 4_000 : null, _random.Fork())),
        ];
    }

    public long MonotonicMicros { get; private set; }

    public long UnixMicros => (1_900_000_000 * Second) + MonotonicMicros;

    public UploadOptions Options { get; init; }

    /// <summary>Where events are printed as they happen; null for silence.</summary>
    public TextWriter? Live { get; init; }

    public SimulatedBucket Bucket { get; } = new();

    public ModelCluster Cluster { get; private set; } = new([]);

    public BucketWatch Watch { get; }

    /// <summary>Puts that have timed out, and may still take effect.</summary>
    public List<(string Key, byte[] Bytes)> DelayedPuts { get; } = [];

    public bool HasOneLogger => _loggers.Length == 1;

    public double FaultRate => _isCalm ? 0 : _faultRate;

    public bool IsBucketDown => !_isCalm && MonotonicMicros < _downUntilMicros;

    /// <summary>Runs it.</summary>
    /// <exception cref="Violation">A promise is broken.</exception>
    public void Run()
    {
        _damagesObjects = Options.ReadBackBytesPerDay > 0;
        for (int step = 1; step <= Steps; step++)
        {
            Step();
            if (step % 100 == 0)
                Watch.CheckRestores(_random);
            if (step % 25 == 0)
                Array.ForEach(_loggers, Watch.CheckClaim);
        }
        _isCalm = true;
        DelayedPuts.Clear();
        Settle();
        AwaitAudits();
        AwaitReadBack();
        Array.ForEach(_loggers, Watch.CheckRecovered);
        Watch.DeleteDamaged();
        RestartAndSettle();
        Watch.CheckEnd();
        Watch.PutsBreak = "an idle cluster causes no uploads";
        RestartAndSettle();
        Watch.CheckRestores(_random);
        if (_random.Chance(0.5))
            SetBack();
        else
            SetBackBeyondEnd();
    }

    /// <summary>Runs a Logger, without faults, that needs a base from a cluster that has lost its messages.</summary>
    public void RunWithLostMessages(int seconds)
    {
        _isCalm = true;
        for (int written = 0; written < 10; written++)
            Cluster.Write(_random, UnixMicros);
        Cluster.LoseMessages();
        UploadingLogger logger = _loggers[0];
        logger.BeginRecord(after: Cluster.Last.Index.Value);
        logger.Start();
        Cluster.Write(_random, UnixMicros);
        for (; MonotonicMicros < seconds * Second; MonotonicMicros += Second)
        {
            logger.Record();
            logger.UploadLog();
            logger.Keep();
        }
    }

    /// <summary>
    /// Runs a Logger, without faults, that has message files of an abandoned history, and whose log begins in the new
    /// history. No chain differs then, so only a comparison of the files can stop their upload.
    /// </summary>
    /// <param name="leavesPartitionsEmpty">Whether the new history has topics, but no messages.</param>
    /// <param name="isAlone">Whether it finds an empty bucket, instead of the base of another Logger.</param>
    public void RunWithAbandonedFiles(bool leavesPartitionsEmpty, bool isAlone)
    {
        _isCalm = true;
        var stale = new UploadingLogger(this, null, _random.Fork());
        var fresh = new UploadingLogger(this, null, _random.Fork());
        stale.Start();
        int beforeMessages = 0;
        for (int written = 0; written < 36; written++)
        {
            MonotonicMicros += Second / 4;
            Cluster.Write(_random, UnixMicros);
            if (beforeMessages == written && Cluster.Partitions.All(partition => partition.End == 0))
                beforeMessages++;
            stale.Record();
            stale.Archive();
        }
        Cluster = new ModelCluster(Cluster.Records.Take(leavesPartitionsEmpty ? beforeMessages : 12));
        long forkMicros = Cluster.Last.TimeMicros;
        long setBackMicros = UnixMicros;
        MonotonicMicros += Second;
        for (int written = 0; written < 4; written++)
        {
            if (leavesPartitionsEmpty)
                Cluster.Write(CommandVersions.Enable(CommandVersions.Newest), UnixMicros);
            else
                Cluster.Write(_random, UnixMicros);
        }
        UploadingLogger[] loggers = isAlone ? [stale] : [fresh, stale];
        foreach (UploadingLogger logger in loggers)
        {
            logger.BeginRecord(after: Cluster.Last.Index.Value);
            logger.Start();
            for (int round = 0; round < 60; round++)
            {
                MonotonicMicros += Second / 4;
                if (logger == fresh)
                    logger.Archive();
                logger.UploadLog();
                logger.Keep();
            }
        }
        // Messages that the new history has trimmed or deleted cannot be told apart; see docs/design/bucket.md.
        if (new FolderListing(Watch.Folder).Extents.Any(one => IsAbandoned(one) && !IsGone(one)))
            throw new Violation("two histories are never mixed", "a Logger has uploaded abandoned messages");

        bool IsAbandoned(ExtentObject one) => one.LastMicros > forkMicros && one.LastMicros <= setBackMicros;

        bool IsGone(ExtentObject one) => !Cluster.Partitions.Any(partition => partition.Topic.Files == one.Extent.Files
            && partition.Number == one.Extent.Partition && one.End > partition.First);
    }

    /// <summary>Runs a Logger, without faults, while the cluster commits ten commands a second.</summary>
    public void RunCalmly(int seconds)
    {
        _isCalm = true;
        UploadingLogger logger = _loggers[0];
        logger.Start();
        for (int round = 0; round < 10 * seconds; round++)
        {
            MonotonicMicros += Second / 10;
            Cluster.Write(_random, UnixMicros);
            logger.Record();
            logger.Archive();
            logger.UploadLog();
            logger.Keep();
        }
    }

    /// <summary>
    /// Runs a Logger that fills a hole in the bucket's log. Meanwhile a later object is lost, which the Logger has
    /// listed but not reached yet. After its next audit, it must not pass over that object.
    /// </summary>
    public void RunWithOutdatedListing()
    {
        RunCalmly(seconds: 8);
        UploadingLogger logger = _loggers[0];
        logger.Kill();
        Watch.LoseLogObject(fromEnd: 4);
        logger.Start();
        logger.UploadLog();
        Watch.LoseLogObject(fromEnd: 2);
        for (int round = 0; round < 10; round++)
        {
            MonotonicMicros += Second / 10;
            logger.Keep();
            logger.UploadLog();
            Watch.CheckClaim(logger);
        }
        RestartAndSettle();
        Watch.CheckEnd();
    }

    /// <summary>Runs it with a reader of the history, which must get through once the faults have ended.</summary>
    public BucketReader RunWithReader()
    {
        var reader = new BucketReader(this, _loggers, _random.Fork());
        for (int step = 0; step < Steps; step++)
        {
            Step();
            reader.Step();
        }
        _isCalm = true;
        RestartAndSettle();
        int finished = reader.Finished;
        for (int step = 0; reader.Finished < finished + 3 && Cluster.Partitions.Any(); step++)
        {
            if (step == Steps)
                throw new Violation("faults off, all goes well", "the reader does not reach the end of partitions");
            MonotonicMicros += Second / 10;
            reader.Step();
        }
        return reader;
    }

    /// <summary>Whether a delayed put has just brought an object of which no running Logger may know.</summary>
    public bool HasJustAppeared(string key) =>
        _appearedMicros.TryGetValue(key, out long micros) && MonotonicMicros < micros + ListingValidMicros;

    /// <summary>Prints an event, if that is wanted.</summary>
    public void Trace(string what) => Live?.WriteLine($"{MonotonicMicros / 1_000,8} ms  {what}");

    /// <summary>The name of a Logger in traces and addresses.</summary>
    public string NameOf(UploadingLogger logger) => $"log{Array.IndexOf(_loggers, logger)}";

    /// <summary>Lets others run while a call to the bucket is under way.</summary>
    public void Interleave()
    {
        if (_isCalm || _nesting == NestingMax)
            return;
        _nesting++;
        for (int steps = _random.Chance(0.005) ? 40 : _random.Next(8) / 7; steps > 0; steps--)
            Step();
        _nesting--;
    }

    private void Step()
    {
        MonotonicMicros += 1 + _random.Exponential(40_000);
        UploadingLogger logger = _random.Pick(_loggers);
        Action step = _random.Next(100) switch
        {
            < 30 => () => Cluster.Write(_random, UnixMicros),
            < 45 => logger.Record,
            < 60 => logger.Archive,
            < 78 => logger.UploadLog,
            < 96 => logger.Keep,
            < 99 => logger.Start,
            _ => () => Break(logger),
        };
        step();
    }

    private void Break(UploadingLogger logger)
    {
        int fault = _random.Next(100);
        if (fault < 30)
            logger.Kill();
        else if (fault < 35)
            logger.LoseDisk();
        else if (fault < 45)
            logger.BeginRecord(after: Cluster.Last.Index.Value);
        else if (fault < 55)
            _downUntilMicros = MonotonicMicros + _random.Exponential(8 * Second);
        else if (fault < 60)
            Watch.HarmBase(_random);
        else if (fault < 75 && _losesObjects)
            Watch.LoseObjects(_random);
        else if (fault >= 80 && _damagesObjects)
            Watch.DamageObjects(_random);
        else if (DelayedPuts.Count > 0)
            LandPut(_random.Next(DelayedPuts.Count));
    }

    private void LandPut(int number)
    {
        (string key, byte[] bytes) = DelayedPuts[number];
        DelayedPuts.RemoveAt(number);
        Trace("a delayed put takes effect");
        if (Bucket.Get(key) is null)
            _appearedMicros[key[(key.IndexOf('/') + 1)..]] = MonotonicMicros;
        Bucket.Put(key, bytes);
    }

    private void AwaitReadBack()
    {
        if (!_damagesObjects)
            return;
        for (int settles = 0; _loggers.Select(Watch.FindUnseen).OfType<string>().FirstOrDefault() is { } key; settles++)
        {
            if (settles == SearchSettlesMax)
                throw new Violation("audits find damage", $"{key} is not found");
            Settle();
        }
        // The last find may have been a moment ago.
        Settle();
    }

    // The pause between audits grows with the requests that the last one has needed.
    private void AwaitAudits()
    {
        if (_loggers.All(Watch.HasAuditedLosses))
            return;
        for (int settles = 0; settles < SearchSettlesMax && !_loggers.All(Watch.HasAuditedLosses); settles++)
            Settle();
        Settle();
    }

    private void RestartAndSettle()
    {
        foreach (UploadingLogger logger in _loggers)
            logger.Kill();
        Settle();
    }

    private void Settle()
    {
        foreach (UploadingLogger logger in _loggers)
            logger.Start();
        for (int round = 0; round < CalmRounds; round++)
        {
            MonotonicMicros += Second / 4;
            foreach (UploadingLogger logger in _loggers)
            {
                logger.Record();
                logger.Archive();
                // A Logger may have the whole log to upload, in objects of two records.
                for (int objects = 0; objects < 4; objects++)
                    logger.UploadLog();
                logger.Keep();
            }
        }
    }

    // The cluster returns to an earlier state under its old id, and goes on to before or beyond its earlier end.
    private void SetBack()
    {
        int lost = 2 + _random.Next(30);
        Cluster = new ModelCluster(Cluster.Records.SkipLast(lost));
        for (int written = _random.Next(2 * lost); written >= 0; written--)
            Cluster.Write(_random, UnixMicros);
        foreach (UploadingLogger logger in _loggers)
            logger.LoseDisk();
        Watch.PutsBreak = "two histories are never mixed";
        RestartAndSettle();
        if (_loggers.Any(logger => logger.Keeper!.Claim.Point?.Index >= Cluster.Last.Index.Value))
            throw new Violation("a bucket with another history is not up to date", "a Logger reports no lag");
    }

    // The same, but the new records begin after the end of the bucket's log, so that no chain can be compared.
    private void SetBackBeyondEnd()
    {
        int lost = 2 + _random.Next(30);
        Cluster = new ModelCluster(Cluster.Records.SkipLast(lost));
        for (int written = lost + _random.Next(30); written >= 0; written--)
            Cluster.Write(_random, UnixMicros);
        foreach (UploadingLogger logger in _loggers)
        {
            if (_random.Chance(0.5))
                logger.LoseDisk();
            logger.BeginRecord(after: Cluster.Last.Index.Value);
        }
        Watch.PutsBreak = null;
        // A restart must not make a Logger forget the difference.
        for (int starts = 0; starts < 2; starts++)
        {
            RestartAndSettle();
            foreach (UploadingLogger logger in _loggers)
                Watch.CheckOldMessages(logger.Stored!);
            Cluster.Write(_random, UnixMicros);
        }
    }
}
