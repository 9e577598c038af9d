using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;

namespace Chorus.Common.Chaos;

/// <summary>
/// Keeps an observer's faults as those of its cluster: it asks all members a few times a second, on connections that
/// are spared, because it must also hear of the end. Owned by one thread.
/// </summary>
internal sealed class FaultFollower(ITransferClientTransport asking, FaultSwitch faults, IClock clock, Guid clusterId)
{
    private const long IntervalMicros = 250_000;

    private long _nextMicros;

    /// <summary>When it wants to work again.</summary>
    public long NextWorkMicros => _nextMicros;

    /// <summary>Asks and listens.</summary>
    /// <param name="members">Transfer addresses of the members.</param>
    public void DoWork(IEnumerable<string> members)
    {
        while (asking.TryReceive(out _, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body))
        {
            if (TransferRequests.TryReadDescription(header, body, out LogDescription description)
                && description.Faults is { } told && told.Version > faults.Faults.Version
                && FaultSwitch.Objection(told) is null)
                faults.Use(told);
        }
        if (clock.MonotonicMicros < _nextMicros)
            return;
        _nextMicros = clock.MonotonicMicros + IntervalMicros;
        foreach (string address in members)
            TransferRequests.TrySendDescribe(asking, address, clusterId);
    }
}
