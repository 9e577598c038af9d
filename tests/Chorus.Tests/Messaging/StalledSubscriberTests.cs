using Chorus.Common.Feed;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

public sealed class StalledSubscriberTests
{
    // If this goes wrong, libzmq aborts the whole test process.
    [Fact]
    [Trait("Needs", "libzmq")]
    public void A_feed_that_is_not_read_for_longer_than_its_heartbeat_timeout_delivers_again()
    {
        using var context = new ZmqContext(ZmqLibrary.Native);
        using var publisher = new PublisherSocket(context);
        publisher.Options.SendHighWatermark = 0;
        using var inlet = new ZmqFeedInlet(context);
        inlet.Follow(publisher.Bind(new Endpoint(Endpoint.Loopback, 0)).ToString(), FeedInterest.Heartbeats);
        Waiting.Until(() => Delivers(1), "a first message");

        using var monitor = new SocketMonitor(publisher);
        for (int i = 0; i < 2_000; i++)
            Publish(2);
        // A full queue keeps the pongs out, so the subscriber would time out and reconnect in this time.
        SpinWait.SpinUntil(
            () => monitor.TryReceive(out SocketEvent happened) && happened.Kind == SocketEventKind.HandshakeSucceeded,
            TimeSpan.FromSeconds(5));
        Waiting.Until(() => Delivers(3), "a new message");

        void Publish(byte header)
        {
            publisher.TrySendFrame(FeedTopics.Heartbeat, more: true);
            publisher.TrySendFrame([header]);
        }

        bool Delivers(byte header)
        {
            Publish(header);
            while (inlet.TryReceive(out FeedMessage message))
            {
                if (message.Header[0] == header)
                    return true;
            }
            return false;
        }
    }
}
