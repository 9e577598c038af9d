using Chorus.Common.Feed;
using Chorus.Common.Replica;

namespace Chorus.Common.Chaos;

/// <summary>Loses and delays what an observer hears of the feeds that it follows.</summary>
internal sealed class FaultyFeedInlet(IFeedInlet inlet, FaultSwitch faults, IClock clock) : IFeedInlet
{
    private readonly DelayLine _late = new(clock);

    /// <inheritdoc/>
    public void Follow(string address, FeedInterest interest) => inlet.Follow(address, interest);

    /// <inheritdoc/>
    public bool TryReceive(out FeedMessage message)
    {
        if (_late.TryTake(out Delayed late))
        {
            message = new FeedMessage
            {
                Source = late.Address,
                Topic = late.First,
                Header = late.Second,
                Records = late.Third,
            };
            return true;
        }
        for (int i = 0; i < Silence.MessagesPerCallMax && inlet.TryReceive(out message); i++)
        {
            LinkFaults link = faults.LinkTo(message.Source);
            if (faults.IsSilent || link.LosesFrom())
                continue;
            if (link.DelayFromMs == 0)
                return true;
            _late.TryAdd(message.Source, link.DelayFromMs, message.Topic, message.Header, message.Records);
        }
        message = default;
        return false;
    }

    bool IFeedInlet.HasTimedOut(string address, long waitedMicros, long timeoutMicros) =>
        inlet.HasTimedOut(address, waitedMicros, timeoutMicros + (1_000L * faults.LinkTo(address).DelayFromMs));
}
