using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.Tests.Doors;

/// <summary>Topics by HTTP, at a running replica.</summary>
[Collection(DoorServers.Collection)]
public sealed class TopicRouteTests(DoorServers servers) : IDisposable
{
    private readonly CancellationTokenSource _stop = new(TimeSpan.FromMinutes(2));

    public void Dispose() => _stop.Dispose();

    [Fact]
    public async Task A_batch_takes_the_lines_that_subscribe_prints()
    {
        await AskAsync(
            "POST copied/messages?batch",
            """
            {"topic":"t","partition":5,"offset":9,"time":"1970-01-01T00:00:01.000123Z","value_hex":"ff"}
            {"partition":2,"offset":0,"key":"k","headers":{"a":"2"},"repeated_headers":{"a":["1","2"]}}

            """);
        JsonArray messages = (await AskAsync("GET copied/messages"))["messages"]!.AsArray();
        Assert.Equal((1000, "/w=="), ((int)messages[0]!["producer_time_ms"]!, (string)messages[0]!["value_base64"]!));
        Assert.Equal(["1", "2"], messages[1]!["headers"]!.AsArray().Select(header => (string)header!["value"]!));
    }

    [Fact]
    public async Task A_message_comes_back_with_all_its_fields()
    {
        await AskAsync("POST fields/messages?key=%FF&header=a=b=c&producer_time_ms=7", "one\n");
        await AskAsync(
            "POST fields/messages?batch",
            """[{"value_base64":"/w==","headers":{"h":"é"}}, {"key":"","headers":[{"name":"n"}]}, {}]""");
        JsonArray messages = (await AskAsync("GET fields/messages"))["messages"]!.AsArray();
        Assert.All(messages, message => Assert.True(message!.AsObject().Remove("time")));
        JsonNode? expected = JsonNode.Parse("""
            [{"partition":0,"offset":0,"producer_time_ms":7,"key_base64":"/w==","value":"one\n",
              "headers":[{"name":"a","value":"b=c"}]},
             {"partition":0,"offset":1,"value_base64":"/w==","headers":[{"name":"h","value":"é"}]},
             {"partition":0,"offset":2,"key":"","headers":[{"name":"n"}]},
             {"partition":0,"offset":3}]
            """);
        Assert.True(JsonNode.DeepEquals(expected, messages), messages.ToJsonString());
    }

    [Theory]
    [InlineData("")]
    [InlineData("&match=k*")]
    public async Task A_cursor_and_a_stream_go_on_when_the_topic_gets_more_partitions(string filter)
    {
        string topic = $"grown{filter.Length}";
        await AskAsync($"PUT {topic}", """{"partitions": 2}""", 201);
        string cursor = (string)(await AskAsync($"GET {topic}/messages?from=start"))["cursor"]!;
        Task<string[]> live = ReadStreamAsync();
        for (int round = 0; round < 3; round++)
        {
            await AskAsync($"POST {topic}/messages?batch", KeyedBatch(round));
            await GrowAsync(topic, 3 + (2 * round));
        }

        List<string> paged = [];
        for (bool hasMore = true; hasMore;)
        {
            JsonNode page = await AskAsync($"GET {topic}/messages?limit=7&from={cursor}{filter}");
            paged.AddRange(page["messages"]!.AsArray().Select(message => (string)message!["value"]!));
            (cursor, hasMore) = ((string)page["cursor"]!, (bool)page["more"]!);
        }

        string[] expected = [.. Enumerable.Range(0, 3).SelectMany(round => Enumerable.Repeat($"{round}", 10))];
        Assert.Equal(expected, paged);
        Assert.Equal(expected, await live);
        Assert.Equal(expected, await ReadStreamAsync());

        Task<string[]> ReadStreamAsync() => StreamAsync(topic, lastId: null, $"?from=start{filter}")
            .Where(one => one.EventType == "message").Take(30)
            .Select(one => (string)JsonNode.Parse(one.Data)!["value"]!).ToArrayAsync().AsTask();
    }

    [Theory]
    [InlineData("")]
    [InlineData("&lane=a&number=1")]
    public async Task A_batch_that_is_repeated_after_more_partitions_gets_its_first_places(string lane)
    {
        string topic = $"repeated-grown{lane.Length}";
        await AskAsync($"PUT {topic}", """{"partitions": 2}""", 201);
        JsonNode first = await AskAsync($"POST {topic}/messages?batch{lane}", KeyedBatch(0), key: "once");
        await GrowAsync(topic, 7);

        JsonNode repeat = await AskAsync($"POST {topic}/messages?batch{lane}", KeyedBatch(0), key: "once");

        Assert.Equal(first.ToJsonString().Replace("false", "true", StringComparison.Ordinal), repeat.ToJsonString());
        Assert.Equal(10, (await AskAsync($"GET {topic}/messages"))["messages"]!.AsArray().Count);
    }

    [Fact]
    public async Task A_message_for_a_partition_that_is_repeated_after_more_partitions_is_stored_once()
    {
        await AskAsync("PUT repeated-placed", """{"partitions": 2}""", 201);
        await AskAsync("POST repeated-placed/messages?partition=1", "pay", key: "once");
        await GrowAsync("repeated-placed", 7);

        JsonNode repeat = await AskAsync("POST repeated-placed/messages?partition=1", "pay", key: "once");

        Assert.True((bool)repeat["duplicate"]!);
        Assert.Single((await AskAsync("GET repeated-placed/messages"))["messages"]!.AsArray());
    }

    [Fact]
    public async Task A_name_is_one_segment_whatever_it_contains()
    {
        await AskAsync("PUT %7Bshop%7D%2Fmessages", """{"partitions":2}""", 201);
        Assert.Equal(9, (int)(await AskAsync("PUT %7Bshop%7D%2fmessages", """{"age_ms":9}"""))["age_ms"]!);
        await RefusedAsync("PUT %7Bshop%7D%2Fmessages", """{"partitions":3}""", 409, "partitions_fixed");
        await RefusedAsync("GET %7Bshop%7D/messages", null, 404, "no_topic");
        JsonNode listed = JsonNode.Parse(await servers.Http.GetStringAsync("topics?prefix=%7Bshop"))!;
        Assert.Equal("{shop}/messages", (string?)Assert.Single(listed.AsArray())!["topic"]);
        await AskAsync("DELETE %7Bshop%7D%2Fmessages");
        await AskAsync("DELETE %7Bshop%7D%2Fmessages");
        await RefusedAsync("GET %7Bshop%7D%2Fmessages", null, 404, "no_topic");
    }

    [Theory]
    [InlineData("POST a/b/messages", "x", 404, "no_route")]
    [InlineData("GET a/messages?form=4", null, 400, "bad_request")]
    [InlineData("POST a/messages?kye=k", "x", 400, "bad_request")]
    [InlineData("GET a/subscribers", null, 400, "bad_request")]
    [InlineData("GET a%252Fb", null, 400, "bad_request")]
    [InlineData("PUT bad", """{"partition":2}""", 400, "bad_request")]
    [InlineData("PUT bad", """{"limit_bytes":1}""", 400, "bad_request")]
    [InlineData("POST bad/messages?batch", """[{"value":1}]""", 400, "bad_request")]
    [InlineData("POST bad/messages?batch", """[{"value":"\ud800"}]""", 400, "bad_request")]
    [InlineData("POST bad/messages?batch", """[{"value_base64":"*"}]""", 400, "bad_request")]
    [InlineData("POST bad/messages?batch", "[]", 400, "bad_request")]
    [InlineData("POST bad/messages?partition=1", "x", 404, "no_partition")]
    [InlineData("POST bad/messages?offset=1", "x", 412, "wrong_offset")]
    [InlineData("GET bad/messages?from=yesterday", null, 400, "bad_request")]
    [InlineData("GET bad/messages?from=1_0", null, 410, "topic_gone")]
    [InlineData("GET bad/messages?wait=NaN", null, 400, "bad_request")]
    [InlineData("GET bad/messages?limit=0", null, 400, "bad_request")]
    public Task Bad_input_gets_a_problem(string request, string? body, int status, string code) =>
        RefusedAsync(request, body, status, code);

    [Fact]
    public async Task Limits_of_size_have_their_statuses()
    {
        await AskAsync("PUT full", """{"limit_bytes":1048576,"until_consumed":true}""", 201);
        await AskAsync("PUT full/consumer/idle", null, 201);
        await RefusedAsync("POST full/messages", new string('x', 1 << 20), 413, "too_large");
        await AskAsync("POST full/messages", new string('x', 600_000));
        await AskAsync("POST full/messages", new string('y', 600_000));
        await RefusedAsync("POST full/messages", "z", 507, "topic_full");
        Assert.Equal([600_000, 600_000], ValuesOf(await AskAsync("GET full/messages")).Select(value => value.Length));
    }

    [Fact]
    public async Task A_lane_spreads_messages_without_a_key_and_refuses_a_late_request()
    {
        const string Lane = "POST laned/messages?batch&lane=a&number=";
        const string Four = "[{},{},{},{}]";
        await AskAsync("PUT laned", """{"partitions":4}""", 201);
        JsonNode first = await AskAsync(Lane + 2, Four, key: "k");
        List<JsonNode> singles = [];
        for (int number = 3; number < 7; number++)
            singles.Add((await AskAsync(Lane + number, "[{}]", key: "k"))[0]!);
        Assert.Equal([0, 1, 2, 3], first.AsArray().Select(place => (int)place!["partition"]!).Order());
        Assert.Equal([0, 1, 2, 3], singles.Select(place => (int)place["partition"]!).Order());

        JsonNode again = await AskAsync(Lane + 2, Four, key: "k");
        Assert.Equal(first.ToJsonString().Replace("false", "true"), again.ToJsonString());
        JsonNode late = await AskAsync(Lane + 2, Four, 409, key: "of a clone");
        Assert.Equal(("overtaken", "[null,null,null,null]"), ((string?)late["code"], late["places"]!.ToJsonString()));
        await RefusedAsync(Lane + 7, Four, 400, "bad_request");

        // The route still knows the topic with four partitions.
        await AskAsync("DELETE laned");
        JsonNode anew = (await AskAsync(Lane + 8, "[{}]", key: "k"))[0]!;
        Assert.Equal((0, 0), ((int)anew["partition"]!, (int)anew["offset"]!));
    }

    [Fact]
    public async Task Half_of_an_emoji_is_named_as_the_cause()
    {
        JsonNode problem = await AskAsync("POST bad/messages?batch", """[{"value":"a\ud83d"}]""", 400);
        Assert.Contains("surrogate pair", (string?)problem["detail"]);
    }

    [Fact]
    public async Task A_retry_adds_nothing_and_cursors_deliver_each_message_once()
    {
        await AskAsync("PUT retried", """{"partitions":4}""", 201);
        IEnumerable<string> keyed = Enumerable.Range(0, 20).Select(i => $$"""{"key":"{{i}}","value":"{{i}}"}""");
        string batch = $"[{string.Join(',', keyed)}]";
        JsonNode first = await AskAsync("POST retried/messages?batch", batch, key: "k");
        JsonNode again = await AskAsync("POST retried/messages?batch", batch, key: "k");
        Assert.Equal(first.ToJsonString().Replace("false", "true"), again.ToJsonString());
        await AskAsync("POST retried/messages", "20", 422, key: "k");
        Assert.False((bool)(await AskAsync("POST retried/messages", "20", key: "other"))["duplicate"]!);
        await AskAsync(
            "POST retried/messages?batch", """[{"value":"21","partition":0},{"value":"22","partition":3}]""");
        List<string> values = [];
        for (var page = JsonNode.Parse("""{"cursor":"start","more":true}""")!; (bool)page["more"]!;)
            values.AddRange(ValuesOf(page = await AskAsync($"GET retried/messages?limit=3&from={page["cursor"]}")));
        Assert.Equal(Enumerable.Range(0, 23), values.Select(int.Parse).Order());
        Assert.Equal(23, ValuesOf(await AskAsync("GET retried/messages?from=2001-01-01T01:00:00+01:00")).Length);
        Assert.Empty(ValuesOf(await AskAsync("GET retried/messages?from=now")));
    }

    [Fact]
    public async Task A_request_waits_for_the_next_message_of_any_partition()
    {
        await AskAsync("PUT waited", """{"partitions":3}""", 201);
        JsonNode end = await AskAsync("GET waited/messages?from=end&wait=0.05");
        Task<JsonNode> waiting = AskAsync($"GET waited/messages?from={end["cursor"]}&wait=60");
        await AskAsync("POST waited/messages?partition=2", "late");
        Assert.Equal(["late"], ValuesOf(await waiting));
    }

    [Fact]
    public async Task A_stream_waits_for_its_topic_resumes_and_ends_with_the_topic()
    {
        await using IAsyncEnumerator<SseItem<string>> live = StreamAsync("streamed", null).GetAsyncEnumerator();
        Assert.True(await live.MoveNextAsync());
        string before = live.Current.EventId!;
        await AskAsync("POST streamed/messages?batch", """[{"value":"a"},{"value":"b"}]""");
        SseItem<string> first = await NextAsync(live, "message");
        Assert.Equal("a", (string?)JsonNode.Parse(first.Data)!["value"]);
        Assert.Equal(first.Data, (await StreamAsync("streamed", before).FirstAsync(IsMessage)).Data);
        Assert.Contains("\"b\"", (await StreamAsync("streamed", first.EventId).FirstAsync(IsMessage)).Data);
        await AskAsync("DELETE streamed");
        Assert.Contains("topic_gone", (await NextAsync(live, "gone")).Data);
        await AskAsync("POST streamed/messages", "new");
        await RefusedAsync($"GET streamed/messages?from={first.EventId}", null, 410, "topic_gone");
    }

    [Fact]
    public async Task A_gap_is_a_problem_or_an_event()
    {
        await AskAsync("POST trimmed/messages?batch", """[{"value":"a"},{"value":"b"},{"value":"c"}]""");
        await using (var store = new KeyValueStore(Waiting.PatientOptions(servers.ClientAddress)))
            await store.Topic("trimmed").TrimAsync(TopicPosition.At(2));
        JsonNode gap = await RefusedAsync("GET trimmed/messages?from=0", null, 410, "gap");
        Assert.Equal((0, 2), ((int)gap["from"]!, (int)gap["until"]!));
        Assert.Equal(["c"], ValuesOf(await AskAsync($"GET trimmed/messages?from={gap["cursor"]}")));
        Assert.Equal(["c"], ValuesOf(await AskAsync("GET trimmed/messages")));
        Assert.Equal(
            ["position", "gap", "message"],
            await StreamAsync("trimmed", "0").Select(one => one.EventType).Take(3).ToArrayAsync());
    }

    [Fact]
    public async Task One_problem_names_the_gaps_of_all_partitions_and_only_a_second_cursor_passes_them_all()
    {
        await AskAsync("PUT outrun", """{"partitions":256}""", 201);
        JsonNode created = await AskAsync("PUT outrun/consumer/c", null, 201);
        foreach (int[] some in Enumerable.Range(0, 256).Chunk(128))
        {
            await AskAsync(
                "POST outrun/messages?batch", $"[{string.Join(',', some.Select(i => $$"""{"partition":{{i}}}"""))}]");
        }
        await using (var store = new KeyValueStore(Waiting.PatientOptions(servers.ClientAddress)))
            await store.Topic("outrun").TrimAsync(TopicPosition.End);
        Assert.Equal(0, (int)(await AskAsync("GET outrun/consumer/c"))["lag"]!);

        JsonNode gap = await RefusedAsync($"GET outrun/messages?from={created["cursor"]}", null, 410, "gap");

        Assert.Equal(256, gap["gaps"]!.AsArray().Count);
        JsonNode next = await RefusedAsync($"GET outrun/messages?from={gap["cursor"]}", null, 410, "gap");
        Assert.Equal((0, 1, 255), ((int)gap["partition"]!, (int)next["partition"]!, next["gaps"]!.AsArray().Count));
        string after = $"{gap["cursor_after_gaps"]}";
        Assert.Empty(ValuesOf(await AskAsync($"GET outrun/messages?from={after}")));
        string commit = $$"""{"from":"{{created["cursor"]}}","to":"{{after}}"}""";
        await AskAsync("PUT outrun/consumer/c", """{"partition":255,"to":1}""");
        await RefusedAsync("PUT outrun/consumer/c", commit, 412, "wrong_offset");
        await AskAsync("PUT outrun/consumer/c", """{"partition":255,"to":0}""");
        Assert.Equal(after, $"{(await AskAsync("PUT outrun/consumer/c", commit))["cursor"]}");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task Pages_up_to_a_time_end_in_a_wide_topic_that_has_grown(int growthsBefore)
    {
        string topic = $"until{growthsBefore}";
        await AskAsync($"PUT {topic}", """{"partitions": 200}""", 201);
        await PublishToEachAsync("early");
        if (growthsBefore > 0)
            await GrowAsync(topic, 210);
        await PublishToEachAsync("early");
        string to = $"{(await AskAsync($"GET {topic}/messages?limit=1&to=0s"))["to"]}";
        await PublishToEachAsync("late");
        await GrowAsync(topic, 256);
        await PublishToEachAsync("late");

        List<string> values = [];
        JsonNode? page = null;
        for (int pages = 0; page is null || (bool)page["more"]!; pages++)
        {
            Assert.InRange(pages, 0, 10);
            page = await AskAsync($"GET {topic}/messages?from={page?["cursor"] ?? "start"}&to={to}");
            values.AddRange(page["messages"]!.AsArray().Select(message => (string)message!["value"]!));
        }

        Assert.Equal(Enumerable.Repeat("early", 400), values);

        async Task PublishToEachAsync(string value)
        {
            foreach (int[] some in Enumerable.Range(0, 200).Chunk(100))
            {
                IEnumerable<string> lines = some.Select(i => $$"""{"partition": {{i}}, "value": "{{value}}"}""");
                await AskAsync($"POST {topic}/messages?batch", string.Join('\n', lines));
            }
        }
    }

    [Fact]
    public async Task A_commit_counts_only_from_the_stored_offsets()
    {
        await AskAsync("PUT billed", """{"partitions":2}""", 201);
        await AskAsync("POST billed/messages?batch", """[{"partition":0},{"partition":1},{"partition":1}]""");
        JsonNode created = await AskAsync("PUT billed/consumer/a%2Fb", null, 201);
        Assert.Equal(3, (int)created["lag"]!);
        JsonNode page = await AskAsync($"GET billed/messages?from={created["cursor"]}");
        string commit = $$"""{"from":"{{created["cursor"]}}","to":"{{page["cursor"]}}"}""";
        Assert.Equal(0, (int)(await AskAsync("PUT billed/consumer/a%2Fb", commit))["lag"]!);
        await RefusedAsync("PUT billed/consumer/a%2Fb", commit, 412, "wrong_offset");
        Assert.Equal(0, (int)(await AskAsync("PUT billed/consumer/a%2Fb"))["lag"]!);
        Assert.Equal(3, (int)(await AskAsync("PUT billed/consumer/a%2Fb", """{"to":"start"}"""))["lag"]!);
        await AskAsync("PUT billed/consumer/a%2Fb", """{"partition":1,"from":0,"to":1}""");
        Assert.Equal(2, (int)(await AskAsync("GET billed"))["consumers"]![0]!["lag"]!);
        await AskAsync("DELETE billed/consumer/a%2Fb");
        await RefusedAsync("GET billed/consumer/a%2Fb", null, 404, "no_consumer");
    }

    [Fact]
    public async Task A_filter_leaves_messages_out_and_the_limit_counts_those_too()
    {
        await AskAsync(
            "POST a~searched/messages?batch",
            """
            [{"key":"a","value":"tea"}, {"key":"ab","value":"jam"}, {"value":"oil","headers":{"h":"steam"}},
             {"key_base64":"/w==","value":"rye"}]
            """);
        Assert.Equal(["tea"], ValuesOf(await AskAsync("GET a%2Fsearched/messages?key=a")));
        Assert.Equal(["rye"], ValuesOf(await AskAsync("GET a~searched/messages?key=%FF")));
        Assert.Equal(["tea", "oil"], ValuesOf(await AskAsync("GET a~searched/messages?contains=tea")));
        // These bytes are the tag and the length of each stored value.
        Assert.Empty(ValuesOf(await AskAsync("GET a~searched/messages?contains=%12%03")));
        JsonNode page = await AskAsync("GET a~searched/messages?contains=rye&limit=3&partition=0");
        Assert.Equal((0, 3, true), (ValuesOf(page).Length, (int)page["next_offset"]!, (bool)page["more"]!));
        await RefusedAsync($"GET a~searched/messages?contains={new string('x', 257)}", null, 400, "bad_request");
    }

    [Fact]
    public async Task A_shortened_value_ends_between_characters_and_names_its_length()
    {
        await AskAsync("POST shortened/messages?key=k", "aéé");
        JsonNode message = (await AskAsync("GET shortened/messages?shorten=4"))["messages"]![0]!;
        Assert.Equal(("aé", 5), ((string)message["value"]!, (int)message["value_bytes"]!));
        Assert.Null(message["key_bytes"]);
        (await servers.Http.PutAsync("key/shortened", new ByteArrayContent([1, 2, 255, 4]), _stop.Token)).Dispose();
        JsonNode entry = JsonNode.Parse(await servers.Http.GetStringAsync("key?prefix=shortened&details&shorten=3"))!;
        Assert.Equal(("AQL/", 4), ((string)entry[0]!["value_base64"]!, (int)entry[0]!["value_bytes"]!));
    }

    [Fact]
    public async Task A_trim_ends_at_the_offsets_that_were_looked_up()
    {
        await AskAsync("PUT cut", """{"partitions":2}""", 201);
        await AskAsync("POST cut/messages?batch", """[{"partition":0},{"partition":1},{"partition":1}]""");
        JsonNode found = await AskAsync("GET cut/offsets?at=end");
        Assert.Equal([1, 2], found["partitions"]!.AsArray().Select(one => (int)one!["offset"]!));
        await AskAsync("POST cut/messages?partition=1", "later");
        await RefusedAsync("POST cut/trim", "{}", 400, "bad_request");
        await RefusedAsync("POST cut/trim?partition=1", """{"before":"end"}""", 400, "bad_request");
        await AskAsync("POST cut/trim", """{"before":1,"partition":1}""");
        Assert.Equal(3, (int)(await AskAsync("GET cut"))["messages"]!);
        await AskAsync("POST cut/trim", $$"""{"before":"{{found["cursor"]}}"}""");
        Assert.Equal(["later"], ValuesOf(await AskAsync("GET cut/messages")));
    }

    [Fact]
    public async Task The_list_of_consumers_names_their_kinds_and_dead_letters()
    {
        await AskAsync("POST %7Blisted%7D/messages", "job");
        await AskAsync("PUT %7Blisted%7D/consumer/c", null, 201);
        await AskAsync("POST %7Blisted%7D/consumer/c/give-up", """{"offset":0}""");
        JsonArray all = JsonNode.Parse(await servers.Http.GetStringAsync("consumers?prefix=%7Blisted"))!.AsArray();
        Assert.Equal(["ordered", "internal"], all.Select(one => (string)one!["kind"]!));
        Assert.Equal("""{"topic":"{listed}.c.dead","count":1}""", all[0]!["dead_letters"]!.ToJsonString());
    }

    private static bool IsMessage(SseItem<string> one) => one.EventType == "message";

    private static string[] ValuesOf(JsonNode page) =>
        [.. page["messages"]!.AsArray().Select(message => (string)message!["value"]!)];

    private static async Task<SseItem<string>> NextAsync(IAsyncEnumerator<SseItem<string>> events, string type)
    {
        do
            Assert.True(await events.MoveNextAsync());
        while (events.Current.EventType != type);
        return events.Current;
    }

    private static string KeyedBatch(int value) =>
        string.Join('\n', Enumerable.Range(0, 10).Select(key => $$"""{"key": "k{{key}}", "value": "{{value}}"}"""));

    private async Task GrowAsync(string topic, int partitions)
    {
        await using var store = new KeyValueStore(Waiting.PatientOptions(servers.ClientAddress));
        await store.Topic(topic).ConfigureAsync(new() { Partitions = partitions });
    }

    private async Task<JsonNode> RefusedAsync(string line, string? body, int status, string code)
    {
        JsonNode problem = await AskAsync(line, body, status);
        Assert.Equal(code, (string?)problem["code"]);
        return problem;
    }

    private async Task<JsonNode> AskAsync(string line, string? body = null, int status = 200, string? key = null)
    {
        using var request = new HttpRequestMessage(new HttpMethod(line.Split(' ')[0]), $"topic/{line.Split(' ')[1]}");
        request.Content = body is null ? null : new StringContent(body);
        if (key is not null)
            request.Headers.Add("Idempotency-Key", key);
        using HttpResponseMessage response = await servers.Http.SendAsync(request, _stop.Token);
        string text = await response.Content.ReadAsStringAsync(_stop.Token);
        Assert.True((int)response.StatusCode == status, $"{line}: {response.StatusCode} {text}");
        return JsonNode.Parse(text.Length > 0 ? text : "{}")!;
    }

    private async IAsyncEnumerable<SseItem<string>> StreamAsync(string topic, string? lastId, string query = "")
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, $"topic/{topic}/messages{query}");
        request.Headers.Add("Accept", "text/event-stream");
        if (lastId is not null)
            request.Headers.Add("Last-Event-ID", lastId);
        using HttpResponseMessage response =
            await servers.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, _stop.Token);
        Stream body = await response.EnsureSuccessStatusCode().Content.ReadAsStreamAsync(_stop.Token);
        await foreach (SseItem<string> one in SseParser.Create(body).EnumerateAsync(_stop.Token))
            yield return one;
    }
}
