using System.Buffers;
using System.Buffers.Binary;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Writes the entries of a <see cref="TimerTable"/> as records, so that no reader takes them for keys.
/// </summary>
/// <param name="entries">The table by name, as it was when the snapshot began.</param>
/// <param name="topics">The topics that had timers then. Any other entry is left over from a deleted topic.</param>
/// <param name="gate">The lock of the state.</param>
internal sealed class TimerSnapshot(KvSnapshot entries, HashSet<ulong> topics, Lock gate) : IKeySnapshot
{
    private readonly ArrayBufferWriter<byte> _buffer = new();

    /// <inheritdoc/>
    public bool IsLost => entries.IsLost;

    /// <inheritdoc/>
    public bool IsPressed => entries.IsPressed;

    /// <inheritdoc/>
    public bool TryWrite(IBufferWriter<byte> piece, int bytesMax)
    {
        _buffer.ResetWrittenCount();
        lock (gate)
        {
            if (!entries.TryWrite(_buffer, bytesMax))
                return false;
        }
        ReadOnlySpan<byte> rest = _buffer.WrittenSpan;
        while (KvPieces.TryRead(ref rest, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> record))
        {
            if (topics.Contains(BinaryPrimitives.ReadUInt64BigEndian(key)))
                KvPieces.WriteRecord(piece, StorePart.Timers, record);
        }
        return true;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        lock (gate)
            entries.Dispose();
    }
}
