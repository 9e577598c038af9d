using Chorus.Common.Protocol;
using Chorus.Common.State;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>Measures a key-value store, and what commands add to it, for the memory quota.</summary>
internal sealed class KvSize(KvTable entries) : IStateSize
{
    /// <summary>What a key takes beside its block: its entry, its attributes, and its places in the indexes.</summary>
    public const int EntryBytes = 96;

    // The header and the padding of a block.
    private const int BlockBytes = 16;

    /// <inheritdoc/>
    public long UsedBytes => entries.LiveBytes + ((long)entries.Count * EntryBytes);

    /// <inheritdoc/>
    public long GrowthBytesMax(ReadOnlySpan<byte> command) => Growth(command, looksUp: false);

    /// <inheritdoc/>
    /// <remarks>A counter that exists does not count as growing: it gains a few digits at most.</remarks>
    public bool Grows(ReadOnlySpan<byte> command) => Growth(command, looksUp: true) > 0;

    private long Growth(ReadOnlySpan<byte> command, bool looksUp)
    {
        var read = new StoreCommand(command);
        if (read.Part != StorePart.Keys)
            return read.Part == StorePart.Shards ? OfShardStep(command) : 0;
        KvCommandView view = read.View;
        if (view.Operation != Operation.Edit)
        {
            return view.HasValue ? OfPut(view.Key, view.Value.Length, looksUp)
                : view.Operation == Operation.Increment ? OfCounter(view.Key, looksUp) : 0;
        }
        long bytes = 0;
        var steps = new KvEditReader(command);
        while (steps.Read())
        {
            KvEditView step = steps.Step;
            bytes += step.Edit switch
            {
                KvEdit.Put => OfPut(step.Key, step.Value.Length, looksUp),
                KvEdit.Append or KvEdit.Prepend => OfPut(step.Key, step.Value.Length, looksUp: false),
                KvEdit.Add or KvEdit.Subtract => OfCounter(step.Key, looksUp),
                _ => 0,
            };
        }
        return bytes;
    }

    /// <summary>What an entry is counted for.</summary>
    public static long OfEntry(int keyBytes, int valueBytes) => keyBytes + valueBytes + BlockBytes + EntryBytes;

    // A decided move must end, so only the steps before that count.
    private static long OfShardStep(ReadOnlySpan<byte> command)
    {
        if (!ShardCommand.TryReadStep(command, out ShardStep? step, out ReadOnlySpan<byte> piece) || step.Decided)
            return 0;
        if (step.Kind != ShardStep.Types.Kind.Piece)
            return (long)Math.Min(step.Bytes, long.MaxValue / 4);
        long bytes = 0;
        while (KvPieces.TryRead(ref piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out _))
            bytes += OfEntry(key.Length, value.Length);
        return bytes;
    }

    private long OfPut(ReadOnlySpan<byte> key, int valueBytes, bool looksUp) =>
        looksUp && entries.Find(key) is >= 0 and var place && valueBytes <= entries.At(place).ValueLength
            ? 0
            : OfEntry(key.Length, valueBytes);

    private long OfCounter(ReadOnlySpan<byte> key, bool looksUp) =>
        looksUp && entries.Find(key) >= 0 ? 0 : OfPut(key, RelativeCommand.NumberBytesMax, looksUp: false);
}
