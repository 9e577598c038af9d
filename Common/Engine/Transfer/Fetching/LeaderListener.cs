using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>
/// Tells a node whose log is under repair whether its cluster has a leader without it. The members that the node knows
/// cannot show that if some of them were replaced while it was down, but the leader still sends it heartbeats.
/// </summary>
/// <param name="node">The node, which is silent from now on.</param>
/// <param name="clusterId">Its cluster.</param>
/// <param name="options">The timeouts of that cluster.</param>
/// <param name="tickMicros">Their unit.</param>
/// <param name="clock">Time.</param>
internal sealed class LeaderListener(NodeId node, Guid clusterId, RaftOptions options, long tickMicros, IClock clock)
{
    // A leader whose majority depended on this node has stepped down by then, even with the longest back-off.
    private readonly long _settledAtMicros =
        clock.MonotonicMicros + (tickMicros * options.DiskStallTicks * (Raft.BackOff.FactorMax + 1));

    private long _heardUntilMicros = long.MinValue;

    /// <summary>Whether a leader that does not need this node has just been heard.</summary>
    public bool HasLeader => clock.MonotonicMicros < _heardUntilMicros;

    /// <summary>Takes the header of a message from the peer port.</summary>
    public void Note(ReadOnlySpan<byte> header)
    {
        long now = clock.MonotonicMicros;
        if (now < _settledAtMicros || !PeerCodec.TryDecode(header, [], out PeerMessage message, out _))
            return;
        PeerEnvelope envelope = message.Envelope;
        if (message.Message is HeartbeatRequest && envelope.ClusterId == clusterId && envelope.To == node)
            _heardUntilMicros = now + (tickMicros * options.DiskStallTicks);
    }
}
