using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>
/// Finds out where a node without a cluster belongs. A cluster that is there takes it in or refuses it; a new one
/// begins only when all founders are there and none of them has data. Owned by one thread; no call blocks.
/// </summary>
/// <remarks>
/// Every founder shows itself to the others again and again. The first one by name draws the cluster's random id, once
/// it has heard all others; they learn it from whoever has it already. Why that is safe: docs/design/consensus.md.
/// </remarks>
internal sealed class Bootstrap
{
    private const int FramesPerRound = 256;
    private const int AskedMax = 64;
    private const int ClusterIdBytes = 16;
    private const long AskMicros = 100_000;
    private const long PresenceMicros = 1_000_000;
    private const long ReportMicros = 10_000_000;

    // A member that speaks to this node and takes nobody in has no leader, or is of an older version.
    private const long AnswerPatienceMicros = 5_000_000;

    // A member that has connected may stay silent for an encrypted handshake on a long link, and then for the longest
    // election timeout.
    private const long SilentMembersMicros = 60_000_000;

    // A health check connects and leaves at once. A connection that lasts this long may be a distant member's
    // handshake, which fails if it tries the wrong one of two keys; the member then returns.
    private const long HandshakeMicrosMin = 200_000;

    // A process that was not running has heard nothing, so a longer pause between two rounds does not count in full.
    private const long RoundMicrosMax = 100_000;

    private readonly FoundingOptions _options;
    private readonly IPeerTransport _peers;
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly byte[] _request;
    private readonly byte[] _header = new byte[PeerCodec.HeaderBytesMax];
    private readonly ulong _question;
    private readonly Dictionary<NodeId, long> _presentAt = [];
    private readonly Dictionary<string, NodeId> _asked = [];
    private PeerEnvelope? _member;
    private long _memberHeardAt;
    private bool _hasHeardAnything;
    private long _workedAt;
    private long _listenedMicros;
    private long _connectedMicros;
    private long _quietMicros;
    private long _askAt;
    private long _reportAt;
    private string _obstacle = "";
    private string _reported = "";

    /// <summary>Begins to look around.</summary>
    public Bootstrap(FoundingOptions options, IPeerTransport peers, IClock clock, ILogger logger)
    {
        (_options, _peers, _clock, _logger) = (options, peers, clock, logger);
        JoinRequest request = options.Request.Clone();
        // Every release counts a node as a fellow founder only if it sends the same list.
        if (!options.OnlyJoins)
            request.Founders.AddRange(options.Founders.Select(Text));
        _request = request.ToByteArray();
        _question = options.Question | 1;
        _workedAt = clock.MonotonicMicros;
        _reportAt = _workedAt + PresenceMicros;
        foreach (Member founder in options.Founders.Where(founder => founder.Id != Self))
            _asked[founder.PeerAddress] = founder.Id;
        peers.Retain(_asked.Keys);
    }

    /// <summary>What became of it; null while that is open.</summary>
    public FoundingResult? Result { get; private set; }

    /// <summary>Whether a cluster may begin: not before everybody else who may know one has been asked.</summary>
    public bool MayBegin { get; set; } = true;

    /// <summary>Whether something is connected to this node's Raft port.</summary>
    public bool HasConnections { get; set; }

    /// <summary>What is waited for, in words.</summary>
    public string Obstacle
    {
        get
        {
            if (_options.OnlyJoins)
                return "it has belonged to a cluster, but has no data. Is its volume missing?";
            if (_member is { } member)
                return $"{member.From} at {member.PeerAddress} treats this node as a member, but has no leader";
            if (AwaitsSilentMembers)
                return "something is connected to its Raft port, which may be a member of an existing cluster";
            if (IsListening)
            {
                return $"listening for {(_options.QuietMicros + 500_000) / 1_000_000} s for members of an existing "
                    + "cluster, before it founds a new one";
            }
            string missing = string.Join(", ", _options.Founders.Where(one => !IsPresent(one)).Select(Text));
            return _obstacle.Length > 0 ? _obstacle
                : missing.Length > 0 ? "a new cluster starts when all its initial voters are running; missing: "
                    + $"{missing}"
                : $"{_options.Founders.FirstOrDefault()?.Id} is bootstrapping the cluster";
        }
    }

    private NodeId Self => new(_options.Request.Member.Id);

    private bool IsFounder => !_options.OnlyJoins && _options.Founders.Any(founder => founder.Id == Self);

    // Several founders vouch for each other. A single one can only wait for members to call.
    private bool IsAlone => IsFounder && _options is { Founders.Count: 1, QuietMicros: > 0 };

    private bool IsListening => IsAlone && _listenedMicros < _options.QuietMicros;

    private bool AwaitsSilentMembers => IsAlone && !_hasHeardAnything && _listenedMicros < SilentMembersMicros
        && (HasConnections || (!IsListening && _quietMicros < _options.QuietMicros));

    /// <summary>Takes what has arrived, asks again, begins. To be called every few milliseconds.</summary>
    public void DoWork()
    {
        long now = _clock.MonotonicMicros;
        for (int i = 0; i < FramesPerRound && Result is null && _peers.TryReceive(out PeerFrame frame); i++)
            Take(frame, now);
        CountTime(now);
        if (Result is null && MayBegin && IsComplete())
            Result = new FoundingResult(FoundingOutcome.Founded, _options.DrawClusterId());
        if (Result is null && _member is { } member && !_options.WaitsForLeader
            && now - _memberHeardAt >= AnswerPatienceMicros)
        {
            Result = new FoundingResult(FoundingOutcome.Refused, member.ClusterId)
            {
                Message = $"{member.From} at {member.PeerAddress} treats {Self} as a member of its cluster, but the "
                    + "data directory is empty",
                Cure = $"Is its volume missing? Give {Self} its own -data. "
                    + "If that is lost, replace the member (Client members replace "
                    + $"{Self}), then start it again with -join. If the old cluster is not wanted, stop its nodes",
            };
        }
        if (Result is not null)
            return;
        if (now >= _askAt)
            Ask(now);
        Report(now);
    }

    private static string Text(Member founder) => $"{founder.Id}={founder.PeerAddress}";

    private void CountTime(long now)
    {
        long passed = Math.Min(now - _workedAt, RoundMicrosMax);
        _workedAt = now;
        _listenedMicros += passed;
        _connectedMicros = HasConnections ? _connectedMicros + passed : 0;
        _quietMicros = _connectedMicros >= HandshakeMicrosMin ? 0 : _quietMicros + passed;
    }

    // The first of them by name draws the id, so that there is one.
    private bool IsComplete() =>
        _member is null && IsFounder && _options.Founders[0].Id == Self && !IsListening && !AwaitsSilentMembers
        && _options.Founders.All(IsPresent);

    private bool IsPresent(Member founder) =>
        founder.Id == Self
        || (_presentAt.TryGetValue(founder.Id, out long at) && _clock.MonotonicMicros - at < PresenceMicros);

    private void Take(in PeerFrame frame, long now)
    {
        _hasHeardAnything = true;
        if (!PeerCodec.TryDecode(frame.Header, frame.Records, out PeerMessage message, out _)
            || message.Envelope.To != Self || message.Envelope.From == Self)
            return;
        if (message.Type == PeerMessageType.FounderRequest)
            Meet(message.Envelope, frame.Records, now);
        else if (message.Type == PeerMessageType.ForwardedJoinReply && message.Correlation == _question)
            Hear(message.Envelope, frame.Records);
        else if (message.Message is not null)
            Notice(message.Envelope, now);
    }

    // Another node that has no cluster.
    private void Meet(PeerEnvelope from, ReadOnlySpan<byte> body, long now)
    {
        if (JoinRequest.Parser.ParseOrNull(body) is not { } other || !_options.Founders.Any(one => one.Id == from.From))
            return;
        if (other.Founders.Count == 0)
        {
            _presentAt.Remove(from.From);
            _obstacle = $"{from.From} has belonged to a cluster, and founds no other. Is its volume missing?";
        }
        else if (!other.Founders.SequenceEqual(_options.Founders.Select(Text)))
        {
            _obstacle = $"{from.From} was started with other initial voters ({string.Join(", ", other.Founders)}): "
                + "give all of them the same -peer flags";
        }
        else if (other.StateBase != _options.Request.StateBase)
        {
            _obstacle = $"{from.From} starts from '{other.StateBase}', this node from '{_options.Request.StateBase}': "
                + "give all initial voters the same -preload, or -slots and -slotsize";
        }
        else
        {
            _presentAt[from.From] = now;
            _obstacle = "";
        }
    }

    // The answer of a member.
    private void Hear(PeerEnvelope from, ReadOnlySpan<byte> body)
    {
        if (JoinReply.Parser.ParseOrNull(body) is not { } reply)
            return;
        if (reply.Code == Code.Ok && reply.ClusterId.Length == ClusterIdBytes && (!reply.Founding || IsFounder))
        {
            Result = new FoundingResult(
                reply.Founding ? FoundingOutcome.Founded : FoundingOutcome.Joined, new Guid(reply.ClusterId.Span))
            {
                Welcome = reply,
                From = from.PeerAddress,
            };
        }
        else if (reply.Code is Code.BadRequest or Code.Internal)
        {
            Result = new FoundingResult(FoundingOutcome.Refused, from.ClusterId)
            {
                Message = $"the cluster of {from.From} at {from.PeerAddress} refuses this node: {reply.Message}",
                Cure = reply.Cure,
            };
        }
    }

    // A member of a cluster that takes this node for one of its own: it is asked, too.
    private void Notice(PeerEnvelope from, long now)
    {
        if (_member is null)
            (_member, _memberHeardAt) = (from, now);
        if (_asked.Count >= AskedMax || !_asked.TryAdd(from.PeerAddress, from.From))
            return;
        _peers.Retain(_asked.Keys);
        _askAt = now;
    }

    private void Ask(long now)
    {
        _askAt = now + AskMicros;
        foreach ((string address, NodeId to) in _asked)
        {
            var envelope = new PeerEnvelope(
                Guid.Empty, Self, _options.Request.Member.Incarnation, to, _options.Request.Member.PeerAddress,
                _options.Request.Member.ClientAddress);
            int length = PeerCodec.EncodeForwarded(envelope, PeerMessageType.FounderRequest, _question, _header);
            _peers.Send(address, _header.AsSpan(0, length), _request);
        }
    }

    private void Report(long now)
    {
        bool listensLong = IsListening && _options.QuietMicros > PresenceMicros;
        if (now < _reportAt || (_options.Founders.Count + _asked.Count <= 1 && !AwaitsSilentMembers && !listensLong))
            return;
        string obstacle = Obstacle;
        _reportAt = now + (obstacle == _reported ? ReportMicros : PresenceMicros);
        _reported = obstacle;
        _logger.FoundingWaits(_options.Request.Member.Id, obstacle);
    }
}

/// <summary>What a node without a cluster is told.</summary>
internal sealed record FoundingOptions
{
    /// <summary>The node as it would join.</summary>
    public required JoinRequest Request { get; init; }

    /// <summary>Who begins a new cluster, in the order of their names; empty: nobody that is known here.</summary>
    public required IReadOnlyList<Member> Founders { get; init; }

    /// <summary>Whether it has belonged to a cluster. It then asks the founders, but does not count as one.</summary>
    public bool OnlyJoins { get; init; }

    /// <summary>Any number; answers to an earlier life of the process name another one.</summary>
    public required ulong Question { get; init; }

    /// <summary>
    /// How long a single founder listens whether a cluster takes it for a member, before it begins another one.
    /// Members on the same machine connect again within 250 ms; distant ones need two round trips more. Default 1 s.
    /// </summary>
    public long QuietMicros { get; init; } = 1_000_000;

    /// <summary>Whether it waits for a leader as long as it takes, rather than being refused after 5 s.</summary>
    public bool WaitsForLeader { get; init; }

    /// <summary>Makes the id of a new cluster. Default: at random.</summary>
    public Func<Guid> DrawClusterId { get; init; } = static () => ClusterIds.Draw();
}

/// <summary>Where a node belongs.</summary>
/// <param name="Outcome">How it came to that.</param>
/// <param name="ClusterId">The cluster.</param>
internal sealed record FoundingResult(FoundingOutcome Outcome, Guid ClusterId)
{
    /// <summary>The cluster's answer; null: this node has begun the cluster.</summary>
    public JoinReply? Welcome { get; init; }

    /// <summary>Who answered.</summary>
    public string From { get; init; } = "";

    /// <summary>Why it was refused.</summary>
    public string Message { get; init; } = "";

    /// <summary>What to do about it.</summary>
    public string Cure { get; init; } = "";
}

/// <summary>What may become of a node without a cluster.</summary>
internal enum FoundingOutcome
{
    /// <summary>It begins a cluster, with the other founders: each writes the first record by itself.</summary>
    Founded,

    /// <summary>A cluster has taken it in.</summary>
    Joined,

    /// <summary>A cluster that knows it has refused it.</summary>
    Refused,
}
