using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Subscriptions;

/// <summary>Patterns, repeated parameters and origins, at a replica without authentication.</summary>
public sealed class SubscriptionRouteTests(SubscriptionRouteTests.Server server)
    : IClassFixture<SubscriptionRouteTests.Server>
{
    private const string Shop = "https://shop.example";

    [Fact]
    public async Task A_message_must_fit_one_of_the_keys_and_patterns()
    {
        await PublishAsync("mixed", "all", "u/7", null, "u/70", "eu/de/heat", "*");

        Assert.Equal("all u/7", (await ReadAsync("mixed", "key=u/7&key=all")).Keys());
        Assert.Equal("u/7 u/70 eu/de/heat *", (await ReadAsync("mixed", "key=*&match=eu/*/heat&match=u/7*")).Keys());
        Assert.Equal("all u/7 u/70 eu/de/heat *", (await ReadAsync("mixed", "match=*")).Keys());
        Assert.Contains("Write *", (string)(await ReadAsync("mixed", "stream&match=eu/+/heat", 400))["cure"]!);
        await SendAsync("POST topic/mixed/consumer/c/take?match=*").JsonAsync(400);
    }

    [Fact]
    public async Task A_stream_gets_its_backlog_then_new_messages_and_a_position_while_only_others_get_any()
    {
        await PublishAsync("live", "u/7/old", "u/8/old");
        using var stream = new EventStream(await SendAsync("GET topic/live/messages?stream&from=start&match=u/7/*"));
        Assert.Equal("u/7/old", await stream.NextKeyAsync());
        await PublishAsync("live", "u/8/new", "u/7/new", "u/8/later");
        Assert.Equal("u/7/new", await stream.NextKeyAsync());

        Task<JsonNode> position = stream.NextAsync("position");
        await Waiting.UntilAsync(
            async () =>
            {
                await PublishAsync("live", "u/8/more");
                await ReadAsync("live", "from=end&wait=1");
                return position.IsCompleted;
            },
            "a keep-alive");

        Assert.DoesNotContain("later", (await ReadAsync("live", $"from={(await position)["cursor"]}")).Keys());
        await SendAsync("DELETE topic/live").JsonAsync();
        Assert.Equal("topic_gone", (string?)(await stream.NextAsync("gone"))["code"]);
    }

    [Theory]
    [InlineData("whole", "", false)]
    [InlineData("sparse", "", true)]
    [InlineData("whole-filtered", "&match=a*", false)]
    [InlineData("sparse-filtered", "&match=a*", true)]
    public async Task The_cursor_of_each_event_leads_to_exactly_the_other_messages(
        string topic, string filter, bool isSparse)
    {
        await SendAsync($"PUT topic/{topic}", """{"partitions": 5}""").JsonAsync(201);
        string[] keys = [.. Enumerable.Range(0, 80).Select(i => $"{(i % 3 == 0 ? 'b' : 'a')}{i}")];
        await PublishAsync(topic, keys);
        HashSet<string> left = [.. keys.Where(key => filter == "" || key[0] == 'a')];
        using HttpResponseMessage response = await SendAsync(
            $"GET topic/{topic}/messages?stream&from=start{filter}", null,
            ("Accept", isSparse ? "text/event-stream;ids=sparse, */*" : "*/*"));
        TopicCursor? cursor = null;
        int idCount = 0;

        await foreach (SseItem<string> item in SseParser.Create(response.Content.ReadAsStream()).EnumerateAsync())
        {
            JsonNode data = JsonNode.Parse(item.Data)!;
            if (item.EventId is null)
                cursor!.Offsets[(int)data["partition"]!] = (ulong)data["offset"]! + 1;
            else
                cursor = TopicCursor.Parse(item.EventId);
            if (item.EventType != "message")
                continue;
            Assert.True(isSparse || item.EventId is not null);
            idCount += item.EventId is null ? 0 : 1;
            Assert.True(left.Remove($"{data["key"]}"));
            string rest = (await ReadAsync(topic, $"from={cursor}{filter}")).Keys();
            Assert.Equal(left.Order(), rest.Split(' ', StringSplitOptions.RemoveEmptyEntries).Order());
            if (left.Count == 0)
                break;
        }

        Assert.Empty(left);
        Assert.True(!isSparse || idCount <= 5, $"{idCount} messages have an id");
    }

    [Fact]
    public async Task A_long_poll_waits_past_the_messages_of_others_and_its_limit_still_bounds_a_backlog()
    {
        await PublishAsync("polled", "b", "b", "b");
        JsonNode search = await ReadAsync("polled", "key=a&limit=2&wait=60");
        Assert.Equal(("", true), (search.Keys(), (bool)search["more"]!));

        Task<JsonNode> poll = ReadAsync("polled", $"key=a&limit=3&wait=60&from={search["cursor"]}");
        await PublishAsync("polled", "b");
        Assert.Equal("", (await ReadAsync("polled", "key=a&wait=0.3")).Keys());
        await PublishAsync("polled", "a", "a", "b", "a", "a");

        JsonNode first = await poll;
        Assert.True((bool)first["more"]!);
        JsonNode rest = await ReadAsync("polled", $"key=a&from={first["cursor"]}");
        Assert.Equal("a a a a", $"{first.Keys()} {rest.Keys()}");
    }

    [Fact]
    public async Task A_stream_whose_limit_others_use_up_ends_with_a_position_from_which_a_polyfill_resumes()
    {
        const string Request = "GET topic/limited/messages?stream&from=start&key=a&limit=2";
        await PublishAsync("limited", "b", "b", "a");
        using var first = new EventStream(await SendAsync(Request));
        await first.NextAsync("position");
        JsonNode end = await first.NextAsync("position");

        using var second = new EventStream(await SendAsync($"{Request}&lastEventId={end["cursor"]}"));

        Assert.Equal("a", await second.NextKeyAsync());
    }

    [Fact]
    public async Task A_stream_begins_with_the_last_matches_only_until_it_has_an_id()
    {
        const string Request = "GET topic/recent/messages?stream&match=a*&last=1";
        await PublishAsync("recent", "a1", "a2", "b");
        using var first = new EventStream(await SendAsync(Request));
        string start = (string)(await first.NextAsync("position"))["cursor"]!;
        await PublishAsync("recent", "a3", "a4");

        using var second = new EventStream(await SendAsync(Request, null, ("Last-Event-ID", start)));

        foreach (string key in (string[])["a2", "a3", "a4"])
        {
            Assert.Equal(key, await first.NextKeyAsync());
            Assert.Equal(key, await second.NextKeyAsync());
        }
        Assert.Equal("a1", (await ReadAsync("recent", $"match=a*&last=5&before={start}")).Keys());
    }

    [Fact]
    public async Task A_request_for_the_last_messages_waits_for_a_topic_or_a_first_match()
    {
        using var stream = new EventStream(await SendAsync("GET topic/coming/messages?stream&last=1"));
        // A client that resumed from "start" would not hear of messages that were trimmed while it was away.
        Assert.Equal("0", (string?)(await stream.NextAsync("position"))["cursor"]);
        await PublishAsync("coming", "b", "c");
        Assert.Equal("b", await stream.NextKeyAsync());

        Task<JsonNode> poll = ReadAsync("coming", "key=a&last=1&wait=60");
        Assert.Equal("", (await ReadAsync("coming", "key=a&last=1&wait=0.3")).Keys());
        await PublishAsync("coming", "a");

        Assert.Equal("a", (await poll).Keys());
    }

    [Fact]
    public async Task The_library_reads_the_last_matches_then_new_ones_and_trims_nothing_by_that_position()
    {
        await PublishAsync("library", "a1", "a2", "b");
        await using var store = new KeyValueStore(Waiting.PatientOptions(server.Running.ClientAddress));
        TopicClient topic = store.Topic("library");
        using var stop = new CancellationTokenSource(Waiting.Patience);
        await Assert.ThrowsAsync<ArgumentException>(() => topic.TrimAsync(TopicPosition.Last(1)).AsTask());

        await using IAsyncEnumerator<ReceivedMessage<string>> messages =
            topic.ReadAsync<string>(TopicPosition.Last(1), new() { Match = ["a*"] }).GetAsyncEnumerator(stop.Token);

        Assert.True(await messages.MoveNextAsync());
        Assert.Equal("a2", messages.Current.Key);
        await PublishAsync("library", "b", "a3");
        Assert.True(await messages.MoveNextAsync());
        Assert.Equal("a3", messages.Current.Key);
    }

    [Fact]
    public async Task Paging_backwards_gives_the_same_keys_before_and_after_the_index_is_built()
    {
        await SendAsync("PUT topic/indexed", """{"partitions":2}""").JsonAsync(201);
        string[] keys = [.. Enumerable.Range(0, 6_000).Select(i => $"u/{i % 500}/{i}")];
        string value = new('x', 2_000);
        foreach ((int index, string[] batch) in keys.Chunk(400).Index())
        {
            IEnumerable<string> lines =
                batch.Select(key => $$"""{"key":"{{key}}","value":"{{value}}","partition":{{index / 12}} }""");
            await SendAsync("POST topic/indexed/messages?batch", string.Join('\n', lines)).JsonAsync();
        }
        string expected = string.Join(' ', keys.Where((_, i) => i % 500 == 7));
        async Task<bool> CompareAsync()
        {
            bool isIndexed = Directory.EnumerateDirectories(server.Running.Folder, "index", SearchOption.AllDirectories)
                .SelectMany(Directory.EnumerateFiles).Any();
            string found = "";
            for (string? before = ""; before is not null;)
            {
                JsonNode page = await ReadAsync("indexed", $"match=u/7/*&last=5{before}");
                found = $"{page.Keys()} {found}".Trim();
                before = page["earlier"] is { } earlier ? $"&before={earlier}" : null;
            }
            Assert.Equal(expected, found);
            return isIndexed;
        }

        await Waiting.UntilAsync(CompareAsync, "a read with the index");
    }

    [Theory]
    [InlineData("last=0", "from 1 to 10000")]
    [InlineData("last=10001", "from 1 to 10000")]
    [InlineData("last=1&limit=1", "with limit")]
    [InlineData("before=1_0", "needs last")]
    [InlineData("last=1&before=1_0&stream", "in a stream")]
    [InlineData("last=1&before=1_0&wait=1", "with wait")]
    [InlineData("last=1&before=", "must be a cursor")]
    [InlineData("last=1&before=undefined", "must be a cursor")]
    public async Task Last_and_before_are_refused_where_they_make_no_sense(string query, string cause) =>
        Assert.Contains(cause, (string)(await ReadAsync("t", query, 400))["detail"]!);

    [Fact]
    public async Task A_watch_resumes_from_the_parameter_of_a_polyfill()
    {
        (await SendAsync("PUT key/missed", "x")).EnsureSuccessStatusCode().Dispose();

        using var watch = new EventStream(
            await SendAsync("GET watch?prefix=missed&lastEventId=1", null, ("Accept", "text/event-stream")));

        Assert.Equal("missed", (string?)(await watch.NextAsync("set"))["key"]);
    }

    [Fact]
    public async Task The_window_does_not_serve_what_was_trimmed()
    {
        await PublishAsync("trimmed", "b");
        using var early = new EventStream(await SendAsync("GET topic/trimmed/messages?stream&key=a"));
        await PublishAsync("trimmed", "a");
        await early.NextAsync();
        await SendAsync("POST topic/trimmed/trim", """{"before":"end"}""").JsonAsync();

        using var late = new EventStream(await SendAsync("GET topic/trimmed/messages?stream&key=a&from=1"));

        Assert.Equal(2, (int)(await late.NextAsync("gap"))["until"]!);
    }

    [Fact]
    public async Task A_tombstone_matches_by_its_key()
    {
        await SendAsync("PUT topic/table", """{"compact":true}""").JsonAsync(201);
        using var stream = new EventStream(await SendAsync("GET topic/table/messages?stream&match=a*"));
        await SendAsync("POST topic/table/messages?key=ann&tombstone").JsonAsync();

        Assert.True((bool)(await stream.NextAsync())["tombstone"]!);
    }

    [Theory]
    [InlineData("GET topic/t/messages?from=0&from=1")]
    [InlineData("GET topic/t/messages?contains=a&contains=b")]
    [InlineData("POST topic/t/messages?key=a&key=b")]
    [InlineData("GET watch?prefix=a&prefix=b")]
    [InlineData("GET key?prefix=a&prefix=b")]
    [InlineData("DELETE key?key=a&key=b")]
    [InlineData("GET topics?prefix=a&prefix=b")]
    [InlineData("GET trend?topic=a&topic=b&consumer=c")]
    [InlineData("POST topic/t/consumer/c/take?limit=1&limit=2")]
    public async Task A_second_value_is_refused_where_only_one_counts(string line) =>
        Assert.Contains("more than once", (string)(await SendAsync(line).JsonAsync(400))["detail"]!);

    [Theory]
    [InlineData("GET keys?key=a&key=b")]
    [InlineData("GET key?limit=5&limit=5&_=1&_=2")]
    [InlineData("POST topic/t/messages?header=a=1&header=b=2")]
    [InlineData("GET readyz?exclude=a&exclude=b")]
    public async Task Lists_and_equal_values_may_be_repeated(string line)
    {
        using HttpResponseMessage response = await SendAsync(line);
        Assert.Equal(200, (int)response.StatusCode);
    }

    [Theory]
    [InlineData(Shop, "POST topic/a%2Fb/messages", 200, true)]
    [InlineData(Shop, "GET topic/missing/messages", 404, true)]
    [InlineData(Shop, "OPTIONS topic/t/messages", 204, true)]
    [InlineData(Shop, "GET topics", 403, false)]
    [InlineData(Shop, "GET key/topic/messages", 403, false)]
    [InlineData(Shop, "POST topic/t/trim", 403, false)]
    [InlineData(Shop, "GET topic/t/consumer/messages", 403, false)]
    [InlineData(Shop, "OPTIONS topic/t", 405, false)]
    [InlineData(Shop + ":8443", "POST topic/t/messages", 403, false)]
    [InlineData(Shop + ".test", "OPTIONS topic/t/messages", 403, false)]
    [InlineData("null", "GET topic/t/messages", 403, false)]
    public async Task An_allowed_origin_reaches_only_messages(string origin, string line, int status, bool mayRead)
    {
        using HttpResponseMessage response = await SendAsync(
            line, null, ("Origin", origin), ("Sec-Fetch-Site", "cross-site"), ("Access-Control-Request-Method", "GET"));

        Assert.Equal(status, (int)response.StatusCode);
        Assert.Equal(mayRead, response.Headers.Contains("Access-Control-Allow-Origin"));
        Assert.DoesNotMatch("Credentials|X-Requested-With", response.Headers.ToString());
    }

    [Fact]
    public async Task An_allowed_origin_must_still_use_a_name_of_the_server() => Assert.Contains(
        "not a name of this server",
        $"{await SendAsync("GET topic/t/messages", null, ("Origin", Shop), ("Host", "other.example")).JsonAsync(403)}");

    [Theory]
    [InlineData("*", "Name each origin")]
    [InlineData("null", "Name each origin")]
    [InlineData("https://*.shop.example", "Name each origin")]
    [InlineData("shop.example", "scheme")]
    [InlineData("localhost:3000", "scheme")]
    [InlineData("https://Shop.example:443/", "Write https://shop.example")]
    [InlineData("http://[::1]:3000/app", "Write http://[::1]:3000")]
    [InlineData("https://bücher.example", "Write https://xn--bcher-kva.example")]
    public void An_origin_must_be_written_as_browsers_send_it(string text, string cure) =>
        Assert.Contains(cure, Assert.Throws<ChorusException>(() => OriginFlag.Parse(text)).Cure);

    [Fact]
    public async Task A_server_that_checks_no_tickets_refuses_them_and_ignores_other_tokens()
    {
        using var signer = new TestSigner("shop");
        await PublishAsync("open", "a");
        const string Line = "GET topic/open/messages";

        Assert.Contains("-auth", $"{await ReadAsync("open", $"ticket={signer.For("open")}", 400)}");
        await SendAsync(Line, null, ("Authorization", $"Bearer {signer.For("open")}")).JsonAsync(400);
        await SendAsync(Line, null, ("Authorization", $"Bearer {signer.Sign("{}", "{'aud':'proxy'}")}")).JsonAsync();
    }

    private Task<JsonNode> PublishAsync(string topic, params string?[] keys) =>
        SendAsync($"POST topic/{topic}/messages?batch", MessageResponses.BatchOf(keys)).JsonAsync();

    private Task<JsonNode> ReadAsync(string topic, string query, int status = 200) =>
        SendAsync($"GET topic/{topic}/messages?{query}").JsonAsync(status);

    private Task<HttpResponseMessage> SendAsync(string line, string? body = null, params (string, string)[] headers)
    {
        var request = new HttpRequestMessage(new HttpMethod(line.Split(' ')[0]), line.Split(' ')[1]);
        request.Content = body is null ? null : new StringContent(body);
        foreach ((string name, string value) in headers)
            request.Headers.Add(name, value);
        return server.Running.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }

    public sealed class Server : IDisposable
    {
        public Server() => Running.AwaitAsync("readyz").Wait();

        internal RunningServer Running { get; } =
            new("-http-origin", "capacitor://localhost", "-http-origin", Shop);

        public void Dispose() => Running.Dispose();
    }
}
