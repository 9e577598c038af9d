using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>One batch on its way to the disk. Reused: at most one is under way.</summary>
internal sealed class DiskBatch(SegmentWriter writer, HardStateFile hardState) : IDiskJob
{
    private long _beganMicros;
    private long _advancedMicros;
    private volatile bool _finished;

    /// <summary>What to do, in order.</summary>
    public List<DiskOperation> Operations { get; } = [];

    /// <summary>Last record on disk behind this batch.</summary>
    public RecordHeader Last { get; set; }

    /// <summary>Hard states saved since the start, behind this batch.</summary>
    public long HardStates { get; set; }

    /// <summary>Number of the newest hard state in its file; to be read once the batch has ended.</summary>
    public ulong HardStateNumber => hardState.Sequence;

    /// <summary>Bytes of records in it.</summary>
    public long Bytes { get; set; }

    /// <summary>Why it failed.</summary>
    public Exception? Error { get; private set; }

    /// <summary>Monotonic time in microseconds; null: nobody measures.</summary>
    public Func<long>? Clock { get; set; }

    /// <summary>How long the disk took for it; 0 where nobody measures.</summary>
    public long Micros { get; private set; }

    /// <summary>How long its current step has taken. A batch can have a dozen flushes, a step at most three.</summary>
    public long StepMicros => (Clock?.Invoke() ?? 0) - Volatile.Read(ref _advancedMicros);

    /// <summary>Whether it has ended; everything else is visible with it.</summary>
    public bool IsFinished => _finished;

    /// <summary>Empties the batch for the next one.</summary>
    public void Clear()
    {
        Operations.Clear();
        Bytes = 0;
        _finished = false;
        Advance();
    }

    /// <summary>Gives the memory back that it was written from.</summary>
    public void ReleaseMemory(MemoryTail tail)
    {
        foreach (DiskOperation operation in Operations)
        {
            if (operation.Chunk is not null)
                tail.Release(operation.Chunk);
        }
    }

    /// <inheritdoc/>
    public void Write()
    {
        _beganMicros = Advance();
        foreach (ref readonly DiskOperation operation in
            System.Runtime.InteropServices.CollectionsMarshal.AsSpan(Operations))
        {
            if (operation.Kind != DiskOperationKind.HardState)
            {
                writer.Execute(operation);
                if (operation.Kind == DiskOperationKind.Start)
                {
                    Advance();
                    hardState.NoteSegment(operation.Segment!.Header.Sequence);
                    Advance();
                }
                continue;
            }
            // In order: what was queued before is durable before, and the hard state before what follows it.
            writer.Sync();
            hardState.Save(operation.State);
            Advance();
        }
        writer.Drain();
    }

    /// <inheritdoc/>
    public void Sync()
    {
        writer.Sync();
        Micros = (Clock?.Invoke() ?? 0) - _beganMicros;
        _finished = true;
    }

    /// <inheritdoc/>
    public void Fail(Exception error)
    {
        Error = error;
        _finished = true;
    }

    private long Advance()
    {
        long now = Clock?.Invoke() ?? 0;
        Volatile.Write(ref _advancedMicros, now);
        return now;
    }
}

internal enum DiskOperationKind : byte
{
    HardState,
    Start,
    Resume,
    Write,
}

/// <summary>One thing that the disk's thread does, with everything decided.</summary>
internal readonly struct DiskOperation
{
    public DiskOperationKind Kind { get; private init; }

    public HardState State { get; private init; }

    /// <summary>Segment to start, to go on with, or to write to.</summary>
    public Segment? Segment { get; private init; }

    /// <summary>Segment before it, which ends there; null when there is none.</summary>
    public Segment? Sealed { get; private init; }

    /// <summary>Files to remove once the segment has durably started.</summary>
    public string[]? Superseded { get; private init; }

    public TailChunk? Chunk { get; private init; }

    /// <summary>Bytes in the chunk.</summary>
    public Range Slice { get; private init; }

    /// <summary>Position in the file, of the mark where there is one.</summary>
    public long Position { get; private init; }

    /// <summary>Index for a batch mark before the bytes; 0 for none.</summary>
    public ulong MarkFirst { get; private init; }

    public static DiskOperation Save(HardState state) =>
        new() { Kind = DiskOperationKind.HardState, State = state };

    public static DiskOperation Start(Segment segment, Segment? before, string[] superseded) =>
        new() { Kind = DiskOperationKind.Start, Segment = segment, Sealed = before, Superseded = superseded };

    public static DiskOperation Resume(Segment segment) =>
        new() { Kind = DiskOperationKind.Resume, Segment = segment, Position = segment.End };

    public static DiskOperation Write(
        Segment segment, TailChunk chunk, Range slice, long position, ulong markFirst) => new()
        {
            Kind = DiskOperationKind.Write,
            Segment = segment,
            Chunk = chunk,
            Slice = slice,
            Position = position,
            MarkFirst = markFirst,
        };
}
