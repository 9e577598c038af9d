using System.Text;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>
/// The way to the peers: encodes, holds back what must wait for the hard state, knows addresses, checks what comes in.
/// </summary>
internal sealed class PeerLink
{
    // Addresses of senders that no configuration names: a few, for a node that has just joined.
    private const int LearnedAddressesMax = 64;

    // A disk that hangs for hours holds back an answer to every heartbeat; who waits does not wait for the oldest.
    private const int HeldMax = 4096;

    private readonly record struct Learned(ulong Incarnation, string Peer, string Client)
    {
        public bool Is(Member member) => member.Incarnation == Incarnation;

        public bool MayBe(Member? member) => member is null || member.Incarnation == 0 || Is(member);
    }

    private readonly IPeerTransport _transport;
    private readonly ReplicaOptions _options;
    private readonly RecordLog _log;
    private readonly Queue<(Message Message, string? ReturnAddress, long HardStates)> _held = new();
    private readonly Dictionary<NodeId, Learned> _learned = [];
    private readonly byte[] _header = new byte[PeerCodec.HeaderBytesMax];
    private readonly byte[] _mark = new byte[ProcessFrame.BytesMax];
    private readonly List<NodeId> _awaitingResponse = [];
    private ulong _found;
    private Configuration _configuration = Configuration.Empty;
    private long _hardStatesQueued;
    private long _hardStatesDurable;
    private long _heldDropped;

    public PeerLink(IPeerTransport transport, ReplicaOptions options, RecordLog log)
    {
        _transport = transport;
        _options = options;
        _log = log;
        _found = log.HardStateNumber;
    }

    /// <summary>Number of this process, by which others tell it from one on a copy of its data directory.</summary>
    public ulong Process => ~_options.Seed;

    /// <summary>The clock whose wall time the messages carry; null: they carry none.</summary>
    public IClock? Clock { get; init; }

    /// <summary>Redirects the responses to a member's successor.</summary>
    public ReturnAddresses Returns { get; } = new();

    /// <summary>Whether messages say that this node has lost entries.</summary>
    public bool HasLostEntries { get; set; }

    /// <summary>Whether messages leave without a mark, because peers would refuse the present one.</summary>
    public bool IsMarkWithheld { get; set; }

    /// <summary>Messages lost because a peer was not connected or did not keep up, or the own disk hung.</summary>
    public long DroppedTotal => _transport.DroppedTotal + _heldDropped;

    /// <summary>The directory begins a new history after a hard state: marks name that one as found.</summary>
    public void Renumber(ulong number) => _found = Math.Max(_found, number);

    /// <summary>A hard state has been queued; messages that count on it wait from now on.</summary>
    public void HardStateQueued(long hardStates) => _hardStatesQueued = hardStates;

    /// <summary>So many hard states are durable: what waited for them leaves.</summary>
    public void HardStatesDurable(long hardStates)
    {
        _hardStatesDurable = hardStates;
        while (_held.Count > 0 && _held.Peek().HardStates <= hardStates)
        {
            (Message message, string? returnAddress, _) = _held.Dequeue();
            SendNow(message, returnAddress);
        }
    }

    /// <summary>Sends a message of the core, or holds it back until it may leave.</summary>
    public void Send(in Outgoing outgoing)
    {
        string? returnAddress = Returns.Of(outgoing.Message);
        if (!outgoing.AfterHardState || _hardStatesQueued <= _hardStatesDurable)
        {
            SendNow(outgoing.Message, returnAddress);
            return;
        }
        if (_held.Count == HeldMax)
        {
            _held.Dequeue();
            _heldDropped++;
        }
        _held.Enqueue((outgoing.Message, returnAddress, _hardStatesQueued));
    }

    /// <summary>
    /// The log was truncated: entries held back behind that place are gone, or others stand there, which an old term's
    /// message must not carry.
    /// </summary>
    public void Truncate(LogIndex from) => DropHeld(append => append.Entries.Until > from);

    /// <summary>
    /// The log was cut off before an index: entries held back that stood there can no longer be read. What the receiver
    /// lacks it is told anew.
    /// </summary>
    public void Cut(LogIndex first) => DropHeld(append => append.Entries.Count > 0 && append.Entries.From < first);

    private void DropHeld(Predicate<AppendRequest> isGone)
    {
        for (int i = _held.Count; i > 0; i--)
        {
            (Message Message, string? ReturnAddress, long HardStates) held = _held.Dequeue();
            if (held.Message is not AppendRequest append || !isGone(append))
                _held.Enqueue(held);
        }
    }

    /// <summary>Sends a join or a request on to the leader, or its reply back.</summary>
    /// <remarks>If the receiver is the leader, it may have replaced the member that the configuration names.</remarks>
    public void SendForwarded(
        NodeId to, PeerMessageType type, ulong correlation, ReadOnlySpan<byte> body, bool isLeader = false)
    {
        string address = (isLeader ? Returns.OfLeader(to) : null) ?? PeerAddressOf(to);
        if (address.Length == 0)
            return;
        int length = PeerCodec.EncodeForwarded(EnvelopeTo(to), type, correlation, _header);
        _transport.Send(address, _header.AsSpan(0, length), body);
    }

    /// <summary>
    /// Keeps the connection to a member until <see cref="Release"/>, even if it is removed meanwhile: a response on a
    /// connection that is not established yet is dropped.
    /// </summary>
    public void Keep(NodeId member) => _awaitingResponse.Add(member);

    /// <summary>Ends one <see cref="Keep"/>; the connection is closed with the next configuration.</summary>
    public void Release(NodeId member) => _awaitingResponse.Remove(member);

    /// <summary>Answers a node that has no cluster yet, where it says that it is.</summary>
    public void AnswerFounder(in PeerMessage question, ReadOnlySpan<byte> reply)
    {
        int length = PeerCodec.EncodeForwarded(
            EnvelopeTo(question.Envelope.From), PeerMessageType.ForwardedJoinReply, question.Correlation, _header);
        _transport.Send(question.Envelope.PeerAddress, _header.AsSpan(0, length), reply);
    }

    /// <summary>Tells a process that another one speaks for its member.</summary>
    public void Refuse(PeerEnvelope refused, ulong process, string otherAddress)
    {
        int length = PeerCodec.EncodeForwarded(
            EnvelopeTo(refused.From), PeerMessageType.ProcessRefused, process, _header);
        _transport.Send(refused.PeerAddress, _header.AsSpan(0, length), Encoding.UTF8.GetBytes(otherAddress));
    }

    /// <summary>Client address of a node as far as known; empty otherwise.</summary>
    public string ClientAddressOf(NodeId id)
    {
        if (id.IsNone)
            return "";
        if (id == _options.Id)
            return _options.ClientAddress;
        Member? member = _configuration.Find(id);
        bool isKnown = !string.IsNullOrEmpty(member?.ClientAddress);
        if (_learned.TryGetValue(id, out Learned learned) && (isKnown ? learned.Is(member!) : learned.MayBe(member)))
            return learned.Client;
        return member?.ClientAddress ?? "";
    }

    /// <summary>A member as the configuration names it, with the addresses that it was heard from at.</summary>
    public Member Locate(Member member)
    {
        if (member.Kind == MemberKind.Observer)
            return member;
        if (member.Id == _options.Id)
            return WithOwnAddresses(member);
        string peer = PeerAddressOf(member.Id);
        Member heard = member with { PeerAddress = peer, ClientAddress = ClientAddressOf(member.Id) };
        // Nothing was heard of the other two: the usual ports, until the member itself says more.
        return peer == member.PeerAddress ? heard : heard with { TransferAddress = "", FeedAddress = "" };
    }

    // What is at its usual port is left open, as in every configuration.
    private Member WithOwnAddresses(Member member)
    {
        Member usual = member with
        {
            PeerAddress = _options.PeerAddress,
            ClientAddress = _options.ClientAddress,
            TransferAddress = "",
            FeedAddress = "",
        };
        return usual with
        {
            TransferAddress =
                MemberAddresses.TransferOf(usual) == _options.TransferAddress ? "" : _options.TransferAddress,
            FeedAddress = MemberAddresses.FeedOf(usual) == _options.FeedAddress ? "" : _options.FeedAddress,
        };
    }

    /// <summary>Transfer address of a node as far as known; empty otherwise.</summary>
    public string TransferAddressOf(NodeId id)
    {
        string? successor = Returns.OfLeader(id);
        return successor is null && _configuration.Find(id) is { } member
            ? MemberAddresses.TransferOf(Locate(member))
            : MemberAddresses.TransferOf(new Member(id, 0, MemberKind.Learner, successor ?? PeerAddressOf(id), ""));
    }

    /// <summary>
    /// Another configuration is active: connections to its members are made now, because a follower first speaks to
    /// the others when the leader has died, and others are not kept. Observers listen to the feed, not to a peer
    /// socket.
    /// </summary>
    public void Use(Configuration configuration)
    {
        // What a configuration changes is newer than what was heard before.
        foreach (Member member in configuration.All)
        {
            if (_configuration.Find(member.Id) is { } before
                && (before.PeerAddress != member.PeerAddress || before.ClientAddress != member.ClientAddress))
                _learned.Remove(member.Id);
        }
        _configuration = configuration;
        if (configuration.Members.Count == 0)
            return;
        _transport.Retain([.. configuration.All
            .Where(m => m.Id != _options.Id && m.Kind != MemberKind.Observer).Select(m => m.PeerAddress)
            .Union(Returns.InUse)
            .Union(_awaitingResponse.Select(PeerAddressOf).Where(address => address.Length > 0))]);
    }

    /// <summary>Notes where the sender of a checked message can be reached.</summary>
    public void Learn(PeerEnvelope envelope)
    {
        if (_learned.Count < LearnedAddressesMax || _learned.ContainsKey(envelope.From)
            || _configuration.Find(envelope.From) is not null)
            _learned[envelope.From] = new Learned(
                envelope.FromIncarnation, envelope.PeerAddress, envelope.ClientAddress);
    }

    /// <summary>Where a node is sent to; empty when that is not known.</summary>
    /// <remarks>
    /// A member that came back at another address is followed there: its incarnation proves that it is the same. The
    /// configuration learns the new address later, and could not without a quorum.
    /// </remarks>
    public string PeerAddressOf(NodeId id)
    {
        Member? member = _configuration.Find(id);
        if (_learned.TryGetValue(id, out Learned learned) && (member is null || learned.Is(member)))
            return learned.Peer;
        return member?.PeerAddress ?? "";
    }

    private void SendNow(Message message, string? returnAddress)
    {
        string address = returnAddress ?? PeerAddressOf(message.To);
        if (address.Length == 0)
            return;
        ReadOnlySpan<byte> records = MarkFor(message);
        if (message is AppendRequest { Entries.Count: > 0 } append)
        {
            // The entries may have left the memory since the core chose them. It sends them again, as after any loss.
            if (!_log.TryLoad(append.Entries.From, append.Entries.Until))
                return;
            records = _log.Read(append.Entries.From, append.Entries.Until, out LogIndex until);
            if (until != append.Entries.Until)
                return;
        }
        int length = PeerCodec.Encode(EnvelopeTo(message.To), message, _header);
        _transport.Send(address, _header.AsSpan(0, length), records);
        // If a majority has moved, no leader can correct the configuration. A pre-vote binds nobody, so it may also go
        // to the address in -peer. The receiver learns this node's address from it, and responds from its own.
        if (message is PreVoteRequest && _options.GivenPeers?.GetValueOrDefault(message.To) is { } given
            && given != address)
            _transport.Send(given, _header.AsSpan(0, length), records);
    }

    // Before the first hard state of this process is durable nothing tells it from the one before.
    private ReadOnlySpan<byte> MarkFor(Message message)
    {
        if (message is AppendRequest || _hardStatesDurable == 0 || IsMarkWithheld)
            return default;
        var frame = new ProcessFrame(
            new ProcessMark(Process, _found, _log.DurableHardStateNumber),
            new StartHistory(_log.DurableStarts?.History),
            HasLostEntries)
        {
            LeaseMicros = (message as HeartbeatResponse)?.LeaseMicros ?? 0,
            WallMicros = Clock?.UnixMicros ?? 0,
        };
        return _mark.AsSpan(0, frame.Encode(_mark));
    }

    private PeerEnvelope EnvelopeTo(NodeId to) => new(
        _options.ClusterId, _options.Id, _options.Incarnation, to, _options.PeerAddress, _options.ClientAddress);
}
