using Chorus.Common.Protocol;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>Measures the keys, and what commands add to them, for the memory quota.</summary>
internal sealed class KvSize(KvTable entries)
{
    /// <summary>What a key takes beside its block: its entry, its attributes, and its places in the indexes.</summary>
    public const int EntryBytes = 96;

    // The header and the padding of a block.
    private const int BlockBytes = 16;

    /// <summary>The memory that they take.</summary>
    public long UsedBytes => entries.LiveBytes + ((long)entries.Count * EntryBytes);

    /// <summary>See <see cref="IStorePart.GrowthBytes"/>.</summary>
    /// <remarks>A counter that exists does not count as growing: it gains a few digits at most.</remarks>
    public long Growth(in StoreCommand command, bool looksUp)
    {
        ref readonly KvCommandView view = ref command.View;
        if (view.Operation != Operation.Edit)
        {
            return view.HasValue ? OfPut(view.Key, view.Value.Length, looksUp)
                : view.Operation == Operation.Increment ? OfCounter(view.Key, looksUp) : 0;
        }
        long bytes = 0;
        var steps = new KvEditReader(command.Bytes);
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

    private long OfPut(ReadOnlySpan<byte> key, int valueBytes, bool looksUp) =>
        looksUp && entries.Find(key) is >= 0 and var place && valueBytes <= entries.At(place).ValueLength
            ? 0
            : OfEntry(key.Length, valueBytes);

    private long OfCounter(ReadOnlySpan<byte> key, bool looksUp) =>
        looksUp && entries.Find(key) >= 0 ? 0 : OfPut(key, RelativeCommand.NumberBytesMax, looksUp: false);
}
