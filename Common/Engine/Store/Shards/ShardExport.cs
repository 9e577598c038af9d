using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Hands out the entries of moving slots while they change: first each key once, then the keys that have changed since
/// they were handed out. It belongs to the replica that was asked, and is in no snapshot.
/// </summary>
/// <remarks>
/// A piece holds the present state of its keys, so a query may be repeated, and several cursors may be in use.
/// </remarks>
internal sealed class ShardExport
{
    /// <summary>The version that marks an entry of a piece as removed.</summary>
    public const ulong Removed = ulong.MaxValue;

    // The list's and the dictionary's share of a changed key.
    private const int ChangeBytes = 96;

    private static readonly long ChangesBytesMax = MemoryBudget.Share(16, 64 << 20);

    private readonly KvTable _entries;
    private readonly ShardKeys _keys;
    private readonly ulong _id;
    private readonly bool[] _slots = new bool[ShardSlots.Count];
    private readonly List<Change> _changes = [];

    // The changed keys that no cursor has reached: another change of one of them need not be listed.
    private readonly HashSet<ByteString> _waiting = [];
    private ulong _firstChange;
    private ulong _reached;
    private long _memoryBytes;
    private long _totalBytes;
    private int _walkedUntil;

    public ShardExport(KvTable entries, ShardKeys keys, ShardMove move, ulong id)
    {
        (_entries, _keys, _id, Move) = (entries, keys, id, move.Number);
        foreach (uint slot in move.Slots)
            _slots[slot] = true;
    }

    /// <summary>Number of the move.</summary>
    public ulong Move { get; }

    private ulong ChangesUntil => _firstChange + (ulong)_changes.Count;

    /// <summary>An entry has changed, or is about to be removed.</summary>
    public void NoteChange(int slot, int place)
    {
        if (!_slots[slot] || place >= _walkedUntil)
            return;
        var key = ByteString.CopyFrom(_entries.KeyAt(place));
        if (!_waiting.Add(key))
            return;
        _changes.Add(new Change(key, _totalBytes));
        _totalBytes += KvPieces.LengthOf(key.Span, _entries.ValueAt(place));
        _memoryBytes += key.Length + ChangeBytes;
        if (_memoryBytes > ChangesBytesMax)
            Forget(_changes.Count / 2);
    }

    /// <summary>The next piece; null if the cursor is another replica's, or the changes have outrun it.</summary>
    /// <param name="cursor">From the piece before; null begins.</param>
    /// <param name="bytesMax">Most bytes of entries; a single entry may have more.</param>
    public ShardPiece? Next(ShardCursor? cursor, int bytesMax)
    {
        cursor ??= new ShardCursor { Export = _id, Change = ChangesUntil };
        if (cursor.Export != _id || cursor.Change < _firstChange || cursor.Change > ChangesUntil)
            return null;
        var piece = new ArrayBufferWriter<byte>(bytesMax);
        int place = Walk((int)Math.Min(cursor.Place, int.MaxValue), piece, bytesMax);
        int next = (int)(cursor.Change - _firstChange);
        while (place == int.MaxValue && next < _changes.Count && TryWrite(_changes[next].Key.Span, piece, bytesMax))
            next++;
        for (; _reached < _firstChange + (ulong)next; _reached++)
            _waiting.Remove(_changes[(int)(_reached - _firstChange)].Key);
        return new ShardPiece
        {
            Entries = UnsafeByteOperations.UnsafeWrap(piece.WrittenMemory),
            Next = new ShardCursor { Export = _id, Place = (uint)place, Change = _firstChange + (ulong)next },
            Walked = place == int.MaxValue,
            BehindBytes = (ulong)(next < _changes.Count ? _totalBytes - _changes[next].BytesBefore : 0),
        };
    }

    // Returns the place at which to go on; int.MaxValue after the last.
    private int Walk(int place, ArrayBufferWriter<byte> piece, int bytesMax)
    {
        int until = (int)Math.Min(_entries.PlacesUntil, (long)place + ShardKeys.SearchedMax);
        while (_keys.TryFind(_slots, ref place, until) && TryWrite(_entries.KeyAt(place), place, piece, bytesMax))
            place++;
        if (place >= _entries.PlacesUntil)
            place = int.MaxValue;
        _walkedUntil = Math.Max(_walkedUntil, place);
        return place;
    }

    private bool TryWrite(ReadOnlySpan<byte> key, ArrayBufferWriter<byte> piece, int bytesMax) =>
        TryWrite(key, _entries.Find(key), piece, bytesMax);

    private bool TryWrite(ReadOnlySpan<byte> key, int place, ArrayBufferWriter<byte> piece, int bytesMax)
    {
        ReadOnlySpan<byte> value = place < 0 ? default : _entries.ValueAt(place);
        KvAttributes attributes =
            place < 0 ? new KvAttributes { Version = Removed } : _entries.ReadAttributes(place);
        if (piece.WrittenCount > 0 && piece.WrittenCount + KvPieces.LengthOf(key, value, attributes) > bytesMax)
            return false;
        KvPieces.Write(piece, key, value, attributes);
        return true;
    }

    private void Forget(int count)
    {
        for (int i = 0; i < count; i++)
        {
            _memoryBytes -= _changes[i].Key.Length + ChangeBytes;
            if (_firstChange + (ulong)i >= _reached)
                _waiting.Remove(_changes[i].Key);
        }
        _changes.RemoveRange(0, count);
        _firstChange += (ulong)count;
        _reached = Math.Max(_reached, _firstChange);
    }

    private readonly record struct Change(ByteString Key, long BytesBefore);
}
