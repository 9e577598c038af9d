using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The snapshot of a store: first the records of its parts, which are copied at once, and then the keys and the
/// timers, which are copied while they change. <see cref="KvPieces"/> has the format.
/// </summary>
internal sealed class StoreSnapshot(ulong digest) : IStateSnapshot
{
    private readonly ArrayBufferWriter<byte> _head = new();
    private readonly Queue<(StorePart Part, byte[] Record)> _records = [];

    /// <summary>The keys.</summary>
    public IKeySnapshot Keys { private get; set; } = null!;

    /// <summary>The timers; null if there are none.</summary>
    public IKeySnapshot? Timers { private get; set; }

    /// <inheritdoc/>
    public ulong Digest => digest;

    /// <summary>The newest that the previous release reads, unless a part holds what that release must refuse.
    /// </summary>
    public SnapshotSection Section { get; set; } = SnapshotSection.Version9;

    /// <inheritdoc/>
    public bool IsLost => Keys.IsLost || Timers is { IsLost: true };

    /// <inheritdoc/>
    public bool IsPressed => Keys.IsPressed || Timers is { IsPressed: true };

    /// <summary>Adds a record.</summary>
    /// <param name="part">The part that loads it.</param>
    /// <param name="record">Kept.</param>
    /// <param name="isHead">Whether it says how to read the rest, and so stands before all other records.</param>
    public void Add(StorePart part, byte[] record, bool isHead = false)
    {
        if (isHead)
            KvPieces.WriteRecord(_head, part, record);
        else
            _records.Enqueue((part, record));
    }

    /// <inheritdoc/>
    public ulong? AddToDigest(ulong sum, ReadOnlySpan<byte> piece) => PieceDigest.Add(sum, piece);

    /// <inheritdoc/>
    public bool TryWrite(IBufferWriter<byte> piece, int bytesMax)
    {
        piece.Write(_head.WrittenSpan);
        _head.ResetWrittenCount();
        int length = 0;
        while (_records.Count > 0)
        {
            if (length >= bytesMax)
                return true;
            (StorePart part, byte[] record) = _records.Dequeue();
            KvPieces.WriteRecord(piece, part, record);
            length += record.Length;
        }
        // Both tables advance together, because each keeps copies of what changes before it is written.
        int roomBytes = bytesMax - length;
        int halfBytes = roomBytes - (roomBytes / 2);
        bool hasTimers = Timers?.TryWrite(piece, halfBytes) ?? false;
        return Keys.TryWrite(piece, hasTimers ? halfBytes : roomBytes) || hasTimers || length > 0;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Keys.Dispose();
        Timers?.Dispose();
    }
}

/// <summary>A table in a snapshot. Its members mean the same as those of <see cref="IStateSnapshot"/>.</summary>
internal interface IKeySnapshot : IDisposable
{
    bool IsLost { get; }

    bool IsPressed { get; }

    bool TryWrite(IBufferWriter<byte> piece, int bytesMax);
}
