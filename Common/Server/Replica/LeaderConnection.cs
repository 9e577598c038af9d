using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Tells the core when part of a message arrives from the leader. On a slow link, a large entry holds up the
/// heartbeats behind it for longer than an election timeout.
/// </summary>
internal sealed class LeaderConnection(RaftNode node)
{
    private ConnectionTraffic? _traffic;
    private Term _term;
    private long _parts;

    /// <summary>The core has received a message.</summary>
    /// <param name="message">The message.</param>
    /// <param name="traffic">Its connection; null if the transport does not tell.</param>
    public void Note(Message message, ConnectionTraffic? traffic)
    {
        if (message is AppendRequest or HeartbeatRequest && message.From == node.Leader && message.Term == node.Term)
        {
            _traffic = traffic;
            _term = message.Term;
            _parts = traffic?.PartsReceived ?? 0;
        }
        else if (message is PreVoteRequest && traffic == _traffic)
        {
            // The leader has stepped down.
            _traffic = null;
        }
    }

    /// <summary>Called once a round, before its ticks.</summary>
    public void Work()
    {
        if (_traffic is null || _traffic.PartsReceived == _parts)
            return;
        _parts = _traffic.PartsReceived;
        node.ReceivePartial(_term);
    }
}
