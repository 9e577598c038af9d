using System.Text;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>Asks several sources what they have, before anything is fetched from them.</summary>
/// <remarks>
/// Over when all have answered, when the others had a second after the first answer, or when nobody has answered for
/// five seconds, unless its owner says otherwise. A slow link adds to these times. Single-threaded; never waits.
/// </remarks>
internal sealed class SourceSurvey
{
    private const long PatienceMicros = 5_000_000;
    private const long GraceMicros = 1_000_000;
    private const long AgainMicros = 250_000;

    private readonly ITransferClientTransport _transport;
    private readonly IClock _clock;
    private readonly SurveyedSource[] _sources;
    private readonly long[] _askedMicros;
    private readonly long _graceMicros;
    private readonly long _beganMicros;
    private long _endMicros;

    /// <summary>Prepares a survey.</summary>
    /// <param name="transport">Used by nobody else until the survey is over.</param>
    /// <param name="clock">For time-outs.</param>
    /// <param name="addresses">Transfer addresses, <c>host:port</c>.</param>
    /// <param name="patienceMicros">How long to wait for a first answer.</param>
    /// <param name="graceMicros">How long to wait for the others behind it, within that.</param>
    public SourceSurvey(
        ITransferClientTransport transport, IClock clock, IReadOnlyList<string> addresses,
        long patienceMicros = PatienceMicros, long graceMicros = GraceMicros)
    {
        _graceMicros = graceMicros;
        (_transport, _clock) = (transport, clock);
        _sources = [.. addresses.Distinct().Select(address => new SurveyedSource(address, null))];
        _askedMicros = new long[_sources.Length];
        _beganMicros = clock.MonotonicMicros;
        _endMicros = _beganMicros + patienceMicros;
    }

    /// <summary>Whether nothing more is waited for.</summary>
    public bool IsOver { get; private set; }

    /// <summary>The sources in the order in which they were named, each once.</summary>
    public IReadOnlyList<SurveyedSource> Sources => _sources;

    /// <summary>Monotonic time at which <see cref="DoWork"/> has something to do at the latest.</summary>
    public long NextWorkMicros { get; private set; }

    /// <summary>Asks, and takes answers.</summary>
    public void DoWork()
    {
        long now = _clock.MonotonicMicros;
        while (_transport.TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body))
        {
            int at = Array.FindIndex(_sources, source => source.Address == address);
            if (at < 0)
                continue;
            if (!TransferRequests.TryReadDescription(header, body, out LogDescription description))
            {
                if (description is { Following: not null } && _sources[at].Description is null)
                    _sources[at] = _sources[at] with { WithoutLog = description };
                if (TransferHeader.TryDecode(header, out TransferHeader message)
                    && message.Type == TransferMessageType.Refused && _sources[at].Description is null)
                {
                    _sources[at] = message.Refusal == TransferRefusal.BadRequest
                        ? _sources[at] with { Objection = Encoding.UTF8.GetString(body) }
                        : _sources[at] with { HasRefused = true };
                }
                continue;
            }
            if (_sources.All(source => source.Description is null)
                && (now > _endMicros || now + _graceMicros < _endMicros))
                _endMicros = now + _graceMicros;
            _sources[at] = new SurveyedSource(address, description);
        }
        IsOver = (now >= _endMicros && !_sources.Any(source => MayStillAnswer(source, now)))
            || _sources.All(source => source.Description is not null || source.Objection.Length > 0);
        NextWorkMicros = now + AgainMicros / 10;
        for (int i = 0; i < _sources.Length && !IsOver; i++)
        {
            // Lost questions and answers are not worth telling from slow ones: asked again now and then.
            bool isDue = _sources[i].Description is null && now >= _askedMicros[i];
            if (isDue && TransferRequests.TrySendDescribe(_transport, _sources[i].Address, Guid.Empty))
                _askedMicros[i] = now + AgainMicros;
        }
    }

    // A distant source may have more than the near one that has answered.
    private bool MayStillAnswer(SurveyedSource source, long now) =>
        source is { Description: null, Objection: "" }
        && !_transport.HasTimedOut(source.Address, now - _beganMicros, _endMicros - _beganMicros);
}

/// <summary>What a source says of itself.</summary>
/// <param name="Address">Its transfer address.</param>
/// <param name="Description">Its answer; null: none came.</param>
internal sealed record SurveyedSource(string Address, LogDescription? Description)
{
    /// <summary>Whether all that it has answered is that it has no log yet.</summary>
    public bool HasRefused { get; init; }

    /// <summary>Name and state of a logger that has no log yet; null: it has not sent them.</summary>
    internal LogDescription? WithoutLog { get; init; }

    /// <summary>Why what listens there is no source, with the cure; empty: it is one, or has not answered.</summary>
    public string Objection { get; init; } = "";

    /// <summary>Why CURVE keys prevent a connection to it; null if they do not.</summary>
    internal (string Message, string Cure)? KeyFault { get; init; }

    /// <summary>Its cluster; empty without an answer.</summary>
    public Guid ClusterId => Description is { } text ? new Guid(text.ClusterId.Span) : Guid.Empty;

    /// <summary>First index that it keeps; 0 without an answer.</summary>
    public LogIndex First => new(Description?.FirstIndex ?? 0);

    /// <summary>Last index that it has, committed and durable; 0 without an answer.</summary>
    public LogIndex Last => new(Description?.LastIndex ?? 0);

    /// <summary>Whether it is a logger.</summary>
    public bool IsLogger => Description?.Kind == "logger";
}
