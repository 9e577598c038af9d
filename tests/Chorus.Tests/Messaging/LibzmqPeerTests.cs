using Chorus.Common.Messaging;
using Option = Chorus.Tests.Messaging.LibzmqSocket.Option;

namespace Chorus.Tests.Messaging;

/// <summary>
/// Each type of socket against libzmq, as client and as server, with and without keys. Two copies of our own code would
/// agree on the same mistake.
/// </summary>
[Trait("Needs", "libzmq")]
public sealed class LibzmqPeerTests : IDisposable
{
    private static readonly byte[] Large = [.. Enumerable.Range(0, 3_000_000).Select(i => (byte)(i % 251))];

    private readonly Stack<IDisposable> _made = [];

    public static TheoryData<bool, bool> Ways =>
        new() { { true, true }, { true, false }, { false, true }, { false, false } };

    public void Dispose()
    {
        foreach (IDisposable made in _made)
            made.Dispose();
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public void A_router_serves_a_dealer_that_pings(bool hasKeys, bool weListen)
    {
        byte[] name = [.. Enumerable.Repeat((byte)'n', 255)];
        (ZmqSocket router, LibzmqSocket dealer) = Join(
            context => new RouterSocket(context), SocketType.Dealer, hasKeys, weListen, theirs =>
            {
                theirs.Set(Option.Identity, name);
                theirs.Set(Option.HeartbeatInterval, 1);
                theirs.Set(Option.HeartbeatTimeout, Waiting.PatienceMs);
            });
        // The counters pass 127 and 255.
        for (int i = 0; i < 300; i++)
        {
            byte[] frame = i % 100 == 0 ? Large : Large[..i];
            dealer.Send([], frame);
            Same([name, [], frame], router.ReceiveMessage());
            router.SendMessage(name, frame, []);
            Same([frame, []], dealer.Receive());
        }
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public void A_dealer_that_pings_asks_a_router(bool hasKeys, bool weListen)
    {
        (ZmqSocket dealer, LibzmqSocket router) = Join(
            context => new DealerSocket(context)
            {
                Options = { Identity = "someone"u8, HeartbeatIntervalMs = 1, HeartbeatTimeoutMs = Waiting.PatienceMs },
            },
            SocketType.Router, hasKeys, weListen);
        for (int i = 0; i < 10; i++)
        {
            dealer.SendMessage(Large, [1]);
            Same([[.. "someone"u8], Large, [1]], router.Receive());
            router.Send([.. "someone"u8], Large);
            Same([Large], dealer.ReceiveMessage());
        }
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public void Requests_get_replies(bool hasKeys, bool weListen)
    {
        (ZmqSocket reply, LibzmqSocket asker) = Join(
            context => new ReplySocket(context), SocketType.Request, hasKeys, weListen);
        asker.Send([1], []);
        Same([[1], []], reply.ReceiveMessage());
        reply.SendMessage([2]);
        Same([[2]], asker.Receive());

        (ZmqSocket request, LibzmqSocket server) = Join(
            context => new RequestSocket(context), SocketType.Reply, hasKeys, weListen);
        request.SendMessage([3], []);
        Same([[3], []], server.Receive());
        server.Send([4]);
        Same([[4]], request.ReceiveMessage());
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task A_publisher_obeys_subscriptions(bool hasKeys, bool weListen)
    {
        (ZmqSocket publisher, LibzmqSocket subscriber) = Join(
            context => new XPublisherSocket(context), SocketType.Subscriber, hasKeys, weListen,
            theirs => theirs.Set(Option.Subscribe, [7]));
        // A listening socket of libzmq takes a connection on only within a call.
        Task<byte[][]> received = Task.Run(subscriber.Receive);
        Same([[1, 7]], publisher.ReceiveMessage());
        publisher.SendMessage([8, 8]);
        publisher.SendMessage([7, 7], Large);
        Same([[7, 7], Large], await received);
        subscriber.Set(Option.Unsubscribe, [7]);
        Same([[0, 7]], publisher.ReceiveMessage());
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public void A_subscriber_subscribes(bool hasKeys, bool weListen)
    {
        (ZmqSocket ours, LibzmqSocket publisher) = Join(
            context => new SubscriberSocket(context), SocketType.XPublisher, hasKeys, weListen);
        var subscriber = (SubscriberSocket)ours;
        subscriber.Subscribe([7]);
        Same([[1, 7]], publisher.Receive());
        publisher.Send([7, 7], Large);
        Same([[7, 7], Large], subscriber.ReceiveMessage());
        subscriber.Unsubscribe([7]);
        Same([[0, 7]], publisher.Receive());
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public void A_pair_speaks_in_both_directions(bool hasKeys, bool weListen)
    {
        (ZmqSocket ours, LibzmqSocket theirs) = Join(
            context => new PairSocket(context), SocketType.Pair, hasKeys, weListen);
        theirs.Send([1]);
        Same([[1]], ours.ReceiveMessage());
        ours.SendMessage([2]);
        Same([[2]], theirs.Receive());
    }

    private static void Same(byte[][] expected, byte[][] actual)
    {
        Assert.Equal(expected.Length, actual.Length);
        Assert.All(expected.Zip(actual), pair => Assert.True(pair.First.AsSpan().SequenceEqual(pair.Second)));
    }

    private (ZmqSocket Ours, LibzmqSocket Theirs) Join(
        Func<ZmqContext, ZmqSocket> open, SocketType theirType, bool hasKeys, bool weListen,
        Action<LibzmqSocket>? configure = null)
    {
        SocketKeys? keys = hasKeys ? Own(new SocketKeys()) : null;
        ZmqSocket ours = Own(open(Own(new ZmqContext(ZmqLibrary.Direct, keys?.Keyring))));
        LibzmqSocket theirs = Own(new LibzmqSocket(theirType, keys));
        configure?.Invoke(theirs);
        if (weListen)
            theirs.Connect(ours.Bind(new Endpoint(Endpoint.Loopback, 0)));
        else
            ours.Connect(theirs.Bind());
        return (ours, theirs);
    }

    private T Own<T>(T made)
        where T : IDisposable
    {
        _made.Push(made);
        return made;
    }
}
