using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;

namespace Chorus.Tests.Access;

/// <summary>A keyring closes all ports of a server, and a restart does not open them by accident.</summary>
[Trait("Needs", "direct-driver")]
public sealed class ClosedByDefaultTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly int[] _ports = FreePorts.Take(6);
    private readonly SocketsHttpHandler _handler = new();
    private readonly HttpClient _http;
    private readonly KeyFolder _keys;
    private string _scheme = "http";

    public ClosedByDefaultTests()
    {
        _http = new HttpClient(_handler);
        _keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        _keys.Make("a", KeyRole.Member);
    }

    private string Marker => Path.Combine(_folder.Path, "a", KeyringMarker.Name);

    private string[] Keyring => ["-keyring", _keys.Path];

    public void Dispose()
    {
        _http.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [InlineData("Kvstore")]
    [InlineData("Logger")]
    public void A_keyring_implies_tokens_and_cannot_be_forgotten(string program)
    {
        Assert.Equal(HttpStatusCode.Unauthorized, StatusOfMetrics(program, Keyring));
        Assert.Equal(ExitCodes.Ok, Check(program, Keyring));

        AssertRefused(program, [], $"delete {Marker}");
        AssertRefused(program, ["-insecure"], "was last used with a keyring");
        File.Delete(Marker);
        Assert.Equal(ExitCodes.Ok, Check(program, []));
    }

    [Theory]
    [InlineData("Kvstore", KeyringMarker.Name)]
    [InlineData("Logger", RecordedServerKeys.Name)]
    public void An_upgrade_does_not_lock_out_callers_without_tokens(string program, string fileOfRelease)
    {
        string folder = Path.GetDirectoryName(Marker)!;
        Common.Log.NodeDirectory.Open(folder, "a", isObserver: program == "Logger").Dispose();
        File.WriteAllText(Path.Combine(folder, fileOfRelease), "");

        AssertRefused(program, Keyring, "add -auth=false");
        Assert.NotEqual(HttpStatusCode.Unauthorized, StatusOfMetrics(program, [.. Keyring, "-auth=false"]));
        Assert.Equal(ExitCodes.Usage, Check(program, Keyring));

        Assert.Equal(HttpStatusCode.Unauthorized, StatusOfMetrics(program, [.. Keyring, "-auth"]));
        Assert.Equal(ExitCodes.Ok, Check(program, Keyring));
    }

    [Theory]
    [InlineData("Kvstore")]
    [InlineData("Logger")]
    public void Client_certificates_do_not_replace_tokens_and_an_upgrade_asks_first(string program)
    {
        string[] flags = [.. Keyring, .. UseCertificates()];
        Assert.Equal(HttpStatusCode.Unauthorized, StatusOfMetrics(program, flags));
        MarkAsOfLastRelease(program);

        AssertRefused(program, flags, "only a certificate");

        Assert.Equal(ExitCodes.Ok, Check(program, [.. flags, "-auth"]));
        Assert.Equal(ExitCodes.Ok, Check(program, [.. flags, "-auth=false"]));
    }

    [Theory]
    [InlineData("Kvstore")]
    [InlineData("Logger")]
    public void A_key_without_a_role_fails_the_check_and_stops_only_the_first_start_after_an_upgrade(string program)
    {
        _keys.Make("alice").WritePublic(_keys.TrustedFile("alice"));
        Assert.Equal(HttpStatusCode.Unauthorized, StatusOfMetrics(program, Keyring));
        Assert.Equal(ExitCodes.Failed, Check(program, Keyring));
        MarkAsOfLastRelease(program);

        using ProgramProcess server = Launch(program, Keyring);

        Assert.Equal(ExitCodes.Failed, server.AwaitExit());
        Waiting.Until(() => server.HasWarnedOf("alice.key names no role"), "the error names the file");
    }

    private void MarkAsOfLastRelease(string program)
    {
        Common.Log.NodeDirectory.Open(Path.GetDirectoryName(Marker)!, "a", isObserver: program == "Logger").Dispose();
        File.WriteAllText(Marker, "ports closed\n");
    }

    // One certificate serves the server, its client, and as their authority.
    private string[] UseCertificates()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=localhost", key, HashAlgorithmName.SHA256);
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 certificate = request.CreateSelfSigned(now.AddDays(-1), now.AddDays(1));
        string file = Path.Combine(_folder.Path, "tls.pem");
        KeyFile.Write(file, $"{certificate.ExportCertificatePem()}\n{key.ExportPkcs8PrivateKeyPem()}\n");
        string thumbprint = certificate.Thumbprint;
        _scheme = "https";
        _handler.SslOptions.ClientCertificates = [X509Certificate2.CreateFromPemFile(file)];
        _handler.SslOptions.RemoteCertificateValidationCallback =
            (_, shown, _, _) => shown?.GetCertHashString() == thumbprint;
        return ["-tls-cert", file, "-tls-key", file, "-tls-client-ca", file];
    }

    private ProgramProcess Launch(string program, string[] flags)
    {
        string[] own = program == "Logger"
            ? ["-logfolder", _folder.Path, "-join", $":{_ports[4]}"]
            : ["-data", Path.Combine(_folder.Path, "a"), "-port", $":{_ports[4]}"];
        var process = new ProgramProcess(program);
        process.Launch(
        [
            "-id", "a", "-raft", $":{_ports[0]}", "-hrecov", $":{_ports[1]}", "-feed", $":{_ports[2]}",
            "-http", $":{_ports[3]}", .. own, .. flags,
        ]);
        return process;
    }

    private int Check(string program, string[] flags)
    {
        using ProgramProcess check = Launch(program, [.. flags, "-check-flags"]);
        return check.AwaitExit();
    }

    private void AssertRefused(string program, string[] flags, string text)
    {
        Assert.Equal(ExitCodes.Usage, Check(program, flags));
        using ProgramProcess server = Launch(program, flags);
        Assert.Equal(ExitCodes.Usage, server.AwaitExit());
        Waiting.Until(() => server.HasWarnedOf(text), $"the error says: {text}");
    }

    // The server is killed only when it has noted how it was started.
    private HttpStatusCode StatusOfMetrics(string program, string[] flags)
    {
        string noted = flags.Contains("-auth=false") ? "tokens waived\n" : "tokens required\n";
        using ProgramProcess server = Launch(program, flags);
        Waiting.Until(() => File.Exists(Marker) && File.ReadAllText(Marker) == noted, "the start is noted");
        Waiting.Until(() => StatusOf("livez") == HttpStatusCode.OK, "/livez answers without a token");
        return StatusOf("metrics")!.Value;
    }

    private HttpStatusCode? StatusOf(string route)
    {
        try
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, $"{_scheme}://127.0.0.1:{_ports[3]}/{route}");
            using HttpResponseMessage response = _http.Send(request);
            return response.StatusCode;
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }
}
