using Chorus.Common.Health;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Remembers the nodes of other clusters that take this one for a member of theirs. For a node that has started without
/// its volume and founded an empty cluster, these calls are the only sign of it. Used by the loop's thread.
/// </summary>
/// <remarks>
/// A caller that has joined this cluster since its last call is forgotten, as is a Logger that has begun a new
/// recording after a restore. One that was a member already when it called is not: the founders of an empty cluster
/// list the nodes that hold the data.
/// </remarks>
internal sealed partial class ForeignCallers(IClock clock, ILogger logger, Func<Configuration> members)
{
    private const long RememberedMicros = 3_600_000_000;

    // Further callers are not named until one of these is forgotten.
    private const int CallersMax = 8;

    private readonly Dictionary<string, Call> _lastCalls = [];

    /// <summary>Those of the last hour, each with its address.</summary>
    public IReadOnlyList<string> Recent
    {
        get
        {
            ForgetOld();
            return [.. _lastCalls.Keys.Order(StringComparer.Ordinal)];
        }
    }

    /// <summary>A node has called. Its name and its address are unchecked.</summary>
    public void Note(string name, string address)
    {
        if (!NodeId.IsValid(name) || !AddressText.IsReachable(address))
            return;
        string caller = $"{name} at {address}";
        if (!_lastCalls.ContainsKey(caller))
        {
            ForgetOld();
            if (_lastCalls.Count == CallersMax)
                return;
            Called(logger, caller, ReplicaFindings.OtherClusterCure);
        }
        _lastCalls[caller] = new Call(name, address, clock.MonotonicMicros, IsMember(name, address));
    }

    private void ForgetOld()
    {
        foreach ((string caller, Call call) in _lastCalls)
        {
            bool hasJoined = !call.WasMember && IsMember(call.Name, call.Address);
            if (hasJoined || clock.MonotonicMicros - call.AtMicros >= RememberedMicros)
                _lastCalls.Remove(caller);
        }
    }

    private bool IsMember(string name, string address) => members().Find(new NodeId(name))?.PeerAddress == address;

    [LoggerMessage(9605, LogLevel.Warning, "{Caller} takes this node for a member of another cluster. {Cure}")]
    private static partial void Called(ILogger logger, string caller, string cure);

    private sealed record Call(string Name, string Address, long AtMicros, bool WasMember);
}
