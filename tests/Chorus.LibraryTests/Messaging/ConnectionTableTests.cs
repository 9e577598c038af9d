using Chorus.Common.Messaging;
using Chorus.Common.Replica;

namespace Chorus.Tests.Messaging;

public sealed class ConnectionTableTests
{
    private readonly ConnectionTable _table = new(connectionsMax: 16_384);

    [Fact]
    public void Clients_that_have_left_are_forgotten_long_before_the_table_is_full()
    {
        ClientConnection connected = Admit(0);
        ClientConnection waiting = Admit(1);
        waiting.Outstanding = 1;
        waiting.Traffic!.IsEnded = true;

        for (int number = 2; number < 5_000; number++)
            Admit(number).Traffic!.IsEnded = true;

        Assert.InRange(_table.Count, 2, 100);
        Assert.Same(connected, Admit(0));
        Assert.Same(waiting, Admit(1));
    }

    [Fact]
    public void A_client_that_takes_the_routing_id_of_one_that_has_left_does_not_get_its_responses()
    {
        var ended = new ConnectionTraffic { IsKnown = true, IsEnded = true };
        _table.TryGet("chosen"u8, ended, out _, out _);
        for (int number = 0; number < 1_000; number++)
            Admit(number);

        _table.TryGet("chosen"u8, new ConnectionTraffic { IsKnown = true }, out _, out bool isReplaced);

        Assert.True(isReplaced);
        Assert.True(ended.IsReplaced);
    }

    private ClientConnection Admit(int number)
    {
        // The routing ids that a socket makes begin with a zero.
        byte[] identity = [0, .. BitConverter.GetBytes(number)];
        var traffic = new ConnectionTraffic { IsKnown = true };
        Assert.True(_table.TryGet(identity, traffic, out ClientConnection? connection, out _));
        return connection;
    }
}
