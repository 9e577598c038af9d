using Chorus.Tests.Web;

namespace Chorus.Tests.Health;

/// <summary><c>doctor</c> tries the ports of a real server as their clients would.</summary>
public sealed class DoctorPortTests : IDisposable
{
    private readonly OperatorShell _shell = new();
    private readonly int[] _ports = FreePorts.Take(3);

    public DoctorPortTests() => TestCertificate.Root("server").WriteTo(_shell.Program.Folder);

    private string[] Tls => ["-tls-cert", _shell.In("tls.crt"), "-tls-key", _shell.In("tls.key")];

    public void Dispose() => _shell.Dispose();

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Ports_that_work_are_no_finding(bool hasTls, bool needsCertificate)
    {
        string[] clientCa = needsCertificate ? ["-tls-client-ca", _shell.In("tls.crt")] : [];
        using RunningServer server = Start(hasTls ? [.. Tls, .. clientCa] : []);

        Assert.Empty(_shell.Find("port_unusable")!);
        Assert.Empty(_shell.Find("port_unreachable")!);
    }

    [Fact]
    public void A_Kafka_address_at_which_nothing_listens_is_named()
    {
        using RunningServer server = Start("-kafka-advertise", $"127.0.0.1:{_ports[2]}");

        Assert.Contains($":{_ports[2]}, its -kafka,", _shell.Await("port_unreachable"));
    }

    [Fact]
    public void A_Kafka_address_that_leads_to_another_protocol_is_named()
    {
        using var other = new RunningServer();
        using RunningServer server = Start("-kafka-advertise", other.ClientAddress);

        Assert.Contains("does not respond to a client of Kafka", _shell.Await("port_unusable"));
    }

    [Fact]
    public void A_certificate_that_lacks_the_advertised_host_is_named()
    {
        _shell.Program.Reach = _shell.Program.Reach with
        {
            LookUp = (_, _) => Task.FromResult(new[] { System.Net.IPAddress.Loopback }),
        };
        using RunningServer server = Start([.. Tls, "-kafka-advertise", $"kafka.invalid:{_ports[0]}"]);

        Assert.Contains("does not name kafka.invalid", _shell.Await("port_unusable"));
    }

    [Fact]
    public void A_failed_reload_is_a_finding_until_the_files_are_corrected()
    {
        using RunningServer server = Start(Tls);

        File.WriteAllText(_shell.In("tls.key"), "");
        Assert.Contains("tls.key", _shell.Await("certificate_not_reloaded"));

        TestCertificate.Root("renewed").WriteTo(_shell.Program.Folder);
        _shell.AwaitGone("certificate_not_reloaded");
    }

    private RunningServer Start(params string[] flags)
    {
        var server = new RunningServer(["-kafka", $":{_ports[0]}", "-memcached", $":{_ports[1]}", .. flags]);
        _shell.Use(server.ClientAddress);
        return server;
    }
}
