using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

public sealed class StalledSubscriberTests
{
    // If this goes wrong, libzmq aborts the whole test process.
    [Fact]
    [Trait("Needs", "libzmq")]
    public void A_subscriber_whose_full_queue_ended_its_connection_receives_again()
    {
        using var context = new ZmqContext(ZmqLibrary.Native);
        using var publisher = new XPublisherSocket(context);
        using var subscriber = new SubscriberSocket(context);
        using var message = new ZmqMessage();
        Endpoint endpoint = publisher.Bind(new Endpoint(Endpoint.Loopback, 0));
        subscriber.Options.ReceiveHighWatermark = 2;
        subscriber.Options.HeartbeatIntervalMs = 100;
        subscriber.Options.HeartbeatTimeoutMs = 500;
        using var monitor = new SocketMonitor(subscriber);
        subscriber.Connect(endpoint);
        subscriber.Subscribe([]);

        // The full queue keeps the pongs out, so the connection times out and is made again.
        int handshakes = 0;
        Waiting.Until(
            () =>
            {
                publisher.TrySendFrame("old"u8);
                if (monitor.TryReceive(out SocketEvent happened) && happened.Kind == SocketEventKind.HandshakeSucceeded)
                    handshakes++;
                return handshakes == 2;
            },
            "a second connection");

        Waiting.Until(
            () => publisher.TrySendFrame("new"u8) && subscriber.TryReceiveFrame(message)
                && Encoding.ASCII.GetString(message.Span) == "new",
            "a new message");
    }
}
