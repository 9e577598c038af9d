namespace Chorus.Common.Client;

/// <summary>Tells a slow connection from a silent one. Used by the client's thread only.</summary>
internal sealed class LinkProgress
{
    /// <summary>The time between two calls of <see cref="Sample"/> while requests wait.</summary>
    public const long SampleMs = 250;

    private const long Never = long.MinValue / 2;

    // More than pings, less than one packet of a large frame.
    private const long MovedBytesMin = 400;

    // A single sample may catch a small frame just before it is read.
    private const int MovingSamplesMin = 2;

    // A link that loses packets may pause for this long in the middle of a frame.
    private const long TransferGapMs = 2_000;

    // Below this rate, a round of statuses in each short pause would take a noticeable part of the link.
    private const long FastBytesPerMs = 200;
    private const long ShortQuestionPauseMs = 300;
    private const long LongQuestionPauseMs = 2_000;

    // A candidate and then its voters save their votes, with two flushes each, and the new leader commits an entry.
    private const ulong FlushesPerElection = 5;

    private const long PeakLifetimeMs = 10_000;
    private const long MarginMsMax = 10_000;

    // At the limit, further requests are not remembered until the oldest is a minute old.
    private const int AbandonedMax = 256;
    private const long AbandonedLifetimeMs = 60_000;

    private readonly Dictionary<ulong, long> _abandoned = [];
    private long _abandonedSinceMs;
    private LinkBytes _bytes;
    private int _movingSamples;
    private bool _movesSlowly;
    private long _peakMs;
    private long _peakAtMs;
    private long? _reachedAtMs;
    private bool _hasBroken;

    /// <summary>When the first attempt to connect began.</summary>
    public long CreatedAtMs { get; } = Environment.TickCount64;

    /// <summary>Whether TCP has never connected.</summary>
    public bool IsUntried => OpenedAtMs == Never && !_hasBroken;

    /// <summary>When the first handshake last advanced. Later ones do not count, since they may never end.</summary>
    public long OpenedAtMs { get; private set; } = Never;

    /// <summary>When a part of a large frame last arrived, or was acknowledged.</summary>
    public long MovedAtMs { get; private set; } = Never;

    /// <summary>When the newest request that has a response was sent.</summary>
    public long AnsweredUpToMs { get; private set; } = Never;

    /// <summary>When <see cref="Sample"/> is due.</summary>
    public long SampleAtMs { get; private set; }

    /// <summary>Whether TCP has connected, and the handshake has not ended.</summary>
    public bool IsInHandshake => _reachedAtMs is not null;

    /// <summary>How long a response may take without counting as silence: twice the slowest recent one.</summary>
    public long ResponseMs => _peakMs + Math.Min(_peakMs, MarginMsMax);

    /// <summary>
    /// The least time between two rounds of the search for a leader, whose responses compete with a transfer. The
    /// search never stops, because the kernel of a server that hangs still acknowledges bytes.
    /// </summary>
    public long QuestionPauseMs(long nowMs)
    {
        long stillMs = nowMs - MovedAtMs;
        if (stillMs >= TransferGapMs)
            return 0;
        return _movesSlowly && stillMs < 2 * SampleMs ? LongQuestionPauseMs : ShortQuestionPauseMs;
    }

    /// <summary>TCP has connected.</summary>
    public void NoteReached(long nowMs, long roundTripMs = 0)
    {
        NoteDuration(nowMs - roundTripMs, nowMs);
        _reachedAtMs = nowMs;
        NoteOpening(nowMs);
    }

    /// <summary>The handshake has ended. Its duration is the first estimate of a response's.</summary>
    public void NoteConnected(long nowMs)
    {
        NoteDuration(_reachedAtMs ?? nowMs, nowMs);
        _reachedAtMs = null;
        NoteOpening(nowMs);
    }

    /// <summary>The server's status says how slow its disk is, before any request has had to time out.</summary>
    public void NoteSlowDisk(ulong flushMicros, long nowMs)
    {
        if (flushMicros > 0)
            NoteDuration(nowMs - (long)Math.Min(flushMicros / 1_000 * FlushesPerElection, MarginMsMax), nowMs);
    }

    public void NoteBroken()
    {
        _hasBroken = true;
        _reachedAtMs = null;
        _bytes = default;
        _peakMs = 0;
        _abandoned.Clear();
    }

    /// <summary>A whole frame has arrived.</summary>
    public void NoteFrame() => _movingSamples = 0;

    /// <summary>A response has arrived.</summary>
    /// <param name="sentAtMs">When its request was sent.</param>
    /// <param name="nowMs">The time.</param>
    /// <param name="isMeasure">False for a refusal, and for a request that has asked the server to wait.</param>
    public void NoteResponse(long sentAtMs, long nowMs, bool isMeasure)
    {
        AnsweredUpToMs = Math.Max(AnsweredUpToMs, sentAtMs);
        if (isMeasure)
            NoteDuration(sentAtMs, nowMs);
    }

    /// <summary>A request has timed out. If its response still comes, the next request gets more time.</summary>
    public void NoteAbandoned(ulong id, long sentAtMs)
    {
        if (sentAtMs - _abandonedSinceMs > AbandonedLifetimeMs)
        {
            _abandoned.Clear();
            _abandonedSinceMs = sentAtMs;
        }
        if (_abandoned.Count < AbandonedMax)
            _abandoned[id] = sentAtMs;
    }

    /// <summary>A request for which nobody waits has succeeded.</summary>
    public void NoteLateResponse(ulong id, long nowMs)
    {
        if (_abandoned.Remove(id, out long sentAtMs))
            NoteDuration(sentAtMs, nowMs);
    }

    /// <summary>Takes the counters of the TCP connection.</summary>
    public void Sample(LinkBytes bytes, long nowMs)
    {
        if (IsInHandshake && bytes.Received > _bytes.Received)
            NoteOpening(nowMs);
        bool receives = bytes.Received - _bytes.Received >= MovedBytesMin;
        // A server that hangs still acknowledges requests, but then none queue up for the link.
        bool sends = bytes.Acknowledged - _bytes.Acknowledged >= MovedBytesMin && bytes.Queued >= MovedBytesMin;
        if (receives || sends)
        {
            long moved = bytes.Received - _bytes.Received + bytes.Acknowledged - _bytes.Acknowledged;
            _movesSlowly = moved < FastBytesPerMs * SampleMs;
            _movingSamples++;
            if (_movingSamples >= MovingSamplesMin)
                MovedAtMs = nowMs;
        }
        _bytes = bytes;
        SampleAtMs = nowMs + SampleMs;
    }

    private void NoteOpening(long nowMs)
    {
        if (!_hasBroken)
            OpenedAtMs = nowMs;
    }

    private void NoteDuration(long sentAtMs, long nowMs)
    {
        if (nowMs - sentAtMs < _peakMs && nowMs - _peakAtMs < PeakLifetimeMs + _peakMs)
            return;
        _peakMs = nowMs - sentAtMs;
        _peakAtMs = nowMs;
    }
}

/// <summary>The counters of a TCP connection.</summary>
/// <param name="Received">Bytes that have arrived.</param>
/// <param name="Acknowledged">Bytes that the other side has taken.</param>
/// <param name="Queued">Bytes that are written, and not acknowledged yet.</param>
internal readonly record struct LinkBytes(long Received, long Acknowledged, long Queued);
