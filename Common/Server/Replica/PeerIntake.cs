using Chorus.Common.Protocol;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Checks messages from peers: malformed, foreign and misaddressed ones are dropped and counted, and each cause is
/// logged once.
/// </summary>
/// <param name="options">Who this node is.</param>
/// <param name="processes">Which processes speak for the members.</param>
/// <param name="link">Tells a process on a copy of a data directory that it is refused.</param>
/// <param name="forwarding">Whether an answer to what was passed on is expected.</param>
/// <param name="counters">Counts what is dropped.</param>
/// <param name="logger">Names each cause once.</param>
internal sealed class PeerIntake(
    ReplicaOptions options, ProcessGate processes, PeerLink link, Forwarding forwarding, ReplicaCounters counters,
    ILogger logger)
{
    private const int ReportedMax = 64;

    private readonly HashSet<ulong> _reported = [];

    // Entries carry no mark. A term has one leader, so they are dropped by the term in which a refused process leads.
    private (NodeId Id, Term Term) _refusedLeader;
    private Term _reportedTerm;
    private bool _saidMalformed;
    private bool _saidForeign;

    /// <summary>Takes the wall clocks that messages carry.</summary>
    public VoterClocks? Clocks { get; init; }

    /// <summary>Is told of the calls from other clusters.</summary>
    public ForeignCallers? ForeignCallers { get; init; }

    /// <summary>Decodes a message; false when it is dropped.</summary>
    /// <param name="frame">As it came.</param>
    /// <param name="node">Says whom this node leads and follows.</param>
    /// <param name="message">The message.</param>
    public bool TryAccept(in PeerFrame frame, RaftNode node, out PeerMessage message)
    {
        if (!PeerCodec.TryDecode(frame.Header, frame.Records, out message, out string? error))
        {
            counters.PeerFramesMalformed++;
            Say(ref _saidMalformed, error);
            return false;
        }
        PeerEnvelope envelope = message.Envelope;
        bool isNew = message.Type == PeerMessageType.FounderRequest && envelope.ClusterId == Guid.Empty;
        if (envelope.ClusterId != options.ClusterId && !isNew)
        {
            counters.PeerFramesForeign++;
            if (envelope.ClusterId != Guid.Empty)
                ForeignCallers?.Note(envelope.From.Value, envelope.PeerAddress);
            Say(ref _saidForeign,
                $"{envelope.From} belongs to cluster {envelope.ClusterId}, this node to {options.ClusterId}: "
                + "correct the address by which it reaches this node");
            return false;
        }
        if (envelope.To != options.Id || envelope.From == options.Id)
        {
            counters.PeerFramesForeign++;
            Say(ref _saidForeign, $"it is from {envelope.From} to {envelope.To}, this node is {options.Id}: "
                + "two nodes use one address or one id");
            return false;
        }
        if (message.Message is null && !forwarding.Expects(message))
            return false;
        if (message.Message is not (null or AppendRequest)
            && ProcessFrame.TryDecode(frame.Records, out ProcessFrame sender))
        {
            if (!MaySpeak(message, sender, node))
                return false;
            Clocks?.Note(envelope.From, sender.WallMicros);
            if (message.Message is HeartbeatResponse response)
                message = message with { Message = response with { LeaseMicros = sender.LeaseMicros } };
        }
        if (message.Message is AppendRequest append && (append.From, append.Term) == _refusedLeader)
        {
            counters.PeerFramesOfCopies++;
            return false;
        }
        counters.PeerMessages++;
        return true;
    }

    private bool MaySpeak(in PeerMessage message, ProcessFrame frame, RaftNode node)
    {
        (PeerEnvelope envelope, ProcessMark mark) = (message.Envelope, frame.Mark);
        if (processes.Admits(envelope, frame, out ProcessGate.Known other))
        {
            if (message.Message is HeartbeatRequest && envelope.From == _refusedLeader.Id)
                _refusedLeader = default;
            return true;
        }
        string address = other.Address.Length > 0 ? other.Address : link.PeerAddressOf(envelope.From);
        counters.PeerFramesOfCopies++;
        Term term = message.Message!.Term;
        bool isLate = mark.Process == other.Before;
        bool leads = message.Message is HeartbeatRequest && term >= node.Term;
        if (!isLate && (leads || message.Message is VoteRequest))
            _refusedLeader = (envelope.From, term);
        // Only by those who lead the member or are to follow it: the others may have heard of the copy first.
        if (leads || node.Role == Role.Leader || node.Leader == envelope.From)
            link.Refuse(envelope, mark.Process, address);
        if (_reported.Count == ReportedMax)
            _reported.Clear();
        if (!isLate && _reported.Add(mark.Process))
            logger.CopyRefused(options.Id, envelope.From, envelope.PeerAddress, address);
        if (!isLate && leads && term > _reportedTerm)
            logger.CopyLeads(options.Id, envelope.From, _reportedTerm = term);
        return false;
    }

    private void Say(ref bool said, string why)
    {
        if (!said)
            logger.PeerFrameDropped(options.Id, why);
        said = true;
    }
}
