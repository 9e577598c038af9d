using Chorus.Common.Replica;

namespace Chorus.Common.Chaos;

/// <summary>Loses and delays what a node says to the others; each does that with its own messages.</summary>
internal sealed class FaultyPeers(IPeerTransport peers, FaultSwitch faults, IClock clock) : IPeerTransport
{
    private readonly DelayLine _late = new(clock);
    private long _lost;

    /// <inheritdoc/>
    public long DroppedTotal => peers.DroppedTotal + _lost;

    /// <inheritdoc/>
    public bool TryReceive(out PeerFrame frame)
    {
        while (_late.TryTake(out Delayed message))
            peers.Send(message.Address, message.First, message.Second);
        for (int i = 0; i < Silence.MessagesPerCallMax && peers.TryReceive(out frame); i++)
        {
            if (!faults.IsSilent)
                return true;
        }
        frame = default;
        return false;
    }

    /// <inheritdoc/>
    public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
    {
        LinkFaults link = faults.LinkTo(address);
        if (faults.IsSilent || link.LosesTo())
            _lost++;
        else if (link.DelayToMs == 0)
            peers.Send(address, header, records);
        else if (!_late.TryAdd(address, link.DelayToMs, header, records))
            _lost++;
    }

    /// <inheritdoc/>
    public void Retain(IReadOnlyCollection<string> addresses) => peers.Retain(addresses);
}

/// <summary>How a silent node treats what comes in.</summary>
internal static class Silence
{
    /// <summary>Messages thrown away before the loop goes on.</summary>
    public const int MessagesPerCallMax = 1_000;
}
