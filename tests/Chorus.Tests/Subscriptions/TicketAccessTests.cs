using System.Net.Http.Headers;
using System.Net.ServerSentEvents;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Hosting;
using Chorus.Tests.Access;
using Chorus.Tests.Doors;
using Chorus.Tests.Kafka;
using Chorus.Tests.Log;

namespace Chorus.Tests.Subscriptions;

/// <summary>What a ticket opens at a server with <c>-auth</c>, and what it does not.</summary>
[Collection(GuardedServer.Collection)]
[Trait("Needs", "direct-driver")]
public sealed class TicketAccessTests(GuardedServer server) : IAsyncLifetime
{
    private readonly TestSigner _signer = new($"s{Guid.NewGuid():N}");

    private string Topic => $"inbox-{_signer.File.Name}";

    private string Messages => $"topic/{Topic}/messages";

    private string SignerPath => Path.Combine(server.Keys.TrustedPath, _signer.File.Name + SignerFile.End);

    public async Task InitializeAsync()
    {
        _signer.File.Write(SignerPath);
        await PublishAsync("all", "user/7/a", "user/70/a", null, "user/8/a", "allow", "*");
        await Waiting.UntilAsync(async () => await StatusAsync(Bearer(), "GET", Messages) == 200, "it is trusted");
    }

    public Task DisposeAsync()
    {
        File.Delete(SignerPath);
        _signer.Dispose();
        return Task.CompletedTask;
    }

    [Fact]
    public async Task Of_all_routes_a_ticket_opens_only_the_reading_of_its_topic()
    {
        List<string> opened = [];
        string[] routes = [.. HttpRows.RoutesOfReplica(), "GET /no/route", "PUT /topic/{topic}/messages"];
        foreach (string route in routes)
        {
            string method = route.Split(' ')[0];
            string path = route.Split(' ')[1].Replace("{topic}", Topic).Replace("KEY", "all");
            // Probes and the files of the console are public.
            if (await StatusAsync(null, method, path) != 401)
                continue;
            int status = await StatusAsync(Bearer(), method, path);
            Assert.Equal(status, await StatusAsync(null, method, $"{path}?ticket={_signer.For(Topic)}"));
            if (status != 403)
                opened.Add($"{route} {status}");
        }
        Assert.Equal(["GET /topic/{topic}/messages 200", "HEAD /topic/{topic}/messages 200"], opened);
        foreach (string other in (string[])["inbox", $"{Topic}2", $"{Topic}~a", Topic.ToUpperInvariant()])
            Assert.Equal(403, await StatusAsync(Bearer(), "GET", $"topic/{other}/messages"));
    }

    // The ZeroMQ ports take only CURVE keys, and cs733 cannot be combined with -auth.
    [Fact]
    public async Task A_ticket_is_no_password_at_any_port_and_a_token_is_no_ticket()
    {
        string ticket = _signer.For(Topic);
        using TextLine memcached = server.Memcached();
        using var kafka = new KafkaWire(server.KafkaAddress);

        Assert.Contains("authentication failure", memcached.Ask($"set auth 0 0 {ticket.Length + 2}\r\nu {ticket}\r\n"));
        Assert.ThrowsAny<IOException>(() => kafka.LogIn(ticket));
        Assert.Equal(401, await StatusAsync(Basic(ticket), "GET", Messages));
        Assert.Equal(401, await StatusAsync(null, "GET", $"{Messages}?ticket={server["reader"].Token}"));
        Assert.Equal(400, await StatusAsync(Bearer(), "GET", $"{Messages}?ticket={ticket}"));
    }

    [Fact]
    public async Task Filters_only_narrow_a_ticket_and_a_stored_password_does_not_widen_it()
    {
        foreach (string query in (string[])["", "match=*", "contains=v", "wait=5", "partition=0&from=0&shorten=9"])
            Assert.Equal("all user/7/a *", (await GetAsync(query).JsonAsync()).Keys());
        Assert.Equal("user/7/a", (await GetAsync("key=user/8/a&match=user/*").JsonAsync()).Keys());
        Assert.Equal("user/7/a *", (await GetAsync("last=2").JsonAsync()).Keys());
        Assert.Equal("user/7/a", (await GetAsync("last=1&match=user/*").JsonAsync()).Keys());
        string url = $"{Messages}?ticket={_signer.For(Topic)}";
        JsonNode page = await server.SendAsync(Basic(server["reader"].Token), "GET", url).JsonAsync();
        Assert.Equal("all user/7/a *", page.Keys());

        using var limited = new EventStream(await GetAsync("stream&from=2&limit=100"));
        Assert.Equal("*", await limited.NextKeyAsync());
    }

    [Theory]
    [InlineData("key=user/8/a", 403)]
    [InlineData("key=allow&match=room/*", 403)]
    [InlineData("match=a*x", 403)]
    [InlineData("key=user/8/a&key=all", 200)]
    [InlineData("match=user/*/b", 200)]
    [InlineData("match=user/7/b*", 200)]
    public async Task Only_a_stream_is_refused_if_its_ticket_opens_none_of_its_keys(string keys, int status)
    {
        Assert.Equal(status, await StatusAsync(Bearer(), "GET", $"{Messages}?stream&{keys}"));
        Assert.Equal(200, await StatusAsync(Bearer(), "GET", $"{Messages}?{keys}"));
    }

    [Fact]
    public async Task A_stream_has_only_the_keys_of_its_ticket_until_the_signer_is_revoked()
    {
        using var stream = new EventStream(await GetAsync("stream&from=2"));
        Assert.Equal("*", await stream.NextKeyAsync());
        await PublishAsync("user/8/b", null, "user/7/b");
        Assert.Equal("user/7/b", await stream.NextKeyAsync());

        File.Delete(SignerPath);

        await Assert.ThrowsAnyAsync<IOException>(() => stream.NextAsync());
        Assert.Equal("bad_ticket", (string?)(await GetAsync("").JsonAsync(401))["code"]);
    }

    [Fact]
    public async Task Users_are_listed_until_their_streams_are_closed_or_aborted_even_if_the_topic_is_missing()
    {
        string topic = $"{Topic}-missing";
        const string Odd = "\"é +";
        using EventStream odd = await OpenAsync(Odd);
        using EventStream unnamed = await OpenAsync(null);
        using (await OpenAsync("7"))
        {
            Assert.Equal($"{Odd},7 and 1", await ListAsync(""));
            Assert.Equal($"{Odd} and 1", await ListAsync($"sub=9&sub={Uri.EscapeDataString(Odd)}"));
        }
        await Waiting.UntilAsync(async () => await ListAsync("") == $"{Odd} and 1", "the closed stream is gone");

        // The server aborts these streams, as it does one that is displaced.
        File.Delete(SignerPath);
        await Waiting.UntilAsync(async () => await ListAsync("") == " and 0", "the aborted streams are gone");

        async Task<EventStream> OpenAsync(string? user) => new(await server.SendAsync(
            null, "GET", $"topic/{topic}/messages?stream&ticket={_signer.For(topic, user: user)}"));

        async Task<string> ListAsync(string query)
        {
            JsonNode list = await server["reader"].SendAsync("GET", $"topic/{topic}/subscribers?{query}").JsonAsync();
            IEnumerable<string> users = list["subscribers"]!.AsArray().GetValues<string>();
            return $"{string.Join(',', users.Order(StringComparer.Ordinal))} and {list["unnamed"]}";
        }
    }

    [Fact]
    public async Task A_replica_without_a_leader_lists_its_subscribers()
    {
        int[] ports = FreePorts.Take(2);
        using var folder = new TemporaryDirectory();
        using var lonely = new Fixtures.ReplicaProcess("a", folder.Path);
        lonely.Start("-keyring", server.Keys.Path, "-auth", "-http", $":{ports[0]}", "-join", $":{ports[1]}");
        string url = $"http://127.0.0.1:{ports[0]}";
        await Waiting.UntilAsync(IsListeningAsync, "the replica listens");

        JsonNode list = await server["reader"].SendAsync("GET", $"{url}/topic/{Topic}/subscribers").JsonAsync();

        Assert.Equal("""{"server":"a","subscribers":[],"unnamed":0}""", list.ToJsonString());

        async Task<bool> IsListeningAsync()
        {
            try
            {
                return await StatusAsync(null, "GET", $"{url}/readyz") == 503;
            }
            catch (HttpRequestException)
            {
                return false;
            }
        }
    }

    [Fact]
    public async Task The_metrics_count_an_open_stream()
    {
        using var stream = new EventStream(await GetAsync("stream"));

        using HttpResponseMessage response = await server["reader"].SendAsync("GET", "metrics");

        string metrics = await response.Content.ReadAsStringAsync();
        Assert.Matches("\nchorus_http_streams [1-9]", metrics);
        Assert.Matches("\nchorus_http_ticket_streams [1-9]", metrics);
    }

    [Fact]
    public async Task A_response_varies_by_origin_even_if_its_request_has_none()
    {
        using HttpResponseMessage response = await GetAsync("");

        Assert.Contains("Origin", response.Headers.Vary);
    }

    [Fact]
    public async Task Expiry_ends_streams_and_long_polls()
    {
        using var stream = new EventStream(await BeforeExpiryAsync(Topic, "stream"));
        using var early = new EventStream(await BeforeExpiryAsync("inbox-missing", "stream"));
        JsonNode poll =
            await BeforeExpiryAsync(Topic, "from=end&wait=60").JsonAsync().WaitAsync(TimeSpan.FromSeconds(55));

        Assert.Equal("", poll.Keys());
        Assert.Equal("ticket_expired", (string?)(await stream.NextAsync("expired"))["code"]);
        await early.NextAsync("expired");
    }

    [Fact]
    public async Task The_next_ticket_continues_at_the_last_id_without_a_loss_or_a_repeat()
    {
        List<string?> keys = [];
        string cursor = "0";
        using HttpResponseMessage expiring = await BeforeExpiryAsync(Topic, $"stream&from={cursor}");
        using var patience = new CancellationTokenSource(Waiting.Patience);
        SseParser<string> events = SseParser.Create(await expiring.Content.ReadAsStreamAsync());
        await foreach (SseItem<string> one in events.EnumerateAsync(patience.Token))
        {
            cursor = one.EventId ?? cursor;
            if (one.EventType == "message")
                keys.Add((string?)JsonNode.Parse(one.Data)!["key"]);
        }
        await PublishAsync("user/7/between", "user/7/last");

        using var renewed = new EventStream(await GetAsync($"stream&from={cursor}"));
        while (!keys.Contains("user/7/last"))
            keys.Add(await renewed.NextKeyAsync());

        Assert.Equal("all user/7/a * user/7/between user/7/last", string.Join(' ', keys));
    }

    [Fact]
    public async Task A_page_can_read_its_errors_which_show_neither_ticket_nor_address_and_ask_for_no_password()
    {
        string expired = _signer.For(Topic, seconds: -60);
        string[] queries = ["", $"ticket={expired}", $"ticket={expired}A", $"from=99&ticket={_signer.For(Topic)}"];
        foreach (string query in queries)
        {
            using HttpResponseMessage response =
                await server.SendAsync(null, "GET", $"{Messages}?{query}", header: ("Origin", GuardedServer.Origin));
            Assert.False(response.IsSuccessStatusCode);
            Assert.Equal([GuardedServer.Origin], response.Headers.GetValues("Access-Control-Allow-Origin"));
            Assert.DoesNotMatch(
                @"Basic realm|127\.0|eyJ", response.Headers + await response.Content.ReadAsStringAsync());
        }
        Waiting.Poll(() => server.Log.Contains("the signature of the ticket"), "the refusal is logged");
        Assert.DoesNotContain(expired.Split('.')[1], server.Log);
    }

    [Fact]
    public async Task The_log_names_an_origin_that_is_not_allowed()
    {
        using HttpResponseMessage response =
            await server.SendAsync(null, "GET", Messages, header: ("Origin", "https://forgotten.example"));

        Assert.False(response.Headers.Contains("Access-Control-Allow-Origin"));
        Waiting.Poll(() => server.Log.Contains("a page at https://forgotten.example"), "the origin is logged");
    }

    [Fact]
    public async Task An_allowed_origin_needs_a_bearer_token_because_a_form_can_send_a_stored_password()
    {
        (string, string) origin = ("Origin", GuardedServer.Origin);
        string token = server["writer"].Token;

        await server.SendAsync(Basic(token), "POST", Messages, "v", origin).JsonAsync(403);
        JsonNode published = await server.SendAsync(new("Bearer", token), "POST", Messages, "v", origin).JsonAsync();

        Assert.Equal(7, (int)published["offset"]!);
    }

    private static AuthenticationHeaderValue Basic(string password) =>
        new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"u:{password}")));

    private AuthenticationHeaderValue Bearer() => new("Bearer", _signer.For(Topic));

    private Task<HttpResponseMessage> GetAsync(string query) =>
        server.SendAsync(Bearer(), "GET", $"{Messages}?{query}");

    // With the allowance for clocks, the ticket lasts two seconds. On a busy machine it may expire on its way.
    private async Task<HttpResponseMessage> BeforeExpiryAsync(string topic, string query)
    {
        HttpResponseMessage? response = null;
        await Waiting.UntilAsync(
            async () =>
            {
                response?.Dispose();
                string ticket = _signer.For(topic, seconds: -28);
                response = await server.SendAsync(null, "GET", $"topic/{topic}/messages?{query}&ticket={ticket}");
                return response.IsSuccessStatusCode;
            },
            "a ticket arrives in time");
        return response!;
    }

    private Task<JsonNode> PublishAsync(params string?[] keys) =>
        server["writer"].SendAsync("POST", $"{Messages}?batch", MessageResponses.BatchOf(keys)).JsonAsync();

    private async Task<int> StatusAsync(AuthenticationHeaderValue? credentials, string method, string path)
    {
        using HttpResponseMessage response = await server.SendAsync(credentials, method, path);
        return (int)response.StatusCode;
    }
}
