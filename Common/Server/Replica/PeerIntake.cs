using Chorus.Common.Protocol;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Checks messages from peers: malformed, foreign and misaddressed ones are dropped and counted, and each cause is
/// logged once.
/// </summary>
/// <param name="options">Who this node is.</param>
/// <param name="link">Tells a process on a copy of a data directory that it is refused.</param>
/// <param name="forwarding">Whether an answer to what was passed on is expected.</param>
/// <param name="counters">Counts what is dropped.</param>
/// <param name="logger">Names each cause once.</param>
internal sealed class PeerIntake(
    ReplicaOptions options, PeerLink link, Forwarding forwarding, ReplicaCounters counters, ILogger logger)
{
    private ulong _refusedProcess;
    private bool _saidMalformed;
    private bool _saidForeign;

    /// <summary>Which processes speak for the members.</summary>
    public ProcessGate Processes { get; } = new();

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
        if (message.Message is not (null or AppendRequest) && !MaySpeak(envelope, frame.Records, node))
            return false;
        counters.PeerMessages++;
        return true;
    }

    private bool MaySpeak(PeerEnvelope envelope, ReadOnlySpan<byte> frame, RaftNode node)
    {
        if (!ProcessMark.TryDecode(frame, out ProcessMark mark)
            || Processes.Admits(envelope, mark, out ProcessGate.Known other))
            return true;
        counters.PeerFramesOfCopies++;
        // Only by those who lead the member or follow it: the others may have heard of the copy first.
        if (node.Role == Role.Leader || node.Leader == envelope.From)
            link.Refuse(envelope, mark.Process, other.Address);
        if (mark.Process != _refusedProcess && mark.Process != other.Before)
            logger.CopyRefused(options.Id, envelope.From, envelope.PeerAddress, other.Address);
        _refusedProcess = mark.Process;
        return false;
    }

    private void Say(ref bool said, string why)
    {
        if (!said)
            logger.PeerFrameDropped(options.Id, why);
        said = true;
    }
}
