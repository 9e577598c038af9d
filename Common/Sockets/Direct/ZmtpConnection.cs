using System.Net;

namespace Chorus.Common.Messaging;

/// <summary>
/// One TCP connection of a <see cref="DirectSocket"/>: the greeting, frames in both directions, pings. One that this
/// side makes is made again whenever it breaks. Everything happens under the socket's lock.
/// </summary>
/// <remarks>
/// <see cref="Inlet"/> and the queue of outgoing messages always hold frames in the clear. With keys, only
/// <see cref="SealedInput"/> adds to the former, and only <see cref="SealedOutput"/> takes from the latter.
/// </remarks>
internal sealed class ZmtpConnection : IWatched
{
    private const int CommandBytesMax = 8 << 10;
    private const int DeniedStatus = 400;
    private const int PingContextBytesMax = 16;

    // With keys, so many bytes of an unfinished frame are a sign of life. Fewer may be pongs behind a damaged length.
    private const int PartBytesMin = 256;

    private const int UnreadBytesAtOnce = 4 << 10;
    private const int UnreadPartsMax = 16;

    private static long _made;

    private readonly DirectSocket _socket;
    private readonly SendBuffer _outlet = new();
    private int _descriptor = -1;
    private uint _awaited;
    private WireState _state;
    private long _untilMs = long.MaxValue;
    private int _pauseMs;
    private long _heardAtMs;
    private long _heardPosition;
    private long _askedAtMs;
    // Positions in the outgoing stream: of the last ping, and up to where the other side had received at the last look.
    private long _pingPosition;
    private long _deliveredPosition;
    private uint _outOfOrderSegments;
    private bool _hasHeard;
    private long _silenceMaxMs = long.MaxValue;
    private bool _isDeaf;

    // An owner that does not read is disconnected again and again. It must not collect a full buffer each time.
    private ReceiveBuffer? _earlierInlet;

    // What the descriptor is read into: the inlet itself, unless there are keys.
    private ReceiveBuffer _received = new(-1);

    // With keys, of the present TCP connection: the first while it is introducing, the others while it stands.
    private HandshakeWork? _handshake;
    private SealedInput? _sealedInput;
    private SealedOutput? _sealedOutput;

    // Which of the keyring's server keys the present attempt expects.
    private int _serverKeyTurn;

    /// <summary>A connection that has not begun.</summary>
    /// <param name="socket">Whose.</param>
    /// <param name="address">Where it comes in, or leads to.</param>
    /// <param name="target">Where it leads to; null: it comes in.</param>
    internal ZmtpConnection(DirectSocket socket, string address, IPEndPoint? target) =>
        (_socket, Address, Target) = (socket, address, target);

    internal DirectSocket Socket => _socket;

    /// <summary>Where it came in, or leads to.</summary>
    internal string Address { get; }

    /// <summary>Where it leads to; null: it came in.</summary>
    internal IPEndPoint? Target { get; }

    /// <summary>No other one ever has it.</summary>
    internal ulong Number { get; } = (ulong)Interlocked.Increment(ref _made);

    /// <summary>Bytes that have come, since the beginning.</summary>
    internal long BytesRead { get; private set; }

    /// <summary>Bytes that the system has taken, since the beginning.</summary>
    internal long BytesWritten { get; private set; }

    /// <summary>Where it stands in the socket's list.</summary>
    internal int Place { get; set; }

    /// <summary>What came, since the connection stands.</summary>
    internal ReceiveBuffer Inlet { get; private set; } = new(-1);

    /// <summary>Topics that the other side has subscribed to.</summary>
    internal HashSet<byte[]>? Topics { get; set; }

    /// <summary>Marks those that get the present message of a publisher.</summary>
    internal long Chosen { get; set; }

    internal bool IsClosed => _state == WireState.Closed;

    /// <summary>Whether there is a TCP connection at the moment.</summary>
    internal bool IsOpen => _descriptor >= 0;

    /// <summary>Whether the other side has greeted.</summary>
    internal bool Stands => _state == WireState.Standing;

    /// <summary>Whether there is no room for another message.</summary>
    internal bool IsFull => _outlet.Messages >= _socket.Settings.SendHighWatermark;

    /// <summary>Whether something waits to be written.</summary>
    internal bool HasUnsent => (!_outlet.IsEmpty || _sealedOutput is { HasCiphertext: true }) && !IsClosed;

    /// <summary>Bytes that have been read, and that another thread has yet to open.</summary>
    internal int UnopenedBytes => _sealedInput?.WaitingBytes ?? 0;

    /// <summary>The limit on the body of a frame in the clear.</summary>
    internal long FrameBytesMax => Stands
        ? Math.Max(_socket.Settings.MaxMessageSize, PingContextBytesMax * 2)
        : CommandBytesMax;

    /// <summary>Whether messages may be given to it: those for a connection that does not stand yet wait.</summary>
    internal bool TakesMessages =>
        (Stands && !_isDeaf) || (Target is not null && !IsClosed && !_socket.Settings.Immediate);

    void IWatched.Ready(int descriptor, uint events, Reactor by)
    {
        lock (_socket.Gate)
        {
            // The news may be old, and the descriptor another one's.
            if (descriptor != _descriptor)
                return;
            if (_state == WireState.Connecting)
            {
                Connected();
            }
            else
            {
                if ((events & LinuxSockets.Writable) != 0)
                    Flush();
                if ((events & ~LinuxSockets.Writable) != 0)
                    Read();
            }

            _socket.WakeWaiting(by);
        }
    }

    /// <summary>Sends a whole message, or keeps what there is no room for.</summary>
    /// <param name="first">Frames as they travel.</param>
    /// <param name="second">What follows them; may be empty.</param>
    internal void Send(ReadOnlySpan<byte> first, ReadOnlySpan<byte> second = default)
    {
        int written = 0;
        if (!IsEncrypted && _outlet.IsEmpty && Stands && !_isDeaf)
        {
            written = LinuxSockets.Write(_descriptor, first, second);
            BytesWritten += Math.Max(0, written);
            if (written == first.Length + second.Length)
                return;
            if (written < 0 && !LinuxSockets.IsNothing(written))
                _isDeaf = true;
            written = Math.Max(0, written);
        }

        // What cannot go any more waits for the next connection, where there will be one and messages may wait for it.
        if ((_isDeaf || !Stands) && (Target is null || IsClosed || _socket.Settings.Immediate))
            return;
        _outlet.Add(first, second, written);
        if (_sealedOutput is { HasCiphertext: false })
            Flush();
        else
            AwaitNews();
    }

    /// <summary>Does what is due.</summary>
    /// <returns>When it wants to be called again, in milliseconds of the system's uptime.</returns>
    internal long Tend(long nowMs)
    {
        if (nowMs >= _untilMs)
        {
            _untilMs = long.MaxValue;
            if (_state != WireState.Waiting)
                Lose(-Errno.Again);
            else if (Inlet.IsFull && _earlierInlet is { IsFull: true })
                Retry();
            else
                Connect();
        }

        return _state == WireState.Standing ? Ping(nowMs) : _untilMs;
    }

    /// <summary>Reads on, if it stopped because enough was waiting.</summary>
    internal void GoOn()
    {
        if (_awaited != Wanted)
            AwaitNews();
    }

    /// <summary>Ends the connection for good. What came by it can still be taken.</summary>
    internal void Close()
    {
        // With bytes that nobody has read the system would take back what was sent last.
        Span<byte> unread = stackalloc byte[UnreadBytesAtOnce];
        for (int i = 0; Stands && i < UnreadPartsMax && LinuxSockets.Read(_descriptor, unread) > 0; i++)
        {
        }

        Disconnect();
        _outlet.Clear();
        _state = WireState.Closed;
    }

    /// <summary>Ends the connection: another peer has its name, its key is revoked, or too much waits.</summary>
    internal void Displace() => Lose(0);

    /// <summary>Has another reactor move its bytes.</summary>
    internal void Move(Reactor from, Reactor to)
    {
        uint awaited = _awaited;
        if (awaited == 0)
            return;
        from.Watch(_descriptor, this, awaited, 0);
        to.Watch(_descriptor, this, 0, awaited);
    }

    private bool IsEncrypted => _socket.Keys is not null;

    private bool IsOpening => _sealedInput is { IsBusy: true };

    // The queue of an encrypted connection is not waiting for room while another thread seals.
    private bool AwaitsRoom => Stands && !_isDeaf && (_sealedOutput?.HasCiphertext ?? !_outlet.IsEmpty);

    private uint Wanted =>
        _descriptor < 0
            ? 0
            : _state == WireState.Connecting
                ? LinuxSockets.Writable
                : (AwaitsRoom ? LinuxSockets.Writable : 0) | (Inlet.IsFull || IsOpening ? 0 : LinuxSockets.Readable);

    private void AwaitNews()
    {
        uint wanted = Wanted;
        _socket.Reactor.Watch(_descriptor, this, _awaited, wanted);
        _awaited = wanted;
    }

    private void Begin(int descriptor)
    {
        _descriptor = descriptor;
        (_awaited, _isDeaf, _askedAtMs, _silenceMaxMs) = (0, false, 0, long.MaxValue);
        if (Inlet.IsFull)
            _earlierInlet = Inlet;
        Inlet = new ReceiveBuffer(descriptor) { Wire = this };
        _received = IsEncrypted ? new ReceiveBuffer(descriptor) : Inlet;
        LinuxSockets.Prepare(descriptor, _socket.Settings);
    }

    /// <summary>Takes a connection that came in.</summary>
    internal void Accept(int descriptor)
    {
        Begin(descriptor);
        Greet();
    }

    /// <summary>Connects, and again whenever that fails or the connection breaks.</summary>
    internal void Connect()
    {
        int descriptor = LinuxSockets.Open(Target!.AddressFamily);
        if (descriptor < 0)
        {
            Retry();
            return;
        }

        Begin(descriptor);
        int result = LinuxSockets.Connect(descriptor, Target);
        if (result == 0)
        {
            _socket.Tell(SocketEventKind.Connected, _descriptor);
            Greet();
            return;
        }

        if (result != -LinuxSockets.UnderWay)
        {
            Disconnect();
            Retry();
            return;
        }

        _state = WireState.Connecting;
        SetLimit(_socket.Settings.ConnectTimeoutMs);
        AwaitNews();
    }

    private void Connected()
    {
        if (LinuxSockets.ErrorOf(_descriptor) == 0)
        {
            _socket.Tell(SocketEventKind.Connected, _descriptor);
            Greet();
            return;
        }

        Disconnect();
        Retry();
    }

    private void Greet()
    {
        _state = WireState.Greeting;
        SetLimit(_socket.Settings.HandshakeTimeoutMs);
        _heardAtMs = Environment.TickCount64;
        if (TryWriteWhole(IsEncrypted ? FrameFormat.CurveGreeting(isServer: Target is null) : FrameFormat.Greeting))
            AwaitNews();
    }

    // For the greeting and the handshake, for which a new connection always has room.
    private bool TryWriteWhole(ReadOnlySpan<byte> bytes)
    {
        if (LinuxSockets.Write(_descriptor, bytes, default) == bytes.Length)
            return true;
        Lose(0);
        return false;
    }

    private void Read()
    {
        // The buffer belongs to another thread.
        if (IsOpening)
            return;
        int count = LinuxSockets.Read(_descriptor, Stands ? _received.Room() : _received.SmallRoom());
        if (count <= 0)
        {
            _received.Tidy();
            if (!LinuxSockets.IsNothing(count))
                Lose(count);
            return;
        }

        BytesRead += count;
        if (_sealedInput is null || BytesRead - _heardPosition >= PartBytesMin)
            NoteSignOfLife();
        _received.Add(count);
        if (_state == WireState.Greeting && !TakeGreeting())
            return;
        if (IsEncrypted)
        {
            // READY and the first messages can come in one read.
            TakeHandshake();
            _sealedInput?.Open();
        }
        else
        {
            TakeFrames();
        }

        GoOn();
    }

    internal void NoteSignOfLife() =>
        (_heardAtMs, _heardPosition, _askedAtMs, _hasHeard) = (Environment.TickCount64, BytesRead, 0, true);

    /// <summary>Obeys the commands that have come into the inlet, and tells the socket of whole messages.</summary>
    internal void TakeFrames()
    {
        int before = Inlet.Messages;
        int seen;
        while ((seen = Inlet.See(FrameBytesMax, out int flags, out ReadOnlySpan<byte> body)) > 0)
        {
            if (flags == FrameFormat.Command ? Obey(body) : Stands)
                continue;
            // It speaks before it has greeted, or greets as somebody to whom this socket has nothing to say.
            Refuse();
            return;
        }

        if (seen < 0 || Inlet.IsOverfull)
        {
            Refuse();
            return;
        }

        Inlet.Tidy();
        Inlet.Shrink();
        if (Inlet.Messages > before)
            _socket.Heard(this);
    }

    private bool TakeGreeting()
    {
        ReadOnlySpan<byte> begin = _received.Unseen;
        if (!FrameFormat.IsGreeting(begin, IsEncrypted ? "CURVE"u8 : "NULL"u8))
        {
            Refuse();
            return false;
        }

        if (begin.Length < FrameFormat.GreetingBytes)
            return false;
        _received.Forget(FrameFormat.GreetingBytes);
        _state = WireState.Introducing;
        if (_socket.Keys is not { } keys)
            return TryWriteWhole(FrameFormat.ReadyFrame(_socket.Metadata));
        _serverKeyTurn = _socket.ServerKeyTurn;
        _handshake = Target is null
            ? new HandshakeWork(this, _socket.Context.Gate!, _socket.ServerPair!, TcpConnection.PeerOf(_descriptor))
            : new HandshakeWork(this, keys.NewHandshake(_serverKeyTurn, _socket.Metadata));
        _handshake.Begin();
        return true;
    }

    private void TakeHandshake()
    {
        while (_handshake is { } handshake)
        {
            ReadOnlySpan<byte> unseen = _received.Unseen;
            int header = FrameFormat.ReadHeader(unseen, out _, out long length);
            // The sides take turns, so nothing may come while our command is still being computed.
            if (header < 0 || length > CommandBytesMax || (handshake.IsBusy && !unseen.IsEmpty))
            {
                Refuse();
                return;
            }

            if (header == 0 || length > unseen.Length - header)
            {
                _received.Tidy();
                return;
            }

            byte[] command = unseen.Slice(header, (int)length).ToArray();
            _received.Forget(header + command.Length);
            handshake.Take(command);
        }
    }

    /// <summary>Does what follows from a step of the handshake.</summary>
    internal void Follow(HandshakeStep step)
    {
        if (step is HandshakeStep.Established established)
        {
            Inlet.Caller = _handshake!.Caller;
            _handshake.Close();
            _handshake = null;
            _sealedInput = new SealedInput(this, _received, established.Opener);
            _sealedOutput = new SealedOutput(this, _outlet, established.Sealer);
        }

        // If the key was revoked since it was admitted, the socket has already looked for its connections.
        if (Inlet.Caller is { IsTrusted: false })
        {
            Displace();
            return;
        }

        if (step is HandshakeStep.Established { PeerMetadata: var told } && !IsWellFormed(told))
            step = new HandshakeStep.Failed();
        if (step.Reply.Length > 0 && !TryWriteWhole(FrameFormat.CommandFrame(step.Reply)))
            return;
        switch (step)
        {
            // After READY, so that the client too can see that it has called the wrong port.
            case HandshakeStep.Established { PeerMetadata: var metadata } when !_socket.Understands(TypeIn(metadata)):
                Refuse(SocketEventKind.HandshakeFailedType);
                break;
            case HandshakeStep.Established { PeerMetadata: var metadata }:
                if (!Introduce(metadata))
                    Refuse();
                break;
            case HandshakeStep.Denied:
                FailHandshake(SocketEventKind.HandshakeFailedAuthentication, DeniedStatus);
                Drop(isProtocol: true);
                break;
            case HandshakeStep.Failed:
                Refuse();
                break;
        }
    }

    private bool Obey(ReadOnlySpan<byte> command)
    {
        if (!FrameFormat.TryReadCommand(command, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> rest))
            return false;
        if (_state == WireState.Introducing)
            return name.SequenceEqual("READY"u8) && Introduce(rest);
        if (name.SequenceEqual("PING"u8) && rest.Length >= 2)
            Pong(rest);
        else if (name.SequenceEqual("SUBSCRIBE"u8))
            _socket.Subscribed(this, rest, isAdded: true);
        else if (name.SequenceEqual("CANCEL"u8))
            _socket.Subscribed(this, rest, isAdded: false);
        return true;
    }

    private static ReadOnlySpan<byte> TypeIn(ReadOnlySpan<byte> metadata) =>
        FrameFormat.ValueOf(metadata, "Socket-Type"u8);

    private static ReadOnlySpan<byte> IdentityIn(ReadOnlySpan<byte> metadata) =>
        FrameFormat.ValueOf(metadata, "Identity"u8);

    private static bool IsWellFormed(ReadOnlySpan<byte> metadata) =>
        FrameFormat.AreProperties(metadata) && IdentityIn(metadata).Length <= byte.MaxValue;

    private bool Introduce(ReadOnlySpan<byte> metadata)
    {
        if (!IsWellFormed(metadata) || !_socket.Understands(TypeIn(metadata)))
            return false;
        _state = WireState.Standing;
        (_untilMs, _pauseMs) = (long.MaxValue, 0);
        if (!_socket.TryJoin(this, IdentityIn(metadata)))
            return false;
        if (_socket.Settings.HeartbeatIntervalMs > 0)
            _socket.TendAt(_heardAtMs + _socket.Settings.HeartbeatIntervalMs);
        Flush();
        return true;
    }

    // A ping says how long its sender may be silent, in tenths of a second; 0 is for ever.
    private void Pong(ReadOnlySpan<byte> ping)
    {
        int tenths = (ping[0] << 8) | ping[1];
        _silenceMaxMs = tenths == 0 ? long.MaxValue : tenths * 100L;
        _socket.TendAt(tenths == 0 ? long.MaxValue : _heardAtMs + _silenceMaxMs);
        ReadOnlySpan<byte> context = ping[2..Math.Min(ping.Length, 2 + PingContextBytesMax)];
        Span<byte> frame = stackalloc byte[32];
        int header = FrameFormat.WriteHeader(frame, FrameFormat.Command, 5 + context.Length);
        frame[header] = 4;
        "PONG"u8.CopyTo(frame[(header + 1)..]);
        context.CopyTo(frame[(header + 5)..]);
        // Skip the PONG if the queue is full: queued data already shows that we are alive.
        if (!IsFull)
            Send(frame[..(header + 5 + context.Length)]);
    }

    /// <summary>Asks whether the other side is there, and gives it up where it has been silent for too long.</summary>
    private long Ping(long nowMs)
    {
        SocketSettings settings = _socket.Settings;
        int intervalMs = settings.HeartbeatIntervalMs;
        int patienceMs = settings.HeartbeatTimeoutMs > 0 ? settings.HeartbeatTimeoutMs : intervalMs;
        if (_askedAtMs != 0 && nowMs >= _askedAtMs + patienceMs && (HasPingAdvanced() | HasDataArrived()))
            _askedAtMs = nowMs;
        if (nowMs >= SilentUntil(patienceMs))
        {
            // What waits in the system was not looked at yet where the whole process stood still.
            // A side that can be told nothing any more has gone, even if nobody takes what it has said.
            _hasHeard = (Inlet.IsFull && !_isDeaf) || IsOpening;
            if (!_hasHeard)
                Read();
            if (!Stands)
                return _untilMs;
            if (!_hasHeard)
            {
                Lose(-Errno.Again);
                return _untilMs;
            }

            (_askedAtMs, _heardAtMs) = (0, nowMs);
        }

        if (intervalMs > 0 && _askedAtMs == 0 && nowMs - _heardAtMs >= intervalMs)
        {
            _askedAtMs = nowMs;
            _pingPosition = BytesWritten + (_sealedOutput?.EstimateUnwritten() ?? _outlet.CountBytes());
            _deliveredPosition = DeliveredPosition();
            _outOfOrderSegments = TcpConnection.OutOfOrderSegments(_descriptor);
            Send([FrameFormat.Command, 7, 4, (byte)'P', (byte)'I', (byte)'N', (byte)'G', 0, 0]);
        }

        long pingAtMs = intervalMs > 0 && _askedAtMs == 0 ? _heardAtMs + intervalMs : long.MaxValue;
        return Math.Min(pingAtMs, SilentUntil(patienceMs));
    }

    // A ping waits behind what was sent before it. Later bytes do not count: a stopped process's kernel takes them.
    private bool HasPingAdvanced()
    {
        long before = _deliveredPosition;
        _deliveredPosition = DeliveredPosition();
        return before < _pingPosition && _deliveredPosition > before;
    }

    // The other side is sending, although nothing can be read until a lost segment has come again.
    private bool HasDataArrived()
    {
        uint before = _outOfOrderSegments;
        _outOfOrderSegments = TcpConnection.OutOfOrderSegments(_descriptor);
        return _outOfOrderSegments != before;
    }

    private long DeliveredPosition() => BytesWritten - TcpConnection.Unacknowledged(_descriptor);

    private long SilentUntil(int patienceMs) => Math.Min(
        _askedAtMs == 0 ? long.MaxValue : _askedAtMs + patienceMs,
        _silenceMaxMs == long.MaxValue ? long.MaxValue : _heardAtMs + _silenceMaxMs);

    /// <summary>Writes what waits, as far as there is room.</summary>
    internal void Flush()
    {
        while (Stands && !_isDeaf && NextToWrite() is { IsEmpty: false } next)
        {
            int written = LinuxSockets.Write(_descriptor, next, default);
            if (written > 0)
                NoteWritten(written);
            else if (written < 0 && !LinuxSockets.IsNothing(written))
                _isDeaf = true;
            if (written < next.Length)
                break;
        }

        // What the other side said before it went away can still be read.
        AwaitNews();
    }

    private ReadOnlySpan<byte> NextToWrite()
    {
        if (IsEncrypted)
            return _sealedOutput!.Next();
        return _outlet.IsEmpty ? default : _outlet.Next();
    }

    private void NoteWritten(int count)
    {
        BytesWritten += count;
        if (IsEncrypted)
            _sealedOutput!.Written(count);
        else
            _outlet.Written(count);
    }

    /// <summary>Ends the connection, and tells the monitor why.</summary>
    internal void Refuse(SocketEventKind why)
    {
        _socket.Tell(why, _descriptor, TcpConnection.PeerOf(_descriptor));
        Drop(isProtocol: true);
    }

    private void Refuse()
    {
        if (!Stands)
            FailHandshake(SocketEventKind.HandshakeFailedProtocol, _descriptor);
        Drop(isProtocol: true);
    }

    private void Lose(int error)
    {
        if (_state is WireState.Greeting or WireState.Introducing)
            FailHandshake(SocketEventKind.HandshakeFailed, -error);
        Drop(isProtocol: false);
    }

    // Keys may be in rotation, so the next attempt uses the keyring as it is then. A server that has another key than
    // the expected one says nothing, and only ends the connection.
    private void FailHandshake(SocketEventKind how, int value)
    {
        _socket.Tell(how, value, how == SocketEventKind.HandshakeFailed ? null : TcpConnection.PeerOf(_descriptor));
        if (Target is null || _handshake is null)
            return;
        _socket.Keys!.BeginRefresh();
        if (!_handshake.HasPeerBegun)
            _socket.ServerKeyTurn = (_serverKeyTurn + 1) % _socket.Keys.ServerKeys.Count;
    }

    private void Drop(bool isProtocol)
    {
        bool stood = _state != WireState.Connecting;
        int descriptor = _descriptor;
        Disconnect();
        if (stood)
            _socket.Tell(SocketEventKind.Disconnected, descriptor);
        if (isProtocol)
            _pauseMs = Math.Max(_pauseMs, _socket.Settings.ReconnectIntervalMaxMs);
        if (Target is not null)
        {
            Retry();
            return;
        }

        Close();
        _socket.Remove(this);
    }

    private void Disconnect()
    {
        if (_descriptor < 0)
            return;
        if (Stands)
            _socket.Left(this);
        _socket.Reactor.Watch(_descriptor, this, _awaited, 0);
        LinuxSockets.Close(_descriptor);
        (_descriptor, _awaited) = (-1, 0);
        if (IsEncrypted && _sealedInput is null)
            _received.Release();
        _handshake?.Close();
        _sealedInput?.Close();
        _sealedOutput?.Close();
        (_handshake, _sealedInput, _sealedOutput) = (null, null, null);
    }

    private void Retry()
    {
        _state = WireState.Waiting;
        if (_socket.Settings.Immediate)
            _outlet.Clear();
        else
            _outlet.DropBegun();
        int first = _socket.Settings.ReconnectIntervalMs;
        int longest = Math.Max(first, _socket.Settings.ReconnectIntervalMaxMs);
        _pauseMs = _pauseMs == 0 ? first : Math.Min(_pauseMs * 2, longest);
        // Many who lost the same machine do not all come back at once.
        int pauseMs = Math.Max(1, _pauseMs + Random.Shared.Next(Math.Max(1, first)));
        _socket.Tell(SocketEventKind.ConnectRetried, pauseMs);
        SetLimit(pauseMs);
    }

    private void SetLimit(int milliseconds)
    {
        _untilMs = milliseconds > 0 ? Environment.TickCount64 + milliseconds : long.MaxValue;
        _socket.TendAt(_untilMs);
    }

    private enum WireState
    {
        Waiting,
        Connecting,
        Greeting,
        Introducing,
        Standing,
        Closed,
    }
}
