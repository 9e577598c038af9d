using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The state of <see cref="KvStateMachine"/>: entries, what belongs to them, their digest, and a snapshot under way.
/// </summary>
/// <remarks>
/// Versions are counted from the first edit on, which all replicas see at the same index; whatever is older has the
/// version of that index. So a cluster that never uses them pays nothing, and its data stays readable for versions of
/// Chorus that know none.
/// </remarks>
/// <param name="options">Limits.</param>
internal sealed class KvStore(KvStateMachineOptions options)
{
    private readonly KvTable _entries = new(options.SegmentBytesMax);
    private KvExpiries? _expiries;
    private KvSnapshot? _snapshot;
    private uint _snapshots;
    private ulong _versionsFrom;
    private ulong _digest;
    private bool _defersDigest;
    private volatile ShardTable? _shards;

    /// <summary>The entries.</summary>
    public KvTable Entries => _entries;

    /// <summary>Time of the last command, or of the query that runs; microseconds since 1970.</summary>
    public long TimeMicros { get; set; }

    /// <summary>Whether versions are counted.</summary>
    public bool HasVersions => _versionsFrom > 0;

    /// <summary>The version of values that are older than the first edit; 0 while none are counted.</summary>
    public ulong VersionsFrom => _versionsFrom;

    /// <summary>What the command that is being applied adds to its index to get a version.</summary>
    public long VersionOffset { get; set; }

    /// <summary>Which slots are served; null: the store is not sharded. Any thread.</summary>
    public ShardTable? Shards => _shards;

    /// <summary>The slots of the entries; null: the store is not sharded.</summary>
    public ShardKeys? Slots { get; private set; }

    /// <summary>The topics.</summary>
    public TopicState Topics { get; } = new();

    /// <summary>Digest of all.</summary>
    public ulong Digest
    {
        get
        {
            lock (Topics.Lock)
            {
                return (_defersDigest ? Rehash() : _digest) + KvDigest.OfVersions(_versionsFrom)
                    + (_shards?.Digest ?? 0) + Topics.Digest.Value;
            }
        }
    }

    /// <summary>See <see cref="KvStateMachine.DefersDigest"/>.</summary>
    public bool DefersDigest
    {
        get => _defersDigest;
        set
        {
            // A move compares the digests of slots.
            if (_shards is not null)
                return;
            if (_defersDigest && !value)
                _digest = Rehash();
            if (value)
                _entries.DeferOrder();
            _defersDigest = value;
        }
    }

    private KvExpiries Expiries => _expiries ??= new KvExpiries(_entries);

    /// <summary>Finds a key that has not expired; -1 where there is none.</summary>
    public int Find(ReadOnlySpan<byte> key)
    {
        int place = _entries.Find(key);
        return place >= 0 && IsDue(place) ? -1 : place;
    }

    /// <summary>Whether an entry has expired.</summary>
    public bool IsDue(int place) =>
        _expiries is { Count: > 0 } && _entries.ReadAttributes(place).IsDue(TimeMicros);

    /// <summary>Whether an entry belongs to a slot that is arriving, or that another group serves.</summary>
    public bool IsHidden(int place) => _shards is { ServesAll: false } shards && !shards.Serves(Slots!.SlotAt(place));

    /// <summary>Replaces the table of slots. The first one shards the store.</summary>
    public void UseShards(ShardTable shards)
    {
        DefersDigest = false;
        Slots ??= new ShardKeys(_entries);
        _shards = shards;
    }

    /// <summary>An empty store that joins a sharded one counts versions as the home does.</summary>
    public void AdoptVersions(ulong from) => _versionsFrom = from;

    /// <summary>Version of an entry; 0 while none are counted.</summary>
    public ulong VersionAt(int place) => Math.Max(_entries.ReadAttributes(place).Version, _versionsFrom);

    /// <summary>An edit is applied: versions are counted from here on.</summary>
    public void CountVersions(LogIndex index)
    {
        if (_versionsFrom == 0)
            _versionsFrom = index.Value;
    }

    /// <summary>Sets a key.</summary>
    /// <param name="index">Index of the command.</param>
    /// <param name="key">Copied.</param>
    /// <param name="value">Copied; no part of the store.</param>
    /// <param name="flags">What a client stores beside it.</param>
    /// <param name="expiresMs">When it expires, Unix time in milliseconds; 0: never.</param>
    public void Set(
        LogIndex index, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, uint flags = 0, long expiresMs = 0) =>
        Put(key, value, unchecked(index.Value + (ulong)VersionOffset), flags, expiresMs);

    /// <summary>Sets a key with a given version.</summary>
    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, ulong version, uint flags, long expiresMs)
    {
        int place = _entries.FindOrAdd(key, value.Length, out bool isNew);
        _snapshot?.BeforeChange(place, isNew);
        Slots?.BeforeChange(place);
        _entries.Store(place, value);
        if (_versionsFrom > 0)
            SetAttributes(place, version, flags, expiresMs);
        if (!_defersDigest)
            Hash(place, key, value);
        Slots?.AfterChange(place);
    }

    /// <summary>Sets when an entry expires, and nothing else.</summary>
    public void Touch(int place, long expiresMs)
    {
        _snapshot?.BeforeChange(place, isNew: false);
        Slots?.BeforeChange(place);
        Expiries.Set(place, expiresMs);
        if (!_defersDigest)
            Hash(place, _entries.KeyAt(place), _entries.ValueAt(place));
        Slots?.AfterChange(place);
    }

    /// <summary>Removes an entry.</summary>
    public void Remove(int place)
    {
        _snapshot?.BeforeChange(place, isNew: false);
        Slots?.BeforeRemoval(place);
        _digest -= _entries.At(place).Hash;
        if (_expiries is { Count: > 0 })
            _expiries.Set(place, 0);
        _entries.Remove(place);
    }

    /// <summary>Finds entries that have expired at a time, and that this store may remove.</summary>
    public void FindDue(long timeMicros, int countMax, List<int> due) =>
        _expiries?.FindDue(timeMicros, countMax, due, ShardMutants.HiddenKeysExpired ? null : IsHidden);

    /// <summary>Begins a snapshot.</summary>
    public KvSnapshot BeginSnapshot()
    {
        Check.That(_snapshot is null, "one snapshot of a state at a time");
        return _snapshot = new KvSnapshot(
            _entries, ++_snapshots, Digest, (_versionsFrom, TimeMicros), options.SnapshotDisplacedBytesMax,
            () => _snapshot = null)
        {
            Shards = _shards,
            TopicRecords = Topics.Encode(),
            KeepsOldestExtents = Topics.KeepsOldestExtents,
        };
    }

    /// <summary>Replaces everything by what is in a snapshot.</summary>
    public void Restore(SnapshotRestore snapshot)
    {
        Check.That(_snapshot is null, "a state is restored before anybody takes one of it");
        _entries.Clear();
        Topics.Clear();
        (_expiries, _shards, Slots) = (null, null, null);
        (_digest, _versionsFrom, TimeMicros) = (0, 0, 0);
        while (snapshot.TryRead(out ReadOnlySpan<byte> piece))
        {
            while (piece.Length > 0)
            {
                if (!KvPieces.TryRead(
                    ref piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out KvAttributes attributes)
                    || !TryLoad(key, value, attributes))
                    throw snapshot.Damage("a chunk does not hold key-value entries");
            }
        }
        if (Digest != snapshot.Digest)
            throw snapshot.Damage($"the digest of its state is {Digest:x16}, but should be {snapshot.Digest:x16}");
    }

    private bool TryLoad(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, in KvAttributes attributes)
    {
        if (KvPieces.IsTopics(key, attributes))
            return Topics.TryLoad(value);
        if (KvPieces.IsShards(key, attributes))
        {
            if (ShardTable.Parse(value) is not { } shards)
                return false;
            UseShards(shards);
            return true;
        }
        if (key.IsEmpty)
        {
            bool isBegin = KvPieces.TryReadBegin(value, out _versionsFrom, out long timeMicros);
            TimeMicros = timeMicros;
            return isBegin;
        }
        int place = _entries.FindOrAdd(key, value.Length, out _);
        _entries.Store(place, value);
        if (!attributes.IsDefault)
            SetAttributes(place, attributes.Version, attributes.Flags, attributes.ExpiresMs);
        if (!_defersDigest)
            Hash(place, key, value);
        Slots?.AfterChange(place);
        return true;
    }

    private void SetAttributes(int place, ulong version, uint flags, long expiresMs)
    {
        ref KvAttributes attributes = ref _entries.AttributesAt(place);
        if (attributes.ExpiresMs != expiresMs)
            Expiries.Set(place, expiresMs);
        (attributes.Version, attributes.Flags) = (version, flags);
    }

    private void Hash(int place, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        ref KvTable.Entry entry = ref _entries.At(place);
        _digest -= entry.Hash;
        entry.Hash = KvDigest.OfEntry(key, value);
        if (_versionsFrom > 0)
            entry.Hash = KvDigest.With(entry.Hash, _entries.ReadAttributes(place));
        _digest += entry.Hash;
    }

    // A sum: the order in which the entries come does not matter.
    private ulong Rehash()
    {
        ulong digest = 0;
        for (int place = 0; place < _entries.PlacesUntil; place++)
        {
            ref KvTable.Entry entry = ref _entries.At(place);
            if (!entry.IsTaken)
                continue;
            entry.Hash = KvDigest.With(
                KvDigest.OfEntry(_entries.KeyAt(place), _entries.ValueAt(place)), _entries.ReadAttributes(place));
            digest += entry.Hash;
        }
        return digest;
    }
}
