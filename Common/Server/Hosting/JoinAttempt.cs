using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>One question to a join socket, which may go unanswered. Owned by one thread; no call blocks.</summary>
internal sealed class JoinAttempt : IDisposable
{
    private const int ClusterIdBytes = 16;

    private readonly DealerSocket _socket;
    private readonly SocketMonitor _monitor;
    private readonly Endpoint _target;
    private readonly byte[] _request;
    private readonly long _beganMs = Environment.TickCount64;
    private readonly int _timeoutMs;
    private readonly Keyring? _keys;

    /// <summary>Connects; <see cref="Look"/> asks.</summary>
    /// <param name="context">Outlives the attempt.</param>
    /// <param name="target">Join socket of any member.</param>
    /// <param name="request">A join request.</param>
    /// <param name="timeoutMs">After which it is over; a slow link adds to that.</param>
    public JoinAttempt(ZmqContext context, Endpoint target, byte[] request, int timeoutMs)
    {
        (_target, _request, _timeoutMs) = (target, request, timeoutMs);
        _keys = context.Keys;
        _socket = new DealerSocket(context);
        _socket.Options.Immediate = true;
        // The gauge must not take a dead server for a distant one.
        _monitor = new SocketMonitor(_socket, watchesRefusals: true);
        _socket.Connect(target);
    }

    /// <summary>The socket to wait for.</summary>
    public ZmqSocket Socket => _socket;

    /// <summary>Whether a server has accepted the connection, and the request has left.</summary>
    public bool IsSent { get; private set; }

    /// <summary>Whether an answer has come, or is given up.</summary>
    public bool IsOver { get; private set; }

    /// <summary>The answer; null: none came.</summary>
    public JoinReply? Reply { get; private set; }

    /// <summary>Why none came, where that is known; empty otherwise.</summary>
    public string Trouble { get; private set; } = "";

    /// <summary>Why the key of this node is not trusted there; null: it was not refused.</summary>
    public ChorusException? Refusal { get; private set; }

    /// <summary>Any fault with CURVE keys, also one that may be the other side's; null if there is none.</summary>
    public ChorusException? KeyError { get; private set; }

    /// <summary>Goes on with it.</summary>
    /// <exception cref="ChorusException">What listens there is no join socket.</exception>
    public void Look()
    {
        _monitor.Collect();
        _socket.Tend();
        IsSent = IsSent || _socket.TrySendFrame(_request);
        using var answer = new ZmqMessage();
        if (IsSent && _socket.TryReceiveFrame(answer))
        {
            (Reply, IsOver) = (Read(answer), true);
            return;
        }
        KeyFault? fault = _socket.Diagnosis?.Fault;
        if (fault is not null && _keys is null)
            throw ChorusException.Failed("key_refused", fault.Message, fault.Cure);
        _monitor.Gauge.Sample();
        if (!_monitor.Gauge.HasTimedOut((Environment.TickCount64 - _beganMs) * 1_000, _timeoutMs * 1_000L))
            return;
        IsOver = true;
        var before = SocketEventKind.None;
        while (_monitor.TryReceive(out SocketEvent happened))
        {
            if (_keys?.Objection(happened.Kind, _target) is { } objection)
            {
                if (happened.Kind == SocketEventKind.HandshakeFailedAuthentication)
                    Refusal = ChorusException.Failed("key_refused", objection.Message, objection.Cure);
                Trouble = $"{objection.Message}. {objection.Cure}";
            }
            else if (happened.IsBadFrame)
            {
                Trouble = happened.Sentence(_target);
            }
            else if (fault is null && happened.IsMismatch(before))
            {
                throw NotJoinSocket(_target, happened.Kind == SocketEventKind.HandshakeFailedProtocol);
            }
            before = happened.Kind;
        }
        if (fault is null)
            return;
        Trouble = $"{fault.Message}. {fault.Cure}";
        KeyError = ChorusException.Failed("key_refused", fault.Message, fault.Cure);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _monitor.Dispose();
        _socket.Dispose();
    }

    // What else answers there, such as the port for clients of an older version, knows of no cluster.
    private JoinReply Read(ZmqMessage answer) =>
        JoinReply.Parser.ParseOrNull(answer.Span) is { } reply
        && (reply.Code != Code.Ok || reply.ClusterId.Length == ClusterIdBytes)
            ? reply
            : throw NotJoinSocket(_target);

    private static ChorusException NotJoinSocket(Endpoint target, bool mayWantKey = false) => ChorusException.Failed(
        "join_refused",
        $"the server at {target} does not accept joins" + (mayWantKey ? ", or requires a CURVE key (-keyring)" : ""),
        "Use the -hjoin address of a member");
}
