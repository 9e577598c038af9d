using System.Net;
using Chorus.Common.Messaging;
using Chorus.Tests.Log;

namespace Chorus.Tests.Keys;

[Trait("Needs", "direct-driver")]
public sealed class KeyedNameTests
{
    [Fact]
    public void A_connection_with_keys_leaves_the_machine_that_a_name_no_longer_leads_to()
    {
        using TemporaryDirectory folder = new();
        KeyFolder keys = new(Path.Combine(folder.Path, "keys"));
        keys.Make("client", KeyRole.Client);
        IPAddress[] addresses = [IPAddress.Loopback];
        using ZmqContext context = new(keys.Open("client"))
        {
            Names = new NameResolver(_ => Volatile.Read(ref addresses), 20, 5),
        };
        using ZmqMessage message = new();
        using RouterSocket old = new(context);
        using RouterSocket other = new(context);
        Endpoint at = old.Bind(new Endpoint(Endpoint.Loopback, 0));
        other.Bind(at with { Host = "127.0.0.2" });
        using SocketMonitor left = new(old);
        using DealerSocket dealer = new(context);
        using SocketMonitor monitor = new(dealer, watchesRefusals: true);
        Poller poller = new();
        poller.Add(dealer);
        dealer.Options.Immediate = true;
        dealer.Connect(at with { Host = "moves" });
        Waiting.Until(() => ArrivesAt(old), "a message at the first machine");
        Volatile.Write(ref addresses, [IPAddress.Parse("127.0.0.2")]);
        Waiting.Until(() => ArrivesAt(other), "a message at the second machine");
        SocketEvent happened = default;
        Waiting.Until(
            () => left.TryReceive(out happened) && happened.Kind == SocketEventKind.Disconnected,
            "the end of the first connection");

        bool ArrivesAt(RouterSocket router)
        {
            poller.Wait(1);
            dealer.TrySendFrame("m"u8);
            return router.TryReceiveFrame(message);
        }
    }
}
