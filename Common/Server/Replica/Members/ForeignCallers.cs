using Chorus.Common.Health;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Remembers the nodes of other clusters that take this one for a member of theirs. For a node that has started without
/// its volume and founded an empty cluster, these calls are the only sign of it. Used by the loop's thread.
/// </summary>
internal sealed partial class ForeignCallers(IClock clock, ILogger logger)
{
    private const long RememberedMicros = 3_600_000_000;

    // Further callers are not named until one of these is forgotten.
    private const int CallersMax = 8;

    private readonly Dictionary<string, long> _calledAtMicros = [];

    /// <summary>Those of the last hour, each with its address.</summary>
    public IReadOnlyList<string> Recent
    {
        get
        {
            ForgetOld();
            return [.. _calledAtMicros.Keys.Order(StringComparer.Ordinal)];
        }
    }

    /// <summary>A node has called. Its name and its address are unchecked.</summary>
    public void Note(string name, string address)
    {
        if (!NodeId.IsValid(name) || !AddressText.IsReachable(address))
            return;
        string caller = $"{name} at {address}";
        if (!_calledAtMicros.ContainsKey(caller))
        {
            ForgetOld();
            if (_calledAtMicros.Count == CallersMax)
                return;
            Called(logger, caller, ReplicaFindings.OtherClusterCure);
        }
        _calledAtMicros[caller] = clock.MonotonicMicros;
    }

    private void ForgetOld()
    {
        foreach ((string caller, long atMicros) in _calledAtMicros)
        {
            if (clock.MonotonicMicros - atMicros >= RememberedMicros)
                _calledAtMicros.Remove(caller);
        }
    }

    [LoggerMessage(9605, LogLevel.Warning, "{Caller} takes this node for a member of another cluster. {Cure}")]
    private static partial void Called(ILogger logger, string caller, string cure);
}
