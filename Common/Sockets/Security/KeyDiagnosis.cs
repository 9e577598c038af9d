using System.Net;
using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>Why CURVE keys keep a connection from being made.</summary>
/// <param name="Message">The cause.</param>
/// <param name="Cure">What to do.</param>
/// <param name="IsFinal">Whether only one side uses keys, which takes a restart to correct.</param>
internal sealed record KeyFault(string Message, string Cure, bool IsFinal);

/// <summary>
/// Finds out whether the handshakes of a connecting socket fail because of CURVE keys. The drivers do not say: NetMQ
/// reports no handshakes without keys, and one event has several causes. So after a failure this reads the server's
/// greeting, which names its security mechanism. Owned by the socket's thread.
/// </summary>
/// <param name="context">Has the keys, and hears of a fault.</param>
/// <param name="server">The address as the user knows it.</param>
internal sealed class KeyDiagnosis(ZmqContext context, Endpoint server)
{
    // NetMQ without keys: a connection that ends this soon has failed its handshake.
    private const int HandshakeMsMax = 1_000;

    // While the cluster's key is rotated, a client fails with one server key before it tries the next.
    private const int RotationMsMax = 400;
    private const int OutdatedMs = 3_000;
    private const int ProbeIntervalMs = 2_000;
    private const int ProbeTimeoutMs = 2_000;

    // ZMTP 3: a signature of 10 bytes, the version, and the name of the mechanism in 20 bytes.
    private const int MechanismOffset = 12;
    private const int MechanismEnd = 32;

    private long _connectedAtMs = long.MaxValue;
    private long _firstFailureMs;
    private long _lastFailureMs;
    private long _probeAtMs;
    private volatile Failures? _failures;

    /// <summary>The numeric address to which the socket connects at present.</summary>
    public Endpoint? Address { get; set; }

    /// <summary>What is wrong; null if nothing is, or the keys are not the cause.</summary>
    public KeyFault? Fault => IsConnected || IsOutdated ? null : Judge(_failures);

    /// <summary>Whether <see cref="Fault"/> may change without an event of the socket.</summary>
    public bool IsProbing => _failures is { IsProbing: true };

    private bool IsConnected => Environment.TickCount64 - _connectedAtMs > HandshakeMsMax;

    // The server is gone if attempts no longer fail this way.
    private bool IsOutdated => _failures is null || Environment.TickCount64 - _lastFailureMs > OutdatedMs;

    public void Note(SocketEventKind happened)
    {
        long nowMs = Environment.TickCount64;
        bool reportsHandshakes = context.Library != ZmqLibrary.Managed || context.Keys is not null;
        switch (happened)
        {
            case SocketEventKind.HandshakeSucceeded when !reportsHandshakes:
                _connectedAtMs = nowMs;
                break;
            case SocketEventKind.Disconnected when !reportsHandshakes:
                bool hasWorked = IsConnected;
                _connectedAtMs = long.MaxValue;
                if (hasWorked)
                    _failures = null;
                else
                    Failed(happened, nowMs);
                break;
            case SocketEventKind.HandshakeSucceeded:
                _failures = null;
                break;
            case SocketEventKind.HandshakeFailed or SocketEventKind.HandshakeFailedProtocol
                or SocketEventKind.HandshakeFailedAuthentication or SocketEventKind.HandshakeFailedType:
                Failed(happened, nowMs);
                break;
        }
    }

    private void Failed(SocketEventKind happened, long nowMs)
    {
        if (IsOutdated)
            (_failures, _firstFailureMs, _probeAtMs) = (new Failures(), nowMs, nowMs);
        Failures failures = _failures!;
        _lastFailureMs = nowMs;
        failures.IsUntrusted |= happened == SocketEventKind.HandshakeFailedAuthentication;
        failures.IsLasting = nowMs - _firstFailureMs >= RotationMsMax;
        if (!failures.IsUntrusted && !failures.IsProbing && nowMs >= _probeAtMs && Address is { } address)
        {
            (failures.IsProbing, _probeAtMs) = (true, nowMs + ProbeIntervalMs);
            new Thread(() => Probe(failures, address)) { IsBackground = true, Name = "greeting" }.Start();
        }
        Report(failures);
    }

    private void Probe(Failures failures, Endpoint address)
    {
        if (ReadMechanism(address) is var mechanism && mechanism != Mechanism.Unknown)
            failures.Mechanism = mechanism;
        failures.IsProbing = false;
        Report(failures);
    }

    private void Report(Failures failures)
    {
        if (failures == _failures && Judge(failures) is { } fault)
            context.Report(fault);
    }

    private KeyFault? Judge(Failures? failures) => (failures, context.Keys) switch
    {
        ({ IsUntrusted: true }, { } keys)
            when keys.Objection(SocketEventKind.HandshakeFailedAuthentication, server) is var (message, cure) =>
            new KeyFault(message, cure, IsFinal: false),
        ({ Mechanism: Mechanism.Curve }, null) => new KeyFault(
            $"{server} requires a CURVE key, and this process has no keyring",
            $"Name the keyring of its cluster with -keyring or {Keyring.FolderVariable}", IsFinal: true),
        ({ Mechanism: Mechanism.Null }, { } keys) => new KeyFault(
            $"{server} uses no CURVE keys, but this process uses the keyring {keys.Folder}",
            "Check the address first, because the server there has not proved who it is. If it is right, start "
                + $"that server with -keyring, or this process without -keyring and {Keyring.FolderVariable}",
            IsFinal: true),
        ({ Mechanism: Mechanism.Curve, IsLasting: true }, { } keys) => new KeyFault(
            $"{server} closed the connection during the handshake: its CURVE key differs from the one in {keys.Folder}"
                + ", or that port has another purpose",
            Keyring.OtherKeyCure, IsFinal: false),
        _ => null,
    };

    private static Mechanism ReadMechanism(Endpoint address)
    {
        try
        {
            IPAddress host = IPAddress.Parse(address.Host);
            using var socket = new Socket(host.AddressFamily, System.Net.Sockets.SocketType.Stream, ProtocolType.Tcp);
            socket.SendTimeout = socket.ReceiveTimeout = ProbeTimeoutMs;
            socket.Connect(host, address.Port);
            // A server sends the rest of its greeting once it knows the caller's major version.
            socket.Send([0xFF, 0, 0, 0, 0, 0, 0, 0, 1, 0x7F, 3]);
            Span<byte> greeting = stackalloc byte[MechanismEnd];
            using var stream = new NetworkStream(socket);
            stream.ReadExactly(greeting);
            ReadOnlySpan<byte> name = greeting[0] == 0xFF ? greeting[MechanismOffset..].TrimEnd((byte)0) : default;
            return name.SequenceEqual("CURVE"u8) ? Mechanism.Curve
                : name.SequenceEqual("NULL"u8) ? Mechanism.Null
                : Mechanism.Unknown;
        }
        catch (Exception error) when (error is SocketException or IOException or FormatException)
        {
            return Mechanism.Unknown;
        }
    }

    private enum Mechanism
    {
        Unknown,
        Null,
        Curve,
    }

    // An unbroken series of failed handshakes. Shared with the thread that reads the greeting.
    private sealed class Failures
    {
        public volatile Mechanism Mechanism;
        public volatile bool IsProbing;
        public volatile bool IsUntrusted;
        public volatile bool IsLasting;
    }
}
