using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>A chunk of the message stream whose pieces are not written yet.</summary>
/// <param name="Chunk">Describes them.</param>
/// <param name="Batches">Those that have come as bytes; all, once the wait is over.</param>
/// <param name="HeardAtMicros">What <see cref="ArchiveCatalogs.HeardAtMicros"/> was when it came.</param>
internal sealed record WaitingChunk(MessageChunk Chunk, byte[] Batches, long? HeardAtMicros)
{
    /// <summary>The last record that it needs; 0 if it has no references.</summary>
    public ulong LastIndex { get; } =
        Chunk.Pieces.SelectMany(piece => piece.References).Select(reference => reference.Index).DefaultIfEmpty().Max();

    /// <summary>About the memory that it takes. A description grows fourfold when it is parsed.</summary>
    public long HeldBytes { get; } = Batches.Length + (4L * Chunk.CalculateSize());
}

/// <summary>Keeps the chunks of a message stream, in order, until the Logger's log has their records.</summary>
/// <remarks>
/// Only their pieces wait. The catalog and the ranges are taken at once, so to all other code these messages look like
/// a backlog that is still on its way. Used by one thread. See "References" in docs/design/copying.md.
/// </remarks>
internal sealed class WaitingChunks(TopicArchive archive, LogView view, IClock clock)
{
    // The chunks of different partitions refer to the same records, which are read once for so many bytes of them.
    private const int ReadyBytesMax = 2 << 20;

    // Nothing wakes the thread when the log grows. It looks again after a fraction of the time that it has waited.
    private const long LookMicrosMin = 200;
    private const long LookMicrosMax = 100_000;
    private const int LooksPerWait = 4;

    private readonly Queue<WaitingChunk> _chunks = [];
    private readonly ReferenceReader _reader = new(archive, view);
    private long _heldBytes;
    private long _waitsSinceMicros;
    private long _lookAtMicros;

    public ReferencePolicy Policy { get; } = new(clock);

    /// <summary>Whether the stream must return no credit, so that the source stops.</summary>
    public bool IsFull => _heldBytes >= StreamWindow.BytesMax;

    /// <summary>When <see cref="TakeReady"/> is due.</summary>
    public long NextWorkMicros => IsEmpty ? long.MaxValue : _lookAtMicros;

    private bool IsEmpty => _chunks.Count == 0;

    /// <summary>Keeps a chunk; false if it can be written at once.</summary>
    public bool TryAdd(MessageChunk chunk, ReadOnlySpan<byte> batches, long? heardAtMicros)
    {
        if (IsEmpty && chunk.Pieces.All(piece => piece.References.Count == 0))
            return false;
        if (IsEmpty)
            _waitsSinceMicros = clock.MonotonicMicros;
        var waiting = new WaitingChunk(chunk, batches.ToArray(), heardAtMicros);
        _chunks.Enqueue(waiting);
        _heldBytes += waiting.HeldBytes;
        return true;
    }

    /// <summary>Returns the oldest chunks whose wait is over, with all their batches. Those are not verified.</summary>
    /// <param name="knownIndex">See <see cref="ArchiveCatalogs.Index"/>.</param>
    public List<WaitingChunk> TakeReady(ulong knownIndex)
    {
        long now = clock.MonotonicMicros;
        LogExtent log = _reader.Refresh();
        // Chunks whose records are here wait only for the disk of the archive, however long the log has been quiet.
        ulong neededIndex = IsEmpty ? knownIndex : Math.Max(knownIndex, _chunks.Peek().LastIndex);
        Policy.Watch(log, isAwaited: neededIndex > log.Limit.Index.Value);
        _lookAtMicros = now + Math.Clamp((now - _waitsSinceMicros) / LooksPerWait, LookMicrosMin, LookMicrosMax);
        ulong lastIndex = Policy.IsLogStopped ? ulong.MaxValue : log.Limit.Index.Value;
        List<WaitingChunk> ready = [];
        int readyBytes = 0;
        while (readyBytes < ReadyBytesMax && !IsEmpty && _chunks.Peek().LastIndex <= lastIndex)
        {
            WaitingChunk waiting = _chunks.Dequeue();
            ready.Add(waiting with { Batches = _reader.LayOut(waiting.Chunk, waiting.Batches) });
            readyBytes += ready[^1].Batches.Length;
            _heldBytes -= waiting.HeldBytes;
            _waitsSinceMicros = _lookAtMicros = now;
        }
        _reader.Fill(log);
        return ready;
    }

    /// <summary>The stream is closed.</summary>
    public void Clear()
    {
        _chunks.Clear();
        _heldBytes = 0;
        _reader.CloseFiles();
        Policy.Watch(view.Extent!, isAwaited: false);
    }
}
