using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text;
using Chorus.Tests.Doors;
using Chorus.Tests.Log;

namespace Chorus.Tests.Web;

/// <summary>HTTP and memcached over TLS.</summary>
public sealed class TlsPortTests : IDisposable
{
    private const string ServerUsage = "1.3.6.1.5.5.7.3.1";

    private static readonly TestCertificate Root = TestCertificate.Root("root");
    private static readonly TestCertificate Issuer = Root.Issue("issuer", isCa: true);

    private readonly TemporaryDirectory _folder = new();
    private readonly int _memcached = FreePorts.Take(1)[0];

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_certificate_is_replaced_under_load_without_a_failed_request()
    {
        using RunningServer server = await StartAsync();
        using SslStream old = await ConnectAsync(_memcached, null);
        ConcurrentDictionary<(int Port, string Subject), int> served = [];
        using var done = new CancellationTokenSource();
        async Task LoadAsync(int port, string request, string response)
        {
            while (!done.IsCancellationRequested)
            {
                using SslStream stream = await ConnectAsync(port, null);
                Assert.StartsWith(response, await AskAsync(stream, request), StringComparison.Ordinal);
                served.AddOrUpdate((port, stream.RemoteCertificate!.Subject), 1, (_, count) => count + 1);
            }
        }
        int http = server.Http.BaseAddress!.Port;
        Task[] load =
        [
            LoadAsync(_memcached, "set a 0 0 1\r\nv\r\n", "STORED"),
            LoadAsync(http, "PUT /key/b HTTP/1.1\r\nHost: a.example\r\nContent-Length: 1\r\n\r\nv", "HTTP/1.1 20"),
        ];
        void AwaitServed(string subject, int count) => Waiting.Until(
            () => load.Any(task => task.IsCompleted)
                || new[] { http, _memcached }.All(port => served.GetValueOrDefault((port, subject)) >= count),
            $"both ports serve {subject}");
        TestCertificate second = Issuer.Issue("second");
        AwaitServed("CN=first", 3);
        await File.WriteAllTextAsync(In("tls.key"), second.KeyPem);
        AwaitServed("CN=first", served.Values.Max() + 3);
        await File.WriteAllTextAsync(In("tls.crt"), second.ChainPem);
        AwaitServed("CN=second", 3);
        await done.CancelAsync();
        await Task.WhenAll(load);
        Assert.Equal("VALUE b 0 1", await AskAsync(old, "get b\r\n"));

        using var https = new HttpClient(new SocketsHttpHandler { SslOptions = Root.Trusting() });
        long expiry = new DateTimeOffset(second.Certificate.NotAfter).ToUnixTimeSeconds();
        Assert.Contains(
            $"chorus_tls_certificate_expiry_time_seconds {expiry}\n",
            await https.GetStringAsync($"https://127.0.0.1:{http}/metrics"), StringComparison.Ordinal);

        // Clients without TLS are told so.
        Assert.Equal(
            (HttpStatusCode.BadRequest, "This port uses TLS. Use https:// instead of http://.\n"),
            await server.AskAsync("key/b"));
        using var plain = new TextLine(_memcached);
        plain.Ask("get b\r\n", "SERVER_ERROR this port uses TLS\r\n");
        plain.ExpectEnd();
    }

    [Fact]
    public async Task With_a_client_CA_only_its_certificates_get_data_and_health_checks_need_none()
    {
        await File.WriteAllTextAsync(In("ca.crt"), Root.ChainPem);
        using RunningServer server = await StartAsync("-tls-client-ca", In("ca.crt"));
        int http = server.Http.BaseAddress!.Port;
        TestCertificate client = Issuer.Issue("client");
        Assert.Equal("STORED", await TryAskAsync(_memcached, client, "set a 0 0 1\r\nv\r\n"));
        Assert.Equal("HTTP/1.1 200 OK", await TryAskAsync(http, client, Get("/key/a")));
        Assert.Equal("HTTP/1.1 200 OK", await TryAskAsync(http, null, Get("/livez")));
        foreach (string path in (string[])["/key/a", "/metrics", "/", "/livez/../key/a"])
            Assert.Equal("HTTP/1.1 403 Forbidden", await TryAskAsync(http, null, Get(path)));
        Assert.Equal(
            "SERVER_ERROR this port requires a client certificate", await TryAskAsync(_memcached, null, "get a\r\n"));
        TestCertificate[] invalid =
        [
            TestCertificate.Root("root").Issue("stranger"), Issuer.Issue("expired", days: -1),
            Issuer.Issue("server", usage: ServerUsage),
        ];
        foreach (TestCertificate certificate in invalid)
        {
            Assert.Null(await TryAskAsync(http, certificate, Get("/key/a")));
            Assert.Null(await TryAskAsync(_memcached, certificate, "get a\r\n"));
        }
    }

    [Fact]
    public async Task Responses_of_many_records_arrive_whole()
    {
        using RunningServer server = await StartAsync();
        using SslStream stream = await ConnectAsync(_memcached, null);
        foreach (int length in new[] { 32 << 10, 48 << 10, 192 << 10, 900_001, 1 })
        {
            string value = new Random(length).GetHexString(length);
            Assert.Equal("STORED", await AskAsync(stream, $"set a 0 0 {length}\r\n{value}\r\n"));
            string expected = $"VALUE a 0 {length}\r\n{value}\r\nEND\r\n";
            byte[] response = new byte[expected.Length];

            await stream.WriteAsync("get a\r\n"u8.ToArray());
            await stream.ReadExactlyAsync(response).AsTask().WaitAsync(Waiting.Patience);

            Assert.Equal(expected, Encoding.ASCII.GetString(response));
        }
    }

    [UnknownUserFact]
    public async Task A_user_without_a_home_directory_serves_its_chain_and_checks_that_of_a_client()
    {
        Issuer.Issue("first").WriteTo(_folder.Path);
        await File.WriteAllTextAsync(In("ca.crt"), Root.ChainPem);
        using var server = new ReplicaProcess("a", In("a")) { Wrapper = UnknownUserFactAttribute.Wrapper };
        server.Start(
            "-memcached", $":{_memcached}", "-tls-cert", In("tls.crt"), "-tls-key", In("tls.key"),
            "-tls-client-ca", In("ca.crt"));
        TestCertificate client = Issuer.Issue("client");
        await Waiting.UntilAsync(
            async () => await TryAskAsync(_memcached, client, "set a 0 0 1\r\nv\r\n") == "STORED", "a write by TLS");
    }

    private static string Get(string path) => $"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n";

    private static async Task<SslStream> ConnectAsync(int port, TestCertificate? own)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(IPAddress.Loopback, port);
        var stream = new SslStream(new NetworkStream(socket, ownsSocket: true));
        await stream.AuthenticateAsClientAsync(Root.Trusting(own));
        return stream;
    }

    /// <summary>The first line of the response.</summary>
    private static async Task<string?> AskAsync(SslStream stream, string request)
    {
        await stream.WriteAsync(Encoding.ASCII.GetBytes(request));
        using var reader = new StreamReader(stream, leaveOpen: true);
        return await reader.ReadLineAsync();
    }

    /// <summary>The same on a new connection; null if that is refused.</summary>
    private static async Task<string?> TryAskAsync(int port, TestCertificate? own, string request)
    {
        try
        {
            using SslStream stream = await ConnectAsync(port, own);
            return await AskAsync(stream, request);
        }
        catch (Exception error) when (error is IOException or SocketException or AuthenticationException)
        {
            return null;
        }
    }

    private async Task<RunningServer> StartAsync(params string[] more)
    {
        Issuer.Issue("first").WriteTo(_folder.Path);
        var server = new RunningServer(
            ["-memcached", $":{_memcached}", "-tls-cert", In("tls.crt"), "-tls-key", In("tls.key"), .. more]);
        await Waiting.UntilAsync(
            async () => await TryAskAsync(server.Http.BaseAddress!.Port, null, Get("/readyz")) == "HTTP/1.1 200 OK",
            "the server is ready");
        return server;
    }

    private string In(string name) => Path.Combine(_folder.Path, name);
}
