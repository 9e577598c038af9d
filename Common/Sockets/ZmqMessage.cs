using System.Buffers;
using System.Numerics;
using NetMQ;

namespace Chorus.Common.Messaging;

/// <summary>
/// One received frame. Made once and received into again and again; each receive releases what was there before. Used
/// by one thread at a time.
/// </summary>
internal sealed class ZmqMessage : IDisposable
{
    // A larger frame lies in a buffer of the pool, which is not kept for the next one.
    private const int KeptBytesMax = 1 << 20;
    private const int OwnBytesMin = 256;

    // NetMQ's frame; initialised while it holds one.
    private Msg _managed;

    // The frame of a socket that needs no library; null: there is none.
    private byte[]? _own;

    // A buffer of the pool that holds that frame in place of _own, and where it begins in there.
    private byte[]? _rented;
    private int _rentedStart;
    private int _ownLength;
    private bool _ownMore;
    private bool _isDisposed;

    /// <summary>The bytes; valid until the next receive into this object or its disposal.</summary>
    public ReadOnlySpan<byte> Span => _own is not null
        ? (_rented ?? _own).AsSpan(_rentedStart, _ownLength)
        : Managed.IsInitialised ? _managed.Slice() : default;

    /// <summary>Number of bytes.</summary>
    public int Length => _own is not null ? _ownLength : Managed.IsInitialised ? _managed.Size : 0;

    /// <summary>Whether another frame of the same message follows.</summary>
    public bool More => _own is not null ? _ownMore : Managed.IsInitialised && _managed.HasMore;

    /// <summary>
    /// Descriptor of the TCP connection by which the frame came; -1 where that is not known, as with NetMQ.
    /// </summary>
    internal int Descriptor { get; private set; } = -1;

    /// <summary>Whose key that connection had; null without keys, and on a connection that this side made.</summary>
    internal TrustedKey? Caller { get; private set; }

    private ref Msg Managed
    {
        get
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            return ref _managed;
        }
    }

    /// <summary>Lets go of the bytes before the next receive.</summary>
    public void Clear()
    {
        if (_own is not null)
            Set(default, more: false, Descriptor, caller: null);
        else
            Take(default);
    }

    /// <summary>A copy of the bytes.</summary>
    public byte[] ToArray() => Span.ToArray();

    /// <inheritdoc/>
    public void Dispose()
    {
        if (_managed.IsInitialised)
            _managed.Close();
        (_isDisposed, _own, _rented) = (true, null, null);
    }

    /// <summary>Takes a frame of NetMQ over, in place of what was here.</summary>
    internal void Take(Msg frame)
    {
        if (Managed.IsInitialised)
            _managed.Close();
        _managed = frame;
        ReturnRented();
        (_own, Descriptor, Caller) = (null, -1, null);
    }

    /// <summary>Copies a frame, in place of what was here.</summary>
    /// <param name="frame">Its bytes.</param>
    /// <param name="more">Whether another frame of the same message follows.</param>
    /// <param name="descriptor">Of the connection by which it came.</param>
    /// <param name="caller">Whose key that connection had.</param>
    internal void Set(ReadOnlySpan<byte> frame, bool more, int descriptor, TrustedKey? caller)
    {
        if (frame.Length > KeptBytesMax)
        {
            byte[] rented = ArrayPool<byte>.Shared.Rent(frame.Length);
            frame.CopyTo(rented);
            Adopt(rented, 0, frame.Length, more, descriptor, caller);
            return;
        }

        if (_own is null)
            Take(default);
        ReturnRented();
        if (_own is null || _own.Length < frame.Length)
        {
            int length = (int)BitOperations.RoundUpToPowerOf2((uint)Math.Max(frame.Length, OwnBytesMin));
            _own = GC.AllocateUninitializedArray<byte>(length);
        }

        frame.CopyTo(_own);
        (_ownLength, _ownMore, Descriptor, Caller) = (frame.Length, more, descriptor, caller);
    }

    /// <summary>Takes a buffer of the shared pool over, with the frame that lies in it.</summary>
    internal void Adopt(byte[] rented, int start, int length, bool more, int descriptor, TrustedKey? caller)
    {
        Set(default, more, descriptor, caller);
        _rented = rented;
        _rentedStart = start;
        _ownLength = length;
    }

    private void ReturnRented()
    {
        if (_rented is null)
            return;
        ArrayPool<byte>.Shared.Return(_rented);
        _rented = null;
        _rentedStart = 0;
    }
}
