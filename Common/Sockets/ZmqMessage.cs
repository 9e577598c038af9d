using System.Buffers;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using NetMQ;

namespace Chorus.Common.Messaging;

/// <summary>
/// One received frame, in the memory of the ZeroMQ library where there is one. Made once and received into again and
/// again; each receive releases what was there before. Used by one thread at a time.
/// </summary>
internal sealed unsafe class ZmqMessage : IDisposable
{
    // sizeof(zmq_msg_t), and its alignment.
    private const nuint NativeSize = 64;
    private const nuint NativeAlignment = 64;

    // A larger frame lies in a buffer of the pool, which is not kept for the next one.
    private const int KeptBytesMax = 1 << 20;
    private const int OwnBytesMin = 256;

    // libzmq's frame; null before the first receive from a socket of libzmq.
    private void* _native;

    // NetMQ's frame; initialised while it holds one.
    private Msg _managed;

    // The frame of a socket that needs no library; null: there is none.
    private byte[]? _own;

    // A buffer of the pool that holds that frame in place of _own, and where it begins in there.
    private byte[]? _rented;
    private int _rentedStart;
    private int _ownLength;
    private int _ownDescriptor;
    private bool _ownMore;
    private bool _isDisposed;

    /// <summary>Releases the frame.</summary>
    ~ZmqMessage() => Release();

    /// <summary>The bytes; valid until the next receive into this object or its disposal.</summary>
    public ReadOnlySpan<byte> Span => _own is not null
        ? (_rented ?? _own).AsSpan(_rentedStart, _ownLength)
        : _native != null
        ? NativeFrame.Span(_native)
        : Managed.IsInitialised ? _managed.Slice() : default;

    /// <summary>Number of bytes.</summary>
    public int Length => _own is not null
        ? _ownLength
        : _native != null
        ? NativeFrame.Length(_native)
        : Managed.IsInitialised ? _managed.Size : 0;

    /// <summary>Whether another frame of the same message follows.</summary>
    public bool More => _own is not null
        ? _ownMore
        : _native != null ? NativeFrame.More(_native) : Managed.IsInitialised && _managed.HasMore;

    /// <summary>
    /// Descriptor of the TCP connection by which the frame came; -1 where that is not known, as with NetMQ.
    /// </summary>
    internal int Descriptor => _own is not null
        ? _ownDescriptor
        : _native != null ? NativeFrame.Descriptor(_native) : -1;

    /// <summary>
    /// The number that a <see cref="ZapHandler"/> has given to whose key it was; -1 where there are no keys.
    /// </summary>
    internal int UserNumber => _native != null ? NativeFrame.UserNumber(_native) : -1;

    /// <summary>The frame of libzmq to receive into.</summary>
    internal void* Native
    {
        get
        {
            ReleaseOwn();
            if (_native != null)
                return _native;
            Take(default);
            _native = NativeMemory.AlignedAlloc(NativeSize, NativeAlignment);
            NativeFrame.Init(_native);
            return _native;
        }
    }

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
        {
            Set(default, more: false, _ownDescriptor);
            return;
        }

        if (_native == null)
        {
            Take(default);
            return;
        }

        NativeFrame.Close(_native);
        NativeFrame.Init(_native);
    }

    /// <summary>A copy of the bytes.</summary>
    public byte[] ToArray() => Span.ToArray();

    /// <inheritdoc/>
    public void Dispose()
    {
        if (_managed.IsInitialised)
            _managed.Close();
        Release();
        GC.SuppressFinalize(this);
    }

    /// <summary>Takes a frame of NetMQ over, in place of what was here.</summary>
    internal void Take(Msg frame)
    {
        if (Managed.IsInitialised)
            _managed.Close();
        _managed = frame;
        ReleaseOwn();
        ReleaseNative();
    }

    /// <summary>Copies a frame, in place of what was here.</summary>
    /// <param name="frame">Its bytes.</param>
    /// <param name="more">Whether another frame of the same message follows.</param>
    /// <param name="descriptor">Of the connection by which it came.</param>
    internal void Set(ReadOnlySpan<byte> frame, bool more, int descriptor)
    {
        if (frame.Length > KeptBytesMax)
        {
            byte[] rented = ArrayPool<byte>.Shared.Rent(frame.Length);
            frame.CopyTo(rented);
            Adopt(rented, 0, frame.Length, more, descriptor);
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
        (_ownLength, _ownMore, _ownDescriptor) = (frame.Length, more, descriptor);
    }

    /// <summary>Takes a buffer of the shared pool over, with the frame that lies in it.</summary>
    internal void Adopt(byte[] rented, int start, int length, bool more, int descriptor)
    {
        Set(default, more, descriptor);
        _rented = rented;
        _rentedStart = start;
        _ownLength = length;
    }

    // Also runs in the finalizer, when a span may still point into the rented buffer; so it does not return that.
    private void Release()
    {
        _isDisposed = true;
        _own = null;
        _rented = null;
        ReleaseNative();
    }

    private void ReleaseOwn()
    {
        ReturnRented();
        _own = null;
    }

    private void ReturnRented()
    {
        if (_rented is null)
            return;
        ArrayPool<byte>.Shared.Return(_rented);
        _rented = null;
        _rentedStart = 0;
    }

    private void ReleaseNative()
    {
        if (_native == null)
            return;
        NativeFrame.Close(_native);
        NativeMemory.AlignedFree(_native);
        _native = null;
    }

    // The runtime looks for the library as soon as it compiles a method that calls one of these functions, so each
    // has a method of its own, which is compiled only where libzmq is used.
    private static class NativeFrame
    {
        // ZMQ_SRCFD.
        private const int DescriptorProperty = 2;

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static ReadOnlySpan<byte> Span(void* frame) =>
            new(Libzmq.MessageData(frame), checked((int)Libzmq.MessageSize(frame)));

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static int Length(void* frame) => checked((int)Libzmq.MessageSize(frame));

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static bool More(void* frame) => Libzmq.MessageMore(frame) != 0;

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static int Descriptor(void* frame) => Libzmq.MessageGet(frame, DescriptorProperty);

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static int UserNumber(void* frame)
        {
            byte* text;
            fixed (byte* name = "User-Id\0"u8)
                text = Libzmq.MessageGetText(frame, name);
            if (text == null || *text == 0)
                return -1;
            int number = 0;
            for (; *text is >= (byte)'0' and <= (byte)'9'; text++)
                number = (number * 10) + (*text - '0');
            return number;
        }

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static void Init(void* frame) => _ = Libzmq.MessageInit(frame);

        [MethodImpl(MethodImplOptions.NoInlining)]
        internal static void Close(void* frame) => _ = Libzmq.MessageClose(frame);
    }
}
