using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>The port on loopback through which NetMQ reaches a server with keys.</summary>
public sealed class CurveRelayTests
{
    [Theory]
    [InlineData(1, new byte[0])]
    [InlineData(40, new byte[0])]
    [InlineData(1, new byte[] { (byte)'G', (byte)'E', (byte)'T' })]
    [InlineData(40, new byte[] { 0xFF, 0 })]
    public async Task Other_connections_to_its_port_do_not_hold_up_that_of_NetMQ(int count, byte[] said)
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        using var relay = new CurveRelay((IPEndPoint)server.LocalEndpoint, new RelaySettings(), _ => { });
        using var patience = new CancellationTokenSource(Waiting.Patience);
        List<IDisposable> open = [];
        void Send(byte[] bytes)
        {
            var client = new TcpClient();
            open.Add(client);
            client.Connect(IPEndPoint.Parse(relay.Address["tcp://".Length..]));
            client.GetStream().Write(bytes);
        }
        for (int number = 0; number < count; number++)
            Send(said);

        Send([0xFF, 7]);

        byte[] heard = new byte[2];
        while (heard[1] != 7)
        {
            TcpClient accepted = await server.AcceptTcpClientAsync(patience.Token);
            open.Add(accepted);
            int length = await accepted.GetStream().ReadAtLeastAsync(heard, 2, false, patience.Token);
            Assert.True(length == 0 || heard[0] == 0xFF);
        }
        open.ForEach(one => one.Dispose());
    }
}
