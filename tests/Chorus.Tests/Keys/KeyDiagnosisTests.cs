using System.Net;
using System.Net.Sockets;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Raft;
using Chorus.Tests.Hosting;
using Chorus.Tests.Log;

namespace Chorus.Tests.Keys;

/// <summary>Each mistake with a keyring is named, on each driver that can make it.</summary>
[Trait("Needs", "direct-driver")]
public sealed class KeyDiagnosisTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly KeyFolder _keys;
    private readonly KeyFolder _others;
    private readonly ZmqContext _encrypted;
    private readonly ZmqContext _plain = new(keys: null);
    private readonly ZmqClientTransport _encryptedPort;
    private readonly ZmqClientTransport _plainPort;

    public KeyDiagnosisTests()
    {
        _keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        _keys.Make("a", KeyRole.Member);
        _keys.Make("stranger");
        _others = new KeyFolder(Path.Combine(_folder.Path, "others"));
        _others.Make("a", KeyRole.Member);
        _encrypted = new ZmqContext(ZmqLibrary.Direct, _keys.Open("a"));
        _encryptedPort = new ZmqClientTransport(_encrypted, new Endpoint(Endpoint.Loopback, 0));
        _plainPort = new ZmqClientTransport(_plain, new Endpoint(Endpoint.Loopback, 0));
    }

    public void Dispose()
    {
        foreach (IDisposable part in new IDisposable[] { _encryptedPort, _plainPort, _encrypted, _plain, _folder })
            part.Dispose();
    }

    [Theory]
    [InlineData(ZmqLibrary.Direct, "forgotten", "requires a CURVE key")]
    [InlineData(ZmqLibrary.Managed, "forgotten", "requires a CURVE key")]
    [InlineData(ZmqLibrary.Direct, "needless", "uses no CURVE keys")]
    [InlineData(ZmqLibrary.Managed, "needless", "uses no CURVE keys")]
    [InlineData(ZmqLibrary.Direct, "foreign", "its CURVE key differs")]
    [InlineData(ZmqLibrary.Managed, "foreign", "its CURVE key differs")]
    [InlineData(ZmqLibrary.Direct, "untrusted", "does not trust the CURVE key of stranger")]
    [InlineData(ZmqLibrary.Managed, "untrusted", "does not trust the CURVE key of stranger")]
    internal void A_fetch_names_the_keyring(ZmqLibrary library, string mistake, string expected)
    {
        Keyring? keys = mistake switch
        {
            "forgotten" => null,
            "needless" => _keys.Open("a"),
            "foreign" => _others.Open("a"),
            _ => _keys.Open("stranger"),
        };
        using var context = new ZmqContext(library, keys);
        using var pump = new Pump(context, new SystemClock(), CancellationToken.None);
        string address = (mistake == "needless" ? _plainPort : _encryptedPort).LocalEndpoint.ToString();
        ChorusException error = Assert.Throws<ChorusException>(
            () => SourceChoice.Of(pump.Survey([address], patienceMicros: 30_000_000)));
        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
        Assert.Equal((ExitCodes.Unreachable, "key_refused"), (error.ExitCode, error.Code));
    }

    [Fact]
    public async Task A_server_that_dies_during_the_handshake_is_unreachable_and_has_no_wrong_key()
    {
        using var dying = new TcpListener(IPAddress.Loopback, 0);
        dying.Start();
        string address = dying.LocalEndpoint.ToString()!;
        await using var client = new ChorusClient(new ChorusClientOptions
        {
            Servers = [address],
            Keys = _keys.Open("a"),
            Timeout = TimeSpan.FromMilliseconds(500),
        });
        using (await dying.AcceptSocketAsync().WaitAsync(Waiting.Patience))
            dying.Stop();

        ClientResult[] results = await Task.WhenAll(
            client.WriteAsync("x"u8.ToArray()).AsTask(), client.AskStatusAsync(address).AsTask());

        Assert.All(results, result => Assert.Equal(Code.NotLeader, result.Code));
        Assert.All(results, result => Assert.Contains("be reached", result.Message, StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_client_names_a_server_key_that_differs()
    {
        string address = _encryptedPort.LocalEndpoint.ToString();
        await using var client = new ChorusClient(new ChorusClientOptions
        {
            Servers = [address],
            Keys = _others.Open("a"),
            Timeout = TimeSpan.FromMilliseconds(200),
        });

        await Waiting.UntilAsync(
            async () => NamesKey((await client.AskStatusAsync(address)).Message), "the key is named");
    }

    [Fact]
    public void A_subscription_logs_a_server_key_that_differs()
    {
        Heard heard = new();
        string address = _encryptedPort.LocalEndpoint.ToString();
        var options = new LogSubscriptionOptions
        {
            Sources = [new FollowSource("a", address, address, false)],
            Cursor = new FeedCursor(Guid.NewGuid(), LogIndex.Zero, 0),
            Keys = _others.Open("a"),
            Loggers = new OneLogger(heard),
        };
        using var subscription = new LogSubscription(options, _ => { });

        Waiting.Poll(
            () =>
            {
                lock (heard.Lines)
                    return heard.Warnings.Exists(NamesKey);
            },
            "the key is named");
    }

    [Fact]
    public async Task A_command_does_not_wait_for_its_deadline_if_only_one_side_uses_keys()
    {
        string address = _encryptedPort.LocalEndpoint.ToString();
        await using var client = new ChorusClient(new ChorusClientOptions
        {
            Servers = [address],
            Timeout = TimeSpan.FromHours(1),
            FailsOnKeyMismatch = true,
        });
        ClientResult[] results = await Task.WhenAll(
                client.WriteAsync("x"u8.ToArray()).AsTask(), client.AskStatusAsync(address).AsTask())
            .WaitAsync(TimeSpan.FromSeconds(60));
        Assert.All(results, result => Assert.Contains("-keyring", result.Cure, StringComparison.Ordinal));
    }

    private static bool NamesKey(string text) => text.Contains("key differs", StringComparison.Ordinal);
}
