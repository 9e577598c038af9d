using Chorus.Common.Storage;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Limits that a leader puts on what it proposes. They decide nothing when a command is applied: replicas
/// with different limits still reach the same state.
/// </summary>
public sealed record KvStateMachineOptions
{
    /// <summary>Longest key, in bytes. Default 4 KiB.</summary>
    public int KeyBytesMax { get; init; } = 4 << 10;

    /// <summary>Longest value, in bytes. Default 1 MiB.</summary>
    public int ValueBytesMax { get; init; } = 1 << 20;

    /// <summary>
    /// Memory for old contents that a snapshot under way still has to hand out, in bytes; a snapshot that would need
    /// more is given up. Default 128 MiB, or a sixteenth of the heap limit if that is less.
    /// </summary>
    public long SnapshotDisplacedBytesMax { get; init; } = MemoryBudget.Share(16, 128 << 20);

    /// <summary>
    /// Entries from which on it wants to know what is coming: fewer are close to the processor anyway. Default 2,048.
    /// </summary>
    public int LookaheadEntriesMin { get; init; } = 2_048;

    /// <summary>
    /// Length of the segments of memory that keys and values are in, once there are enough of them, in bytes: 128 to
    /// 1 GiB. Default 16 MiB, or a 64th of the heap limit if that is less.
    /// </summary>
    public int SegmentBytesMax { get; init; } = (int)MemoryBudget.Share(64, 16 << 20);

    /// <summary>About how many bytes of keys one command removes after their slots have moved away.</summary>
    internal int PurgeBytesMax { get; init; } = 64 << 10;

    /// <summary>The lowest size limit of a topic; a lower one would make its files tiny.</summary>
    internal long TopicBytesMin { get; init; } = 1 << 20;

    /// <summary>Names an export, so that its cursors fit no other replica. The simulator makes it repeatable.</summary>
    internal Func<ulong> NewExportId { get; init; } = static () => (ulong)Random.Shared.NextInt64(1, long.MaxValue);
}
