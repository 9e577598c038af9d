using Chorus.Common.Feed;

namespace Chorus.Common.Chaos;

/// <summary>Publishes nothing while the node is silent.</summary>
internal sealed class SilentFeedOutlet(IFeedOutlet outlet, FaultSwitch faults) : IFeedOutlet
{
    /// <inheritdoc/>
    public bool TryReceiveSubscription(out bool isAdded, out ReadOnlySpan<byte> topic) =>
        outlet.TryReceiveSubscription(out isAdded, out topic);

    /// <inheritdoc/>
    public void Send(ReadOnlySpan<byte> topic, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
    {
        if (!faults.IsSilent)
            outlet.Send(topic, header, records);
    }
}
