using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>A machine with its disk and clock, and the process on it while one runs.</summary>
internal abstract class Machine
{
    private readonly SeededRandom _random;
    private int _directories;
    private long? _stopInRoundMicros;
    private SimulatedStorage? _copy;
    private SimulatedStorage? _copyOfMessages;
    private byte[] _oldHistory = [];

    protected Machine(SimulationContext context, string name)
    {
        Context = context;
        Name = name;
        _random = context.Random.Fork();
        double drift = 1 + (_random.NextDouble() - 0.5) * 2 * context.Plan.DriftMax;
        long skewMax = context.Plan.SkewMicrosMax;
        Clock = new SimulatedClock(context.Events, drift, _random.Between(-skewMax, skewMax));
        Wipe();
    }

    public string Name { get; }

    public SimulatedClock Clock { get; }

    public DiskPace Pace { get; } = new();

    /// <summary>The data directory.</summary>
    public SimulatedStorage Storage { get; private set; } = null!;

    /// <summary>Its folder of message files, which fails by itself; null in runs without topics.</summary>
    public SimulatedStorage? Messages { get; private set; }

    public DiskPace MessagePace { get; } = new();

    /// <summary>The files whose calls do not return for now, in this process and in later ones.</summary>
    public HungFiles HungFiles { get; set; }

    /// <summary>The message files that were damaged and are not durably repaired, with their former lengths.</summary>
    public Dictionary<string, int> DamagedMessages { get; } = [];

    /// <summary>Whether it may lack something, so that no other node may lose its data.</summary>
    public bool IsImpaired => HasFlippedBits || DamagedMessages.Count > 0;

    /// <summary>Incarnation of the data directory.</summary>
    public ulong Incarnation { get; private set; }

    /// <summary>Until when the process is stopped while time goes on.</summary>
    public long PausedUntil { get; private set; }

    /// <summary>Whether bits were flipped on its disk: then it may refuse to start.</summary>
    public bool HasFlippedBits { get; private set; }

    /// <summary>Whether an older copy of its data directory has taken the place of the newest.</summary>
    public bool IsOldCopy { get; private set; }

    /// <summary>Whether that copy is started with <c>-restored</c>.</summary>
    public bool IsRestored { get; private set; }

    /// <summary>Whether its log was damaged, and is not known to be whole again.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>Whether the node has found its data damaged and stays down until it is replaced.</summary>
    public bool IsCorrupt { get; private set; }

    /// <summary>Whether somebody takes care that it stays down.</summary>
    public bool IsRetired { get; set; }

    public string PeerAddress => $"{Name}:12000";

    public string ClientAddress => $"{Name}:11000";

    public string JoinAddress => $"{Name}:13000";

    public string TransferAddress => $"{Name}:14000";

    public string FeedAddress => $"{Name}:16000";

    public bool IsPaused => PausedUntil > Context.Events.Now;

    /// <summary>Whether a process runs, however far it came.</summary>
    public bool IsRunning => Running is not null;

    protected SimulationContext Context { get; }

    /// <summary>The running process; null while there is none.</summary>
    protected IMachineProcess? Running { get; private set; }

    /// <summary>A random number for its process.</summary>
    public ulong Draw() => _random.NextBits();

    /// <summary>Starts the process, unless one runs.</summary>
    public void Start()
    {
        if (Running is not null || IsRetired || IsCorrupt)
            return;
        PausedUntil = 0;
        Context.Trace.Add(Name, "starts", Incarnation & 0xFFFF);
        IMachineProcess process = Launch(_random.Fork());
        Running = process;
        process.Guard(process.Boot);
    }

    /// <summary>The process ends at once; the machine goes on, so its page cache keeps what was written.</summary>
    public void Kill()
    {
        if (Running is null)
            return;
        Context.Trace.Add(Name, "is killed");
        End();
        if (!Storage.HasDied && !Storage.HasFailedSync
            && Messages is not ({ HasDied: true } or { HasFailedSync: true }))
            return;
        Storage.LosePower(_random.NextDouble());
        Messages?.LosePower(_random.NextDouble());
    }

    /// <summary>The process ends of its own will, in order to begin anew from what it has put on its disk.</summary>
    public void BeginAnew()
    {
        Context.Trace.Add(Name, "begins anew");
        End();
        Context.Events.After(1_000 + _random.Exponential(20_000), Start);
    }

    /// <summary>The machine loses power: what was not synced is lost, kept or torn.</summary>
    public void LosePower()
    {
        double keep = _random.Pick([0.0, 0.3, 0.7, 1.0]);
        Context.Trace.Add(Name, "loses power", (ulong)(keep * 10));
        End();
        Storage.LosePower(keep);
        Messages?.LosePower(_random.Pick([keep, 0.0, 0.7]));
    }

    /// <summary>The process is stopped for a while; time goes on.</summary>
    public void Pause(long micros)
    {
        PausedUntil = Math.Max(PausedUntil, Context.Events.Now + micros);
        Context.Trace.Add(Name, "pauses", (ulong)micros);
        Running?.Disk.Pause(PausedUntil);
    }

    /// <summary>The process is stopped for a while, in the middle of its next round.</summary>
    public void StopInRound(long micros) => _stopInRoundMicros = micros;

    /// <summary>How long the process is to be stopped in this round; null when it is not.</summary>
    public long? TakeStopInRound()
    {
        long? micros = _stopInRoundMicros;
        _stopInRoundMicros = null;
        return micros;
    }

    /// <summary>A round of a replica's loop begins or ends, or stands still while other events run.</summary>
    public void NoteLoop(bool isRunning)
    {
        Storage.IsLoopRunning = isRunning;
        Messages?.IsLoopRunning = isRunning;
    }

    /// <summary>The disk does nothing for a while.</summary>
    public void HangDisk(long micros) => Running?.Disk.Pause(Context.Events.Now + micros);

    /// <summary>The data directory is lost with all that the node promised; the next start has an empty one.</summary>
    public void Wipe()
    {
        End();
        _directories++;
        Storage = new SimulatedStorage($"{Name}/data{_directories}", _random.Fork());
        if (Context.Plan.Topics is not null)
            Messages = new SimulatedStorage($"{Storage.Location}/topics", _random.Fork()) { ReadsPastCache = true };
        DamagedMessages.Clear();
        Incarnation = _random.NextBits() | 1;
        HasFlippedBits = IsDamaged = IsCorrupt = IsOldCopy = IsRestored = false;
        (_copy, CopiedHistory) = (null, null);
    }

    /// <summary>Somebody copies the data directory, whether the node runs or not.</summary>
    public void CopyDirectory()
    {
        // The copy would bring the damage back later, perhaps beside that of another node.
        if (DamagedMessages.Count > 0)
            return;
        _copy = Storage.Copy(_random.Fork());
        _copyOfMessages = Messages?.Copy(_random.Fork());
        CopiedHistory = StartsIn(_copy)?.History;
    }

    /// <summary>The starts in the copy; null where there is no copy, or no replica had started on it.</summary>
    public byte[]? CopiedHistory { get; private set; }

    /// <summary>Whether what a peer has stored proves that a history of this directory is not the newest.</summary>
    public bool IsRefutedBy(StartRecord? peer, byte[] history) => peer is not null && peer.Heard.Any(heard =>
        heard.Directory == HeardStart.KeyOf(new NodeId(Name), Incarnation)
        && new StartHistory(history).Lacks(heard.Start));

    /// <summary>Whether a peer that starts now can tell that this node runs on an older copy.</summary>
    public bool IsKnownAsOldBy(Machine peer) => IsRefutedBy(StartsIn(peer.Storage), _oldHistory);

    /// <summary>The node ends, and the copy takes the place of its data directory.</summary>
    public void BringCopyBack()
    {
        Kill();
        Context.Trace.Add(Name, "gets an older copy of its data");
        _oldHistory = CopiedHistory!;
        (Storage, Messages) = (_copy!, _copyOfMessages);
        (_copy, CopiedHistory) = (null, null);
        HasFlippedBits = IsOldCopy = true;
        Context.OldCopy = this;
    }

    /// <summary>Starts the copy with <c>-restored</c>. It is replaced if the voters that it knows stay away.</summary>
    public void StartRestored()
    {
        IsRestored = true;
        SimulatedStorage restored = Storage;
        Context.Events.After(20 * Context.Plan.ElectionMicros, () =>
        {
            if (Storage == restored)
                GiveCopyUp();
        });
        Start();
    }

    /// <summary>The restored copy is a member again, one that has lost entries.</summary>
    public void HasRejoined()
    {
        (IsOldCopy, IsRestored, IsDamaged) = (false, false, true);
        Context.Trace.Add(Name, "rejoins on an older copy");
    }

    /// <summary>The copy is given up: the node stays down until it is replaced.</summary>
    public void GiveCopyUp()
    {
        if (!IsOldCopy || IsCorrupt)
            return;
        End();
        IsCorrupt = true;
    }

    /// <summary>A bit on the disk of a node that is down changes.</summary>
    public void FlipBit()
    {
        if (Running is null && Storage.FlipBit())
        {
            HasFlippedBits = true;
            IsDamaged = true;
            NoteDamagedSegments(_ => true);
            Context.Trace.Add(Name, "has a bit flipped");
        }
    }

    /// <summary>Something of the log of a node that is down is lost or changed.</summary>
    public void DamageLog(LogDamageKind kind)
    {
        if (Running is null && LogDamager.Damage(Storage, kind, _random) is { } what)
        {
            HasFlippedBits = IsDamaged = true;
            NoteDamagedSegments(_ => true);
            Context.Trace.Add(Name, "has its log damaged", detail: what);
        }
    }

    /// <summary>A file of an extent is about to be damaged.</summary>
    public void NoteDamagedMessages(string name) => DamagedMessages[name] =
        Math.Max(StoredExtents.LengthOf(Messages!, name), DamagedMessages.GetValueOrDefault(name));

    /// <summary>The batches that were left in some segments may be damaged.</summary>
    public void NoteDamagedSegments(Func<SegmentLink, bool> isHit)
    {
        foreach (string name in Messages is null ? [] : StoredExtents.In(Messages))
        {
            if (StoredExtents.PlacesOf(Messages!, name).Exists(place => isHit(place.Link)))
                NoteDamagedMessages(name);
        }
    }

    /// <summary>Whatever was damaged has been repaired.</summary>
    public void IsWholeAgain()
    {
        HasFlippedBits = IsDamaged = false;
        Context.Trace.Add(Name, "is whole again");
    }

    /// <summary>The process ended by itself.</summary>
    /// <param name="error">Why.</param>
    public void Died(Exception error)
    {
        Context.Trace.Add(Name, "dies", detail: error.Message);
        bool wanted = error is CrashException
            || (error is ReplicaStoppedException or IOException or SlotFileException
                && (Storage.HasFailedSync || Storage.HasBeenFull
                    || Messages is { HasFailedSync: true } or { HasDroppedSync: true }));
        // One bit may make a format out of another.
        if (error is LogCorruptionException or NodeDirectoryException && HasFlippedBits)
            IsCorrupt = wanted = true;
        // A restored copy may name too few voters to catch up from.
        if (error is ReplicaStoppedException stopped && IsOldCopy && (stopped.IsOfCopy || IsRestored))
            IsCorrupt = wanted = true;
        if (!wanted)
            throw new Violation("nothing stops a sound node", $"{Name}: {error}");
        // The next process then finds data in the page cache that never reached the disk.
        if (Messages is { HasDroppedSync: true })
            Kill();
        else
            LosePower();
        Messages?.HasDroppedSync = false;
        Context.Events.After(20_000 + _random.Exponential(200_000), Start);
    }

    /// <summary>Makes a process, which is booted next.</summary>
    protected abstract IMachineProcess Launch(SeededRandom random);

    private static StartRecord? StartsIn(SimulatedStorage storage)
    {
        using HardStateFile file = HardStateFile.Open(storage.Clone(), out _);
        return file.Starts;
    }

    private void End()
    {
        Running?.End();
        Running = null;
    }
}

/// <summary>One life of the process on a machine.</summary>
internal interface IMachineProcess
{
    /// <summary>Its disk thread.</summary>
    SimulatedDisk Disk { get; }

    /// <summary>Recovers what the disk holds and opens the sockets.</summary>
    void Boot();

    /// <summary>Runs production code; what it throws ends the process, as it would end a real one.</summary>
    void Guard(Action action);

    /// <summary>The process is gone.</summary>
    void End();
}
