using System.Buffers;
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

    /// <summary>The entries.</summary>
    public KvTable Entries => _entries;

    /// <summary>Time of the last command, or of the query that runs; microseconds since 1970.</summary>
    public long TimeMicros { get; set; }

    /// <summary>Whether versions are counted.</summary>
    public bool HasVersions => _versionsFrom > 0;

    /// <summary>Digest of all.</summary>
    public ulong Digest => (_defersDigest ? Rehash() : _digest) + KvDigest.OfVersions(_versionsFrom);

    /// <summary>See <see cref="KvStateMachine.DefersDigest"/>.</summary>
    public bool DefersDigest
    {
        get => _defersDigest;
        set
        {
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
        LogIndex index, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, uint flags = 0, long expiresMs = 0)
    {
        int place = _entries.FindOrAdd(key, value.Length, out bool isNew);
        _snapshot?.BeforeChange(place, isNew);
        _entries.Store(place, value);
        if (_versionsFrom > 0)
            SetAttributes(place, index.Value, flags, expiresMs);
        if (!_defersDigest)
            Hash(place, key, value);
    }

    /// <summary>Sets when an entry expires, and nothing else.</summary>
    public void Touch(int place, long expiresMs)
    {
        _snapshot?.BeforeChange(place, isNew: false);
        Expiries.Set(place, expiresMs);
        if (!_defersDigest)
            Hash(place, _entries.KeyAt(place), _entries.ValueAt(place));
    }

    /// <summary>Removes an entry.</summary>
    public void Remove(int place)
    {
        _snapshot?.BeforeChange(place, isNew: false);
        _digest -= _entries.At(place).Hash;
        if (_expiries is { Count: > 0 })
            _expiries.Set(place, 0);
        _entries.Remove(place);
    }

    /// <summary>Finds entries that have expired at a time.</summary>
    public void FindDue(long timeMicros, int countMax, List<int> due) =>
        _expiries?.FindDue(timeMicros, countMax, due);

    /// <summary>Begins a snapshot.</summary>
    public KvSnapshot BeginSnapshot()
    {
        Check.That(_snapshot is null, "one snapshot of a state at a time");
        return _snapshot = new KvSnapshot(
            _entries, ++_snapshots, Digest, (_versionsFrom, TimeMicros), options.SnapshotDisplacedBytesMax,
            () => _snapshot = null);
    }

    /// <summary>Replaces everything by what is in a snapshot.</summary>
    public void Restore(SnapshotRestore snapshot)
    {
        Check.That(_snapshot is null, "a state is restored before anybody takes one of it");
        _entries.Clear();
        _expiries = null;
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

/// <summary>
/// A store as it was when this was begun. Goes through the places in order; who changes an entry that it has not come
/// to hands it the old contents first.
/// </summary>
/// <remarks>
/// Every entry bears the number of the last snapshot that has it, or that it came too late for. So each is handed out
/// once, in its old shape, and no copy of the whole is ever made.
/// </remarks>
internal sealed class KvSnapshot(
    KvTable table, uint number, ulong digest, (ulong From, long TimeMicros) versions, long displacedBytesMax,
    Action ended) : IStateSnapshot
{
    // Empty places cost time, too.
    private const int PlacesPerPieceMax = 32 << 10;

    private readonly int _until = table.PlacesUntil;
    private readonly KvDisplaced _displaced = new(displacedBytesMax);
    private bool _isBegun;
    private int _next;

    /// <inheritdoc/>
    public ulong Digest => digest;

    /// <inheritdoc/>
    public SnapshotSection Section => versions.From > 0 ? SnapshotSection.Versions : SnapshotSection.State;

    /// <inheritdoc/>
    public bool IsLost => _displaced.IsOverrun;

    /// <inheritdoc/>
    public bool IsPressed => _displaced.IsPressed;

    /// <inheritdoc/>
    public ulong? AddToDigest(ulong sum, ReadOnlySpan<byte> piece) => PieceDigest.Add(sum, piece);

    /// <summary>An entry is about to change, or has just been made.</summary>
    /// <param name="place">Its place.</param>
    /// <param name="isNew">Whether it was made since the snapshot began.</param>
    public void BeforeChange(int place, bool isNew)
    {
        if (place < _next || place >= _until)
            return;
        ref KvTable.Entry entry = ref table.At(place);
        if (entry.SnapshotNumber == number)
            return;
        entry.SnapshotNumber = number;
        if (!isNew)
            _displaced.Add(table.KeyAt(place), table.ValueAt(place), table.ReadAttributes(place));
    }

    /// <inheritdoc/>
    public bool TryWrite(IBufferWriter<byte> piece, int bytesMax)
    {
        if (!_isBegun && versions.From > 0)
            KvPieces.WriteBegin(piece, versions.From, versions.TimeMicros);
        _isBegun = true;
        int length = 0;
        _displaced.MoveTo(piece, ref length, bytesMax);
        int placesUntil = (int)Math.Min(_until, (long)_next + PlacesPerPieceMax);
        for (; length < bytesMax && _next < placesUntil; _next++)
        {
            ref KvTable.Entry entry = ref table.At(_next);
            if (!entry.IsTaken || entry.SnapshotNumber == number)
                continue;
            ReadOnlySpan<byte> key = table.KeyAt(_next);
            ReadOnlySpan<byte> value = table.ValueAt(_next);
            KvAttributes attributes = table.ReadAttributes(_next);
            KvPieces.Write(piece, key, value, attributes);
            length += KvPieces.LengthOf(key, value, attributes);
        }
        return length > 0 || _next < _until || !_displaced.IsEmpty;
    }

    /// <inheritdoc/>
    public void Dispose() => ended();
}
