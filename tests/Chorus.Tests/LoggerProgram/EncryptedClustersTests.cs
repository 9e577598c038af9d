using System.Net;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Tests.Kafka;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Chorus.Tests.Subscriptions;

namespace Chorus.Tests.LoggerProgram;

/// <summary>One Logger process records two clusters whose keyrings have callers of the same names.</summary>
[Trait("Needs", "direct-driver")]
public sealed class EncryptedClustersTests : IDisposable
{
    private const string Messages = "topic/inbox/messages";

    private readonly TemporaryDirectory _folder = new();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });

    public void Dispose()
    {
        _http.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Each_recording_admits_exactly_the_callers_of_its_own_keyring()
    {
        using Site shop = new(_folder.Path, "shop"), payroll = new(_folder.Path, "payroll");
        using var logger = new ProgramProcess("Logger");
        string Both(Func<Site, object> value) => $"{value(shop)},{value(payroll)}";
        logger.Launch(
        [
            "-id", Both(site => site.Logger.Id), "-raft", Both(site => site.Logger.PeerEndpoint),
            "-hrecov", Both(site => site.Logger.TransferEndpoint), "-feed", Both(site => site.Logger.FeedEndpoint),
            "-join", Both(site => site.Replica.Join), "-logfolder", Both(site => site.Logger.Folder),
            "-keyring", Both(site => site.Keys.Path), "-http", Both(site => site.Http),
            "-kafka", Both(site => site.Kafka), "-auth",
        ]);
        await Task.WhenAll(shop.PublishAsync(), payroll.PublishAsync());
        Waiting.Until(() => logger.HasWarnedOf("payroll-log joined cluster"), "the Logger listens");

        foreach ((Site own, Site other) in new[] { (shop, payroll), (payroll, shop) })
        {
            await CheckHttpAsync(own, other);
            await CheckOverviewAsync(own, other);
            CheckKafka(own, other);
            CheckZeroMq(own, other);
            await CheckGrantsAsync(own);
            Assert.True(RecordedServerKeys.Fits(own.Logger.Folder, own.Keys.Open("alice")));
        }

        shop.Keys.Make(Keyring.ServerName);
        payroll.Keys.Make(Keyring.ServerName);
        logger.Signal("HUP");
        foreach (Site site in new[] { shop, payroll })
        {
            string secret = Path.Combine(site.Keys.Path, "server.key_secret");
            Waiting.Until(() => logger.HasWarnedOf($"{secret} has changed"), $"SIGHUP reads {secret}");
        }
        logger.Signal("TERM");
        Assert.Equal(ExitCodes.Ok, logger.AwaitExit());
    }

    private async Task CheckHttpAsync(Site own, Site other)
    {
        await Waiting.UntilAsync(
            async () => (await ReadAsync(own, Messages)).Contains($"from-{own.Name}"), "the message is archived");
        foreach (string path in new[] { Messages, "status", "metrics", "readyz" })
        {
            string text = await ReadAsync(own, path);
            Assert.Contains(own.Name, text);
            Assert.DoesNotContain(other.Name, text);
        }
        foreach (string path in new[] { Messages, "topics", "status", "metrics", "events" })
        {
            using HttpResponseMessage refused = await GetAsync(own, path, other.Token);
            Assert.Equal(HttpStatusCode.Unauthorized, refused.StatusCode);
        }
        string ticketed = $"http://{own.Http}/{Messages}?ticket=";
        using HttpResponseMessage known = await _http.GetAsync(ticketed + own.Ticket);
        using HttpResponseMessage foreign = await _http.GetAsync(ticketed + other.Ticket);
        Assert.Equal((HttpStatusCode.OK, HttpStatusCode.Unauthorized), (known.StatusCode, foreign.StatusCode));

        using Stream open = await _http.GetStreamAsync($"{ticketed}{own.Ticket}&stream");
        foreach (Site site in (Site[])[own, other])
        {
            using HttpResponseMessage list = await GetAsync(site, "topic/inbox/subscribers", site.Token);
            string users = await list.EnsureSuccessStatusCode().Content.ReadAsStringAsync();
            Assert.Equal(site == own, users.Contains($"user-of-{own.Name}"));
        }
    }

    // The console learns the name of the replica only if it asks with the keys of that cluster.
    private async Task CheckOverviewAsync(Site own, Site other)
    {
        using HttpResponseMessage response = await GetAsync(own, "events", own.Token);
        using var events = new StreamReader(await response.Content.ReadAsStreamAsync());
        string line = "";
        await Waiting.UntilAsync(
            async () => (line = await events.ReadLineAsync() ?? "").Contains($"{own.Name}0"), "the console");
        Assert.DoesNotContain(other.Name, line);

        await using var probe = new ClusterProbe(() => [own.Replica.ClientAddress], own.Keys.Open("alice"));
        Following? following = null;
        await Waiting.UntilAsync(
            async () => (following = (await probe.AskAsync()).Loggers.SingleOrDefault()?.Following) is not null,
            "the Logger's status");
        Assert.Equal(
            [$"{own.Http}", $"{own.Kafka}"],
            FindingCodec.DecodeDetails(following!.Details).Ports.Select(port => port.Address));
    }

    // The operator's copy of the keyring has changes that the servers lack. Only the Logger runs with -auth.
    private async Task CheckGrantsAsync(Site own)
    {
        await using var probe = new ClusterProbe(() => [own.Replica.ClientAddress], own.Keys.Open("alice"));
        ClusterStatus status = null!;
        await Waiting.UntilAsync(
            async () => (status = await probe.AskAsync()).Loggers.SingleOrDefault()?.Description is not null,
            "the Logger's status");
        string copy = own.Keys.Path + "-copy";
        string trusted = Directory.CreateDirectory(Path.Combine(copy, Keyring.TrustFolder)).FullName;
        foreach (string file in Directory.GetFiles(own.Keys.Path, "*", SearchOption.AllDirectories))
            File.Copy(file, Path.Combine(copy, Path.GetRelativePath(own.Keys.Path, file)));
        string[] Advice(string caller) =>
            [.. GrantAdvice.Of(status, Keyring.Open(copy, caller), default).Select(finding => finding.Message)];
        Assert.Empty(Advice("alice"));
        Assert.Matches("chorus_grants_digest.*tokens", await ReadAsync(own, "metrics"));

        File.Delete(Path.Combine(trusted, "bob.token"));
        KeyFile.Make("carol").WritePublic(Path.Combine(trusted, "carol.key"), KeyRole.Reader);

        string[] expected =
        [
            $"{own.Name}0 has other CURVE keys in force than {trusted}; it lacks carol",
            $"{own.Name}-log has other CURVE keys in force than {trusted}; it lacks carol",
            $"{own.Name}-log has other tokens and signers in force than {trusted}; it also admits bob",
        ];
        Waiting.Poll(() => Advice("alice").SequenceEqual(expected), "an administrator learns the names");
        Assert.Equal(expected.Select(message => message.Split(';')[0]), Advice("reader"));
        Directory.Delete(trusted, recursive: true);
        Assert.Empty(Advice("reader"));
        status.Answered.Single().Status!.AddDetails(new ServerDetails { KeysDigest = 1 });
        Assert.Single(Advice("reader"));
    }

    private static void CheckKafka(Site own, Site other)
    {
        using KafkaWire known = new($"{own.Kafka}"), foreign = new($"{own.Kafka}");
        known.LogIn(own.Token);
        Assert.Equal(0, (int)known.AskForEnd("inbox"));
        Assert.ThrowsAny<IOException>(() => foreign.LogIn(other.Token));
    }

    // The foreign caller knows the public key of the server, so only the list of trusted keys can keep it out.
    private static void CheckZeroMq(Site own, Site other)
    {
        File.Copy(Path.Combine(other.Keys.Path, "alice.key_secret"), Path.Combine(own.Keys.Path, "foreign.key_secret"));
        using ZmqContext known = new(own.Keys.Open("alice")), foreign = new(own.Keys.Open("foreign"));
        foreach (HostEndpoint port in new[] { own.Logger.TransferEndpoint, own.Logger.FeedEndpoint })
        {
            bool isFeed = port == own.Logger.FeedEndpoint;
            Assert.Equal(SocketEventKind.HandshakeSucceeded, KeyedClusterTests.Greet(known, port, isFeed));
            Assert.Equal(SocketEventKind.HandshakeFailedAuthentication, KeyedClusterTests.Greet(foreign, port, isFeed));
        }
    }

    private async Task<string> ReadAsync(Site site, string path)
    {
        using HttpResponseMessage response = await GetAsync(site, path, site.Token);
        return await response.Content.ReadAsStringAsync();
    }

    private async Task<HttpResponseMessage> GetAsync(Site site, string path, string token)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, $"http://{site.Http}/{path}");
        request.Headers.Authorization = new("Bearer", token);
        return await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }

    /// <summary>A cluster with its keyring, and the Logger's addresses for it.</summary>
    private sealed class Site : IDisposable
    {
        public Site(string folder, string name)
        {
            Name = name;
            Keys = new KeyFolder(Path.Combine(folder, name));
            Keys.Make($"{name}0", KeyRole.Member);
            Keys.Make($"{name}-log", KeyRole.Observer);
            Keys.Make("alice", KeyRole.Client);
            Keys.Make("reader", KeyRole.Reader);
            TokenFile.Create("bob", new Grant(KeyRole.Reader, []), out string token)
                .Write(Path.Combine(Keys.TrustedPath, "bob" + TokenFile.End));
            Token = token;
            using var signer = new TestSigner("app");
            signer.File.Write(Path.Combine(Keys.TrustedPath, "app" + SignerFile.End));
            Ticket = signer.For("inbox", user: $"user-of-{name}");
            Replica = new RunningReplica(
                $"{name}0", Path.Combine(folder, $"{name}0"),
                change: options => options with { Keys = Keys.Open($"{name}0") });
            Logger = RunningLogger.Cluster($"{name}-log", Path.Combine(folder, $"{name}-log"), Replica.Join);
        }

        public string Name { get; }

        public KeyFolder Keys { get; }

        public string Token { get; }

        public string Ticket { get; }

        public RunningReplica Replica { get; }

        public LoggerCluster Logger { get; }

        public HostEndpoint Http { get; } = FreePorts.Endpoints(1)[0];

        public HostEndpoint Kafka { get; } = FreePorts.Endpoints(1)[0];

        public async Task PublishAsync()
        {
            await using var store =
                new KeyValueStore(Waiting.PatientOptions(Replica.ClientAddress) with { Keys = Keys.Open("alice") });
            await store.Topic("inbox").PublishAsync($"from-{Name}");
        }

        public void Dispose() => Replica.Dispose();
    }
}
