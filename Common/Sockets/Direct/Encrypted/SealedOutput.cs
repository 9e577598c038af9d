using System.Buffers;

namespace Chorus.Common.Messaging;

/// <summary>
/// Seals the messages of a connection just before they are written, one batch at a time. The ciphertext dies with its
/// TCP connection. A batch also stays in the connection's queue, in the clear, until its first byte is written, so what
/// has not begun to leave can still go by the next TCP connection.
/// </summary>
/// <param name="wire">The connection.</param>
/// <param name="outlet">Its queue. Nobody else takes from it until this object is closed.</param>
/// <param name="sealer">Becomes this object's.</param>
internal sealed class SealedOutput(ZmtpConnection wire, SendBuffer outlet, CurveSealer sealer) : ConnectionWork(wire)
{
    // A batch ends with the message that reaches this size.
    private const int BatchBytes = 256 << 10;

    // A routing id or topic, a header and a body.
    private const int UsualFramesMax = 3;

    private byte[]? _clear;
    private int _clearBytes;
    private byte[]? _sealed;
    private int _sealedBytes;
    private int _writtenBytes;

    /// <summary>Whether ciphertext waits to be written.</summary>
    internal bool HasCiphertext => !IsBusy && _sealed is not null;

    /// <summary>About how many bytes will be written for all that waits; rather too many.</summary>
    internal long EstimateUnwritten()
    {
        long queued = outlet.CountBytes() + ((long)outlet.Messages * UsualFramesMax * CurveSealer.GrowthBytesMax);
        bool hasLeftQueue = HasCiphertext && _writtenBytes > 0;
        return hasLeftQueue ? queued + _sealedBytes - _writtenBytes : queued;
    }

    /// <summary>The next bytes to write. There are none if the queue is empty, or another thread seals.</summary>
    internal ReadOnlySpan<byte> Next()
    {
        if (IsBusy || (_sealed is null && outlet.IsEmpty))
            return default;
        if (_sealed is null)
        {
            if (!Wire.Socket.Budget.TryTake(outlet.MeasureMessages(BatchBytes)))
            {
                Start(WorkQueue.Ciphers);
                return default;
            }
            Prepare();
            Compute();
        }
        return _sealed.AsSpan(_writtenBytes.._sealedBytes);
    }

    /// <summary>Notes how many of them have gone out; at least one.</summary>
    internal void Written(int count)
    {
        if (_writtenBytes == 0)
            outlet.Written(_clearBytes);
        _writtenBytes += count;
        if (_writtenBytes == _sealedBytes)
            Return(ref _sealed);
    }

    protected override void Prepare()
    {
        _clearBytes = outlet.MeasureMessages(BatchBytes);
        _clear = ArrayPool<byte>.Shared.Rent(_clearBytes);
        outlet.CopyTo(_clear.AsSpan(0, _clearBytes));
    }

    protected override void Compute()
    {
        ReadOnlySpan<byte> frames = _clear.AsSpan(0, _clearBytes);
        byte[] room = ArrayPool<byte>.Shared.Rent(CurveSealer.RoomFor(frames));
        _sealedBytes = sealer.Seal(frames, room);
        // Only now, because the room has held clear text meanwhile.
        (_sealed, _writtenBytes) = (room, 0);
        Return(ref _clear);
    }

    protected override void Resume()
    {
        bool wasFull = Wire.IsFull;
        Wire.Flush();
        if (wasFull)
            Wire.Socket.WakeOwner();
    }

    protected override void Release()
    {
        sealer.Dispose();
        Return(ref _clear);
        Return(ref _sealed);
    }

    private static void Return(ref byte[]? buffer)
    {
        if (buffer is not null)
            ArrayPool<byte>.Shared.Return(buffer);
        buffer = null;
    }
}
