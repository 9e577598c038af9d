using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;

namespace Chorus.Common.KeyValue;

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
    private int _nextTopicRecord;

    /// <summary>Which slots the store served; null: it is not sharded.</summary>
    public ShardTable? Shards { get; init; }

    /// <summary>The state of the topics; empty if there never was one.</summary>
    public IReadOnlyList<byte[]> TopicRecords { get; init; } = [];

    /// <summary>See <see cref="TopicState.KeepsOldestExtents"/>.</summary>
    public bool KeepsOldestExtents { get; init; }

    /// <inheritdoc/>
    public ulong Digest => digest;

    /// <inheritdoc/>
    public SnapshotSection Section => KeepsOldestExtents ? SnapshotSection.Retention
        : TopicRecords.Count > 0 ? SnapshotSection.Topics
        : Shards is not null ? SnapshotSection.Shards
        : versions.From > 0 ? SnapshotSection.Versions : SnapshotSection.State;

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
        if (!_isBegun && Shards is not null && !ShardMutants.TableOutsideSnapshot)
            KvPieces.WriteShards(piece, Shards.Bytes);
        _isBegun = true;
        int length = 0;
        for (; _nextTopicRecord < TopicRecords.Count; length += TopicRecords[_nextTopicRecord++].Length)
        {
            if (length >= bytesMax)
                return true;
            KvPieces.WriteTopics(piece, TopicRecords[_nextTopicRecord]);
        }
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
