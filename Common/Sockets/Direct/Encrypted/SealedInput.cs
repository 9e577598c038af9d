using System.Buffers;

namespace Chorus.Common.Messaging;

/// <summary>
/// Opens what a TCP connection receives after its handshake, in order, and gives the frames to the connection. While a
/// step is under way the connection reads nothing, so TCP slows a sender down to the speed of opening.
/// </summary>
/// <param name="wire">The connection.</param>
/// <param name="received">Has the ciphertext, and becomes this object's.</param>
/// <param name="opener">Becomes this object's.</param>
internal sealed class SealedInput(ZmtpConnection wire, ReceiveBuffer received, CurveOpener opener)
    : ConnectionWork(wire)
{
    private int _sealedBytes;
    private byte[]? _opened;
    private int _openedBytes;
    private bool _hasFailed;

    /// <summary>The bytes of whole frames that wait for a thread to open them.</summary>
    internal int WaitingBytes => IsBusy ? _sealedBytes : 0;

    /// <summary>Opens the whole frames that have been received, or has that done.</summary>
    internal void Open()
    {
        while (!IsClosed)
        {
            _sealedBytes = CurveOpener.MeasureWholeFrames(received.Unseen, Wire.FrameBytesMax);
            if (_sealedBytes < 0 || (_sealedBytes == 0 && received.IsOverfull))
            {
                bool isMalformed = FrameFormat.ReadHeader(received.Unseen, out _, out _) < 0;
                Wire.Refuse(isMalformed ? SocketEventKind.Forged : SocketEventKind.Oversized);
                return;
            }
            if (_sealedBytes == 0)
            {
                received.Tidy();
                received.Shrink();
                return;
            }
            if (!Wire.Socket.Budget.TryTake(_sealedBytes))
            {
                Start(WorkQueue.Ciphers);
                return;
            }
            Compute();
            Deliver();
        }
    }

    protected override void Compute()
    {
        _opened = ArrayPool<byte>.Shared.Rent(_sealedBytes);
        _hasFailed = !opener.TryOpen(received.Unseen[.._sealedBytes], _opened, out _openedBytes);
    }

    protected override void Resume()
    {
        Deliver();
        Open();
        Wire.GoOn();
        Wire.Socket.WakeOwner();
    }

    protected override void Release()
    {
        opener.Dispose();
        received.Release();
        if (_opened is not null)
            ArrayPool<byte>.Shared.Return(_opened);
        _opened = null;
    }

    // The frames before a box that has failed are authentic.
    private void Deliver()
    {
        received.Forget(_sealedBytes);
        Wire.Inlet.Append(_opened!, _openedBytes);
        _opened = null;
        Wire.NoteSignOfLife();
        Wire.TakeFrames();
        if (_hasFailed && !IsClosed)
            Wire.Refuse(SocketEventKind.Forged);
    }
}
