using System.Net.Sockets;
using System.Text;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Deployment;

public sealed class ServiceManagerTests
{
    [Theory]
    [InlineData("@")]
    [InlineData("")]
    public void Systemd_hears_when_a_server_waits_when_it_takes_requests_and_when_it_ends(string prefix)
    {
        string path = Path.Combine(Path.GetTempPath(), Path.GetRandomFileName());
        using var systemd = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        systemd.ReceiveTimeout = 5_000;
        systemd.Bind(new UnixDomainSocketEndPoint(prefix.Length > 0 ? '\0' + path : path));
        using var stop = new CancellationTokenSource();
        using var manager = new ServiceManager(stop.Token, prefix + path);

        manager.WaitsFor("a repair");
        manager.WaitsFor("a repair");
        Assert.Equal("READY=1\nSTATUS=waiting for a repair", Next(systemd));
        manager.Ready();
        Assert.Equal(("READY=1", "STATUS="), (Next(systemd), Next(systemd)));
        stop.Cancel();
        Assert.Equal("STOPPING=1", Next(systemd));
        File.Delete(path);
    }

    private static string Next(Socket systemd)
    {
        byte[] message = new byte[100];
        return Encoding.UTF8.GetString(message, 0, systemd.Receive(message));
    }
}
