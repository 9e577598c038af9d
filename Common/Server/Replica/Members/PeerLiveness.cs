using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// When a node heard which member last. Each voter says something to every other one at least once a second, so that a
/// link that carries nothing in one direction shows.
/// </summary>
/// <param name="clock">Time.</param>
internal sealed class PeerLiveness(IClock clock)
{
    private const long PatienceMicros = 2_500_000;
    private const int SendersMax = 1024;

    private readonly long _startMicros = clock.MonotonicMicros;
    private readonly Dictionary<NodeId, long> _heardAt = [];

    /// <summary>A message of a member has come.</summary>
    public void Note(PeerEnvelope envelope)
    {
        // Names that come and go must not fill the memory.
        if (_heardAt.Count < SendersMax || _heardAt.ContainsKey(envelope.From))
            _heardAt[envelope.From] = clock.MonotonicMicros;
    }

    /// <summary>For how long a member was not heard; 0 while that means nothing.</summary>
    public ulong SilentMs(NodeId member)
    {
        long silent = clock.MonotonicMicros - _heardAt.GetValueOrDefault(member, _startMicros);
        return silent < PatienceMicros ? 0 : (ulong)(silent / 1_000);
    }
}
