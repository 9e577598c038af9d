using Chorus.Common.Replica;
using Chorus.Common.Transfer;

namespace Chorus.Common.Chaos;

/// <summary>
/// Loses and delays what a node asks others for and what they send. The side that asks does both, because the other one
/// does not know who asks. A loss ends the connection, as a network that loses everything does in the end: nothing is
/// ever missing within one, so a stream with a hole would wait for ever.
/// </summary>
internal sealed class FaultyFetch(ITransferClientTransport fetch, FaultSwitch faults, IClock clock)
    : ITransferClientTransport
{
    private readonly DelayLine _late = new(clock);

    /// <inheritdoc/>
    public bool TrySend(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
    {
        if (!faults.IsSilent && !faults.LinkTo(address).LosesTo())
            return fetch.TrySend(address, header, body);
        // Who sends into a broken network is not told either.
        fetch.Disconnect(address);
        return true;
    }

    /// <inheritdoc/>
    public bool TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
    {
        if (_late.TryTake(out Delayed message))
        {
            address = message.Address;
            header = message.First;
            body = message.Second;
            return true;
        }
        for (int i = 0; i < Silence.MessagesPerCallMax && fetch.TryReceive(out address, out header, out body); i++)
        {
            LinkFaults link = faults.LinkTo(address);
            uint delayMs = link.DelayToMs + link.DelayFromMs;
            bool isLost = faults.IsSilent || link.LosesFrom();
            if (!isLost && delayMs == 0)
                return true;
            if (isLost || !_late.TryAdd(address, delayMs, header, body))
                fetch.Disconnect(address);
        }
        address = "";
        header = body = default;
        return false;
    }

    /// <inheritdoc/>
    public void Disconnect(string address) => fetch.Disconnect(address);

    bool ITransferClientTransport.HasTimedOut(string address, long waitedMicros, long timeoutMicros)
    {
        LinkFaults link = faults.LinkTo(address);
        return fetch.HasTimedOut(address, waitedMicros, timeoutMicros + (1_000L * (link.DelayToMs + link.DelayFromMs)));
    }
}
