using Chorus.Common.Replica;
using Chorus.Common.Storage;

namespace Chorus.Common.Messaging;

/// <summary>
/// Counts the bytes that wait on the connections of one listening socket, and ends those on which too many do: a socket
/// keeps the frames of a message, however many, until the last one is there, and answers by their number, however
/// large. Owned by the socket's thread.
/// </summary>
/// <param name="gauge">Knows the connections.</param>
/// <param name="limits">What may wait.</param>
/// <param name="cut">Told why a connection was ended.</param>
internal sealed class ConnectionMeter(IConnectionGauge gauge, ConnectionLimits limits, Action<string> cut)
{
    /// <summary>Pings are no part of a message: what comes as slowly as this is none.</summary>
    internal const long PingBytesPerSecond = 256;

    // A look at one costs a system call, so that of very many only some are looked at each time.
    private const int LinesPerLook = 256;

    // Who has taken nothing for so long takes nothing.
    internal const long StandstillMs = 1_000;

    // Clients that take their answers, if slowly, may have so many times as much waiting, all together.
    internal const int TakingFactor = 4;

    // NetMQ frees the responses of a connection some time after its end. Until then, a connection that takes nothing
    // from one look to the next gets no time to resume.
    private const long FreeingMs = 2_000;

    private readonly Dictionary<int, Line> _byDescriptor = [];
    private readonly List<Line> _lines = [];

    // Those that use reserved descriptors, the oldest first.
    private readonly List<Line> _reserved = [];

    // Of connections that are not known: those of a library or a system that does not tell.
    private readonly ConnectionTraffic _unknown = new();
    private bool _isTold;
    private int _next;
    private long _waiting;
    private long _unfinished;
    private long _strictUntilMs;

    /// <summary>Connections that are looked after.</summary>
    internal int Count => _lines.Count;

    /// <summary>The connection by which a message came.</summary>
    /// <param name="descriptor">Of the message; -1 when it is not known.</param>
    /// <param name="exactly">
    /// Whether it matters that a connection which ended a moment ago is not taken for this one.
    /// </param>
    internal ConnectionTraffic Find(int descriptor, bool exactly)
    {
        if (descriptor < 0)
            return _unknown;
        _isTold = true;
        if (_byDescriptor.TryGetValue(descriptor, out Line? line)
            && (!exactly || gauge.Identify(descriptor) == line.Cookie))
        {
            return line.Traffic;
        }
        return Add(descriptor)?.Traffic ?? _unknown;
    }

    /// <summary>A connection came in.</summary>
    internal Line? Add(int descriptor)
    {
        ulong cookie = gauge.Identify(descriptor);
        if (_byDescriptor.TryGetValue(descriptor, out Line? line))
        {
            if (line.Cookie == cookie)
                return line;
            Remove(line);
        }
        if (cookie == 0)
            return null;
        line = new Line(descriptor, cookie) { Place = _lines.Count };
        _byDescriptor.Add(descriptor, line);
        _lines.Add(line);
        if (DescriptorReserve.Contains(descriptor))
            _reserved.Add(line);
        return line;
    }

    /// <summary>A connection has ended; its descriptor may be another one's by now.</summary>
    internal void Remove(int descriptor)
    {
        if (_byDescriptor.TryGetValue(descriptor, out Line? line)
            && gauge.Identify(descriptor) != line.Cookie)
        {
            Remove(line);
        }
    }

    /// <summary>Looks at the connections.</summary>
    /// <param name="nowMs">Milliseconds of a clock that never falls.</param>
    /// <param name="isSettled">Whether every message that was whole at the look before has been taken.</param>
    internal void Look(long nowMs, bool isSettled)
    {
        while (_reserved.Count > DescriptorReserve.PortShare)
        {
            DescriptorReserve.NoteRefusal();
            End(_reserved[0], $"took one of the last file descriptors. {DescriptorReserve.Cure}");
        }
        for (int i = Math.Min(_lines.Count, LinesPerLook); i > 0 && _lines.Count > 0; i--)
        {
            _next = (_next + 1) % _lines.Count;
            Line line = _lines[_next];
            if (!gauge.TryMeasure(line.Descriptor, out long received, out long acknowledged))
                Remove(line);
            else if (isSettled && IsEndless(line, received, nowMs))
                End(line, $"sent more than {limits.MessageBytesMax >> 10} KiB of one message without finishing it");
            else if (IsDeaf(line, acknowledged, nowMs))
                End(line, $"left {line.Waiting >> 20} MiB of responses unread");
        }
        while (_unfinished > limits.MessageBytesInAllMax && _lines.MaxBy(static line => line.Unfinished) is { } longest)
            End(longest, "held the largest share of unfinished messages");
        while (_waiting > limits.WaitingBytesInAllMax && FindMost(nowMs) is { } most)
        {
            if (_waiting / TakingFactor > limits.WaitingBytesInAllMax)
                _strictUntilMs = nowMs + FreeingMs;
            End(most, $"left {most.Waiting >> 20} MiB of responses unread, of {_waiting >> 20} MiB for all clients");
        }
    }

    // What the socket held at the look before, and is still no whole message, though all whole ones have been taken.
    // What the system holds does not count: a busy machine leaves much there.
    private bool IsEndless(Line line, long received, long nowMs)
    {
        bool isQuiet = line.TakenSeen == line.Traffic.MessagesTaken;
        if (!isQuiet)
        {
            line.TakenSeen = line.Traffic.MessagesTaken;
            line.Begin = received;
        }
        if (isQuiet && received - line.ReceivedSeen > PingBytesPerSecond)
            line.Traffic.PartsReceived++;
        line.ReceivedSeen = received;
        line.Begin = Math.Min(received, line.Begin + ((nowMs - line.LookedAtMs) * PingBytesPerSecond / 1_000));
        line.LookedAtMs = nowMs;
        bool isSure = _isTold || _unknown.MessagesTaken == 0;
        _unfinished -= line.Unfinished;
        line.Unfinished = isQuiet && isSure ? line.Held : 0;
        _unfinished += line.Unfinished;
        long arrived = received - line.Begin;
        line.Held = arrived > ConnectionLimits.MessageOverheadBytes
            ? Math.Max(0, arrived - gauge.Unread(line.Descriptor))
            : arrived;
        return line.Unfinished > limits.MessageBytesMax;
    }

    private bool IsDeaf(Line line, long acknowledged, long nowMs)
    {
        long waiting = line.Traffic.BytesSent - acknowledged + line.Uncounted;
        if (waiting < 0)
        {
            // Greetings, pings and the lengths of frames are sent as well.
            line.Uncounted -= waiting;
            waiting = 0;
        }
        if (waiting == 0 || acknowledged != line.AcknowledgedSeen)
            line.StandsSinceMs = nowMs;
        line.IsStanding = line.Waiting > 0 && acknowledged == line.AcknowledgedSeen;
        line.AcknowledgedSeen = acknowledged;
        _waiting += waiting - line.Waiting;
        line.Waiting = waiting;
        return waiting > limits.WaitingBytesMax && nowMs - line.StandsSinceMs >= StandstillMs;
    }

    private Line? FindMost(long nowMs)
    {
        Line? most = null;
        foreach (Line line in _lines)
        {
            bool mayEnd = nowMs - line.StandsSinceMs >= StandstillMs || (line.IsStanding && nowMs < _strictUntilMs)
                || _waiting / TakingFactor > limits.WaitingBytesInAllMax;
            if (mayEnd && line.Waiting > (most?.Waiting ?? 0))
                most = line;
        }
        return most;
    }

    private void End(Line line, string why)
    {
        if (gauge.Identify(line.Descriptor) == line.Cookie)
        {
            gauge.End(line.Descriptor);
            cut(why);
        }
        Remove(line);
    }

    private void Remove(Line line)
    {
        _waiting -= line.Waiting;
        _unfinished -= line.Unfinished;
        _byDescriptor.Remove(line.Descriptor);
        _reserved.Remove(line);
        line.Traffic.IsEnded = true;
        Line last = _lines[^1];
        _lines[line.Place] = last;
        last.Place = line.Place;
        _lines.RemoveAt(_lines.Count - 1);
    }

    /// <summary>One connection.</summary>
    internal sealed class Line(int descriptor, ulong cookie)
    {
        internal int Descriptor => descriptor;

        internal ulong Cookie => cookie;

        internal ConnectionTraffic Traffic { get; } =
            new() { IsKnown = true, Address = TcpConnection.PeerOf(descriptor) };

        internal int Place { get; set; }

        internal long LookedAtMs { get; set; } = Environment.TickCount64;

        // Where in the stream what was not taken yet begins, at the earliest.
        internal long Begin { get; set; }

        internal long TakenSeen { get; set; }

        internal long ReceivedSeen { get; set; }

        // Bytes behind the last message that was taken, as of the last look; those of a message without an end.
        internal long Held { get; set; }

        internal long Unfinished { get; set; }

        internal long Waiting { get; set; }

        internal long Uncounted { get; set; }

        internal long AcknowledgedSeen { get; set; }

        // Whether it acknowledged nothing between the last two looks, although responses waited.
        internal bool IsStanding { get; set; }

        internal long StandsSinceMs { get; set; } = Environment.TickCount64;
    }
}

/// <summary>Most bytes that may wait on the connections of one listening socket; who exceeds them is cut off.</summary>
internal sealed record ConnectionLimits
{
    /// <summary>Envelopes, and what belongs to a message beside its frames.</summary>
    internal const long MessageOverheadBytes = 64 << 10;

    /// <summary>Bytes of a message that has not come to its end.</summary>
    internal required long MessageBytesMax { get; init; }

    /// <summary>The same of all connections together; beyond it who has sent most of a message is cut off.</summary>
    internal long MessageBytesInAllMax { get; init; } = Math.Max(16 << 20, MemoryBudget.Share(16, 512L << 20));

    /// <inheritdoc cref="ZmqTransportOptions.WaitingBytesMax"/>
    internal long WaitingBytesMax { get; init; } = long.MaxValue;

    /// <inheritdoc cref="ZmqTransportOptions.WaitingBytesInAllMax"/>
    internal long WaitingBytesInAllMax { get; init; } = long.MaxValue;
}
