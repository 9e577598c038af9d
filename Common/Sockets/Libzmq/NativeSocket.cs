using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Text;

namespace Chorus.Common.Messaging;

/// <summary>A socket of libzmq.</summary>
internal sealed unsafe class NativeSocket : ISocketDriver
{
    private const int DontWait = 1;
    private const int SendMore = 2;
    private const int EventIn = 1;
    private const int DescriptorOption = 14;
    private const int EventsOption = 15;
    private const int LastEndpointOption = 32;

    private readonly nint _handle;
    private ZmqMessage? _event;

    internal NativeSocket(nint context, SocketType type)
    {
        _handle = Libzmq.SocketNew(context, (int)type);
        if (_handle == 0)
            throw ZmqException.Last("opening a ZeroMQ socket");
    }

    public int Descriptor => Get(DescriptorOption);

    public bool HasMessage => (Get(EventsOption) & EventIn) != 0;

    public string LastEndpoint
    {
        get
        {
            Span<byte> text = stackalloc byte[256];
            fixed (byte* at = text)
            {
                nuint length = (nuint)text.Length;
                if (Libzmq.GetOption(_handle, LastEndpointOption, at, &length) != 0)
                    throw ZmqException.Last("reading the address of a socket");
                return Encoding.UTF8.GetString(text[..(int)length]).TrimEnd('\0');
            }
        }
    }

    public void Set(SocketOption option, long value)
    {
        int small = (int)value;
        if (option is SocketOption.MaxMessageSize or SocketOption.Affinity)
            Apply(option, &value, sizeof(long));
        else
            Apply(option, &small, sizeof(int));
    }

    public void Set(SocketOption option, ReadOnlySpan<byte> value)
    {
        fixed (byte* at = value)
            Apply(option, at, value.Length);
    }

    public int Bind(string address) => ErrorOf(() => Libzmq.Bind(_handle, address));

    public void Unbind(string address)
    {
        if (ErrorOf(() => Libzmq.Unbind(_handle, address)) is not 0 and var errno)
            throw ZmqException.Last($"closing {address}", errno);
    }

    public void Connect(string address)
    {
        if (ErrorOf(() => Libzmq.Connect(_handle, address)) is not 0 and var errno)
            throw ZmqException.Last($"connecting to {address}", errno);
    }

    public void Disconnect(string address)
    {
        if (ErrorOf(() => Libzmq.Disconnect(_handle, address)) is not 0 and var errno)
            throw ZmqException.Last($"leaving {address}", errno);
    }

    public bool Receive(ZmqMessage message, bool waits)
    {
        while (Libzmq.MessageReceive(message.Native, _handle, waits ? 0 : DontWait) < 0)
        {
            int errno = Marshal.GetLastPInvokeError();
            if (errno == Errno.Again)
                return false;
            if (errno != Errno.Interrupted)
                throw ZmqException.Last("receiving", errno);
        }

        return true;
    }

    public bool Send(ReadOnlySpan<byte> frame, bool more, bool waits)
    {
        int flags = (more ? SendMore : 0) | (waits ? 0 : DontWait);
        fixed (byte* bytes = frame)
        {
            while (Libzmq.Send(_handle, bytes, (nuint)frame.Length, flags) < 0)
            {
                int errno = Marshal.GetLastPInvokeError();
                if (errno == Errno.Again || errno == Errno.HostUnreachable)
                    return false;
                if (errno != Errno.Interrupted)
                    throw ZmqException.Last("sending", errno);
            }
        }

        return true;
    }

    public void Watch(string? address, SocketEventKind events)
    {
        int errno = ErrorOf(() => Libzmq.SocketMonitor(_handle, address, (int)events));
        if (errno != 0 && address is not null)
            throw ZmqException.Last("watching a socket", errno);
    }

    // Kind and value in one frame, the address in another.
    public bool ReceiveEvent(out SocketEvent happened)
    {
        happened = default;
        _event ??= new ZmqMessage();
        if (!Receive(_event, waits: false))
            return false;
        ReadOnlySpan<byte> bytes = _event.Span;
        if (bytes.Length >= 6)
        {
            happened = new SocketEvent(
                (SocketEventKind)BinaryPrimitives.ReadUInt16LittleEndian(bytes),
                BinaryPrimitives.ReadInt32LittleEndian(bytes[2..]));
        }

        while (_event.More && Receive(_event, waits: false))
        {
        }

        return true;
    }

    public void Dispose()
    {
        _ = Libzmq.SocketClose(_handle);
        _event?.Dispose();
    }

    // These calls first poll the socket's mailbox. A signal, such as the profiler's, ends them there without effect.
    private static int ErrorOf(Func<int> call)
    {
        while (call() != 0)
        {
            int errno = Marshal.GetLastPInvokeError();
            if (errno != Errno.Interrupted)
                return errno;
        }

        return 0;
    }

    private int Get(int option)
    {
        int value;
        nuint length = sizeof(int);
        while (Libzmq.GetOption(_handle, option, &value, &length) != 0)
        {
            int errno = Marshal.GetLastPInvokeError();
            if (errno != Errno.Interrupted)
                throw ZmqException.Last($"reading socket option {option}", errno);
        }

        return value;
    }

    private void Apply(SocketOption option, void* value, int length)
    {
        if (Libzmq.SetOption(_handle, (int)option, value, (nuint)length) != 0)
            throw ZmqException.Last($"setting the socket option {option}");
    }
}
