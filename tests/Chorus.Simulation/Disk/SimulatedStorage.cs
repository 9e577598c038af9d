using Chorus.Common.Log;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Disk;

/// <summary>
/// A directory on a disk that forgets, when power fails, whatever it was not told to keep: contents sector by sector,
/// names one by one. It can also be full, fail to sync, and die at its n-th operation.
/// </summary>
internal sealed class SimulatedStorage(string location, SeededRandom random) : IStorage
{
    /// <summary>Size of a device that is large enough.</summary>
    public const long UsualCapacityBytes = 1L << 30;

    private const int NoSpaceLeft = 28;

    private readonly List<Action<SortedDictionary<string, FileImage>>> _unsyncedNames = [];
    private SortedDictionary<string, FileImage> _names = new(StringComparer.Ordinal);
    private SortedDictionary<string, FileImage> _durableNames = new(StringComparer.Ordinal);
    private FileImage[]? _images;
    private string? _calledUnderLock;
    private long _operationsLeft = long.MaxValue;

    /// <summary>Size of the device.</summary>
    public long CapacityBytes { get; set; } = UsualCapacityBytes;

    /// <summary>The next sync throws, as after a failed write of the device.</summary>
    public bool FailsNextSync { get; set; }

    /// <summary>The next sync of a file fails for lack of space and drops its data; later ones succeed.</summary>
    public bool DropsNextSync { get; set; }

    /// <summary>Whether that has happened since the last start.</summary>
    public bool HasDroppedSync { get; set; }

    /// <summary>Whether <see cref="OpenCold"/> reads past the page cache.</summary>
    public bool ReadsPastCache { get; init; }

    /// <summary>Whether a sync has failed since the last start: what was not durable then is in doubt.</summary>
    public bool HasFailedSync { get; private set; }

    /// <summary>Whether room has been scarce since the last loss of power: a node may stop for want of it.</summary>
    public bool HasBeenFull { get; private set; }

    /// <summary>
    /// Syncs tried after one had failed: a retry would "succeed" on a real kernel and lose data.
    /// </summary>
    public long SyncsAfterFailure { get; private set; }

    /// <summary>
    /// Whether the machine died inside an operation; every call throws until <see cref="LosePower"/>.
    /// </summary>
    public bool HasDied { get; private set; }

    /// <summary>Mutating operations so far.</summary>
    public long Operations { get; private set; }

    /// <summary>Called with the new name of a file.</summary>
    public Action<string>? Renamed { get; set; }

    /// <summary>Called before a file is deleted.</summary>
    public Action<string>? Deleting { get; set; }

    /// <summary>Whether a replica's loop is running, which must not call the disk.</summary>
    public bool IsLoopRunning { get; set; }

    /// <summary>Where the loop has called it all the same; null if it has not.</summary>
    public string? CalledByLoop { get; private set; }

    /// <summary>Whether the caller holds a lock that other threads need, and so must not call the disk.</summary>
    public Func<bool>? IsSharedLockHeld { get; set; }

    /// <summary>The names, for a look that is no call to the disk.</summary>
    public IEnumerable<string> Names => _names.Keys;

    public string Location => location;

    // Of every other machine blocks are longer than a sector, so that one which is written again can be torn.
    public int SequentialBytes { get; } = location.Sum(character => character) % 2 == 0 ? 256 : 8_192;

    /// <summary>Some systems can write a file back only by a sync.</summary>
    public bool CanStartWriteBack { get; } = location.Sum(character => character) % 3 != 0;

    public long FreeBytes
    {
        get
        {
            NoteCall();
            return CapacityBytes - Images.Sum(image => image.Length);
        }
    }

    // After a loss of power one file may have two names.
    private FileImage[] Images => _images ??= [.. _names.Values.Distinct()];

    public IReadOnlyList<string> List()
    {
        BeforeRead();
        return [.. _names.Keys];
    }

    public bool Exists(string name)
    {
        BeforeRead();
        return _names.ContainsKey(name);
    }

    public IStorageFile Create(string name)
    {
        DieIf(CountOperation());
        if (_names.ContainsKey(name))
            throw new IOException($"{name} exists already");
        if (FreeBytes <= 0)
            throw NoSpace(name);
        FileImage image = new();
        _images = null;
        _names[name] = image;
        _unsyncedNames.Add(names => names[name] = image);
        return new SimulatedFile(this, image, name, writable: true);
    }

    // A linked file takes room in both directories, as if each had a quota.
    LinkOutcome IStorage.Link(IStorage source, string sourceName, string name)
    {
        BeforeRead();
        if (((SimulatedStorage)source).Find(sourceName, isDurable: false) is not { } image)
            return LinkOutcome.Failed;
        if (_names.TryGetValue(name, out FileImage? there))
            return there == image ? LinkOutcome.Existed : LinkOutcome.NameTaken;
        DieIf(CountOperation());
        if (FreeBytes <= 0)
            return LinkOutcome.Failed;
        _images = null;
        _names[name] = image;
        _unsyncedNames.Add(names => names[name] = image);
        return LinkOutcome.Created;
    }

    public IStorageFile Open(string name, bool writable)
    {
        BeforeRead();
        return _names.TryGetValue(name, out FileImage? image)
            ? new SimulatedFile(this, image, name, writable)
            : throw new FileNotFoundException($"{name} does not exist", name);
    }

    public IStorageFile OpenCold(string name) => ReadsPastCache && Exists(name)
        ? new SimulatedFile(this, _names[name], name, writable: false) { IsCold = true }
        : Open(name, writable: false);

    public void Rename(string from, string to)
    {
        DieIf(CountOperation());
        if (!_names.Remove(from, out FileImage? image))
            throw new FileNotFoundException($"{from} does not exist", from);
        _images = null;
        _names[to] = image;
        _unsyncedNames.Add(names =>
        {
            if (names.TryGetValue(from, out FileImage? there) && there == image)
                names.Remove(from);
            names[to] = image;
        });
        Renamed?.Invoke(to);
    }

    public void Delete(string name)
    {
        Deleting?.Invoke(name);
        DieIf(CountOperation());
        if (!_names.Remove(name, out FileImage? image))
            throw new FileNotFoundException($"{name} does not exist", name);
        _images = null;
        _unsyncedNames.Add(names =>
        {
            if (names.TryGetValue(name, out FileImage? there) && there == image)
                names.Remove(name);
        });
    }

    public void SyncDirectory()
    {
        DieIf(CountOperation());
        BeforeSync();
        _unsyncedNames.Clear();
        _durableNames = new(_names, StringComparer.Ordinal);
    }

    /// <summary>Fails if any call so far has come while <see cref="IsSharedLockHeld"/>.</summary>
    public void CheckNoCallUnderLock()
    {
        if (_calledUnderLock is { } stack)
            throw new Violation("no file is used under a shared lock", $"{location} is called {stack}");
    }

    /// <summary>Somebody else fills the device.</summary>
    public void ShrinkTo(long bytes)
    {
        CapacityBytes = bytes;
        HasBeenFull = true;
    }

    /// <summary>The machine dies at a coming operation: 1 is the next one.</summary>
    public void DieAtOperation(long count) => _operationsLeft = count;

    /// <summary>
    /// Power fails and comes back. A chance of 0 loses everything unsynced, 1 keeps everything, between them each
    /// sector and name meets its own fate.
    /// </summary>
    public void LosePower(double keepChance)
    {
        foreach (Action<SortedDictionary<string, FileImage>> operation in _unsyncedNames)
        {
            if (random.Chance(keepChance))
                operation(_durableNames);
        }
        _unsyncedNames.Clear();
        foreach (FileImage image in _durableNames.Values.Distinct())
            image.LosePower(random, keepChance);
        _names = new(_durableNames, StringComparer.Ordinal);
        _images = null;
        Revive();
    }

    /// <summary>The process starts again; the page cache is as it was left.</summary>
    public void Revive()
    {
        HasDied = HasFailedSync = HasDroppedSync = FailsNextSync = false;
        HasBeenFull = CapacityBytes < UsualCapacityBytes;
        _operationsLeft = long.MaxValue;
    }

    /// <summary>Flips a bit in some file that has contents.</summary>
    public bool FlipBit()
    {
        List<FileImage> images = [.. Images.Where(image => image.Length > 0)];
        return images.Count > 0 && random.Pick(images).FlipBit(random);
    }

    /// <summary>The file that has a name now, or keeps it after any loss of power; null if there is none.</summary>
    public FileImage? Find(string name, bool isDurable) => (isDurable ? _durableNames : _names).GetValueOrDefault(name);

    /// <summary>Changes, truncates or removes a file, also under a running process.</summary>
    /// <param name="name">The file.</param>
    /// <param name="spared">A directory whose files must not change, even if they have a name here.</param>
    /// <returns>Which of these.</returns>
    public string Damage(string name, SimulatedStorage? spared = null)
    {
        FileImage image = _names[name];
        if (image.Length == 0 || spared?.Has(image) == true || random.Chance(0.3))
        {
            _names.Remove(name);
            _durableNames.Remove(name);
            _images = null;
            return "removed";
        }
        if (ReadsPastCache && Math.Min(image.Durable.Length, image.Length) is > 0 and var durable && random.Chance(0.3))
        {
            image.DamageDisk(random.Next((int)durable));
            return "changed behind the page cache";
        }
        (int position, bool truncates) = (random.Next((int)image.Length), random.Chance(0.4));
        image.Damage(position, truncates);
        return $"{(truncates ? "truncated" : "changed")} at {position}";
    }

    /// <summary>A copy on which a recovery can be tried without disturbing the original.</summary>
    public SimulatedStorage Clone()
    {
        SimulatedStorage clone = new(location, new SeededRandom(1)) { CapacityBytes = long.MaxValue / 2 };
        foreach ((string name, FileImage image) in _names)
            clone._names[name] = image.Clone();
        return clone;
    }

    /// <summary>A copy for a machine to go on with, as from a snapshot of its disk.</summary>
    public SimulatedStorage Copy(SeededRandom chance)
    {
        SimulatedStorage copy = new(location, chance) { ReadsPastCache = ReadsPastCache };
        foreach ((string name, FileImage image) in _names)
        {
            copy._names[name] = image.Clone();
            copy._names[name].Sync();
        }
        copy._durableNames = new(copy._names, StringComparer.Ordinal);
        return copy;
    }

    internal bool CountOperation()
    {
        BeforeRead();
        Operations++;
        return --_operationsLeft <= 0;
    }

    internal void DieIf(bool dies)
    {
        if (!dies)
            return;
        HasDied = true;
        throw new CrashException();
    }

    // Nothing is thrown here, because production code could take that for a failure of the disk.
    internal void NoteCall()
    {
        if (IsLoopRunning)
            CalledByLoop ??= Environment.StackTrace;
        if (IsSharedLockHeld?.Invoke() == true)
            _calledUnderLock ??= Environment.StackTrace;
    }

    internal void BeforeRead()
    {
        NoteCall();
        if (HasDied)
            throw new CrashException();
    }

    /// <summary>The reads of files so far.</summary>
    internal long Reads { get; set; }

    /// <summary>The flushes so far, of files and of the directory.</summary>
    internal long Flushes { get; private set; }

    /// <summary>Whether something was written since the last flush.</summary>
    internal bool IsDirty { get; set; }

    internal void BeforeSync()
    {
        Flushes++;
        IsDirty = false;
        if (!FailsNextSync && !HasFailedSync)
            return;
        SyncsAfterFailure += HasFailedSync ? 1 : 0;
        HasFailedSync = true;
        throw new IOException("Input/output error");
    }

    internal void DropPerhaps(FileImage image)
    {
        if (!DropsNextSync)
            return;
        (DropsNextSync, HasDroppedSync) = (false, true);
        image.DropDirtySectors();
        throw new IOException("No space left on device", NoSpaceLeft);
    }

    internal void BeforeGrowth(FileImage image, long length)
    {
        IsDirty = true;
        if (length > image.Length && length - image.Length > FreeBytes)
            throw NoSpace(location);
    }

    private bool Has(FileImage image) => _names.ContainsValue(image) || _durableNames.ContainsValue(image);

    private DiskFullException NoSpace(string name)
    {
        HasBeenFull = true;
        return new DiskFullException($"no space left on device: {name}");
    }
}

/// <summary>The machine dies in the middle of a disk operation. Production code must let it pass.</summary>
internal sealed class CrashException() : Exception("the simulated machine has lost power");
