using System.Net;
using System.Net.Sockets;
using Chorus.Kafka.Port;

namespace Chorus.Tests.Kafka;

/// <summary>When a port gives up the publishes of a client that has gone.</summary>
public sealed class AbandonmentTests
{
    [Fact]
    public void After_a_pause_a_request_is_abandoned_at_once_if_its_client_has_closed_the_connection()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var client = new TcpClient();
        client.Connect((IPEndPoint)listener.LocalEndpoint);
        using Socket accepted = listener.AcceptSocket();
        var pauses = new PauseWatch();
        using var abandonment = new Abandonment(accepted, pauses);
        // Without its timer, it finds that the process stands still.
        pauses.Dispose();
        Assert.True(SpinWait.SpinUntil(() => pauses.HasPaused, Waiting.Patience));
        Assert.False(abandonment.Watch().IsCancellationRequested);

        client.Close();

        Assert.True(accepted.Poll(Waiting.Patience, SelectMode.SelectRead));
        Assert.True(abandonment.Watch().IsCancellationRequested);
    }

    [Fact]
    public void A_close_shows_behind_unread_requests()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var client = new TcpClient();
        client.Connect((IPEndPoint)listener.LocalEndpoint);
        using Socket accepted = listener.AcceptSocket();
        using var pauses = new PauseWatch();
        using var abandonment = new Abandonment(accepted, pauses);
        client.Client.Send("a request"u8);
        Assert.False(abandonment.HasClientClosed());

        client.Close();

        if (OperatingSystem.IsLinux())
            Assert.True(SpinWait.SpinUntil(abandonment.HasClientClosed, Waiting.Patience));
        accepted.Close();
        Assert.True(abandonment.HasClientClosed());
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(PauseWatch.PauseMs, true)]
    public void The_end_of_a_connection_abandons_an_old_request_at_once_and_a_new_one_later(int waitedMs, bool isAtOnce)
    {
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        using var pauses = new PauseWatch();
        using var abandonment = new Abandonment(socket, pauses);
        CancellationToken abandoned = abandonment.Watch();

        abandonment.NoteEnd(waitedMs);

        Assert.Equal(isAtOnce, abandoned.IsCancellationRequested);
        Assert.True(abandoned.WaitHandle.WaitOne(Waiting.Patience));
    }
}
