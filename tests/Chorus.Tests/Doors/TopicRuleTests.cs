using System.Text.Json.Nodes;

namespace Chorus.Tests.Doors;

/// <summary>The routes of topics follow the conventions of HTTP.</summary>
[Collection(DoorServers.Collection)]
public sealed class TopicRuleTests(DoorServers servers)
{
    [Theory]
    [InlineData("POST topic/a", "DELETE GET HEAD PUT")]
    [InlineData("PUT topic/a/messages", "GET HEAD POST")]
    [InlineData("PATCH topic/a/consumer/b", "DELETE GET HEAD PUT")]
    [InlineData("OPTIONS key/a", "DELETE GET HEAD PUT")]
    [InlineData("POST status", "GET HEAD")]
    public async Task Another_method_gets_405_with_those_that_are_served(string request, string allowed)
    {
        using HttpResponseMessage response = await SendAsync(request);
        Assert.Equal(allowed.Split(' '), response.Content.Headers.Allow.Order(StringComparer.Ordinal));
        JsonNode problem = JsonNode.Parse(await response.Content.ReadAsStringAsync())!;
        Assert.Equal((405, "method_not_allowed"), ((int)response.StatusCode, (string?)problem["code"]));
    }

    [Fact]
    public async Task A_condition_that_does_not_hold_changes_nothing()
    {
        const string Exists = "If-Match:*", Missing = "If-None-Match:*", Tag = "If-Match:\"1\"";
        (string Request, string? Condition, int Status)[] steps =
        [
            ("PUT topic/if", Exists, 412), ("POST topic/if/messages", Exists, 412), ("DELETE topic/if", Exists, 412),
            ("POST topic/if/messages", Missing, 400), ("DELETE topic/if", Missing, 200), ("GET topic/if", null, 404),
            ("PUT topic/if", Missing, 201), ("PUT topic/if", Missing, 412), ("PUT topic/if", Exists, 200),
            ("POST topic/if/messages", Tag, 412), ("POST topic/if/messages?offset=0", Exists, 200),
            ("GET topic/if", Tag, 412), ("GET topic/if", Missing, 304), ("GET topic/if", "If-None-Match:\"1\"", 200),
            ("GET topic/if/messages", Tag, 412), ("GET topic/if/messages", Missing, 304), ("GET topics", Tag, 412),
            ("PUT topic/if/consumer/c", Exists, 412), ("PUT topic/if/consumer/c", Missing, 201),
            ("PUT topic/if/consumer/c", Missing, 412), ("DELETE topic/if/consumer/c", Missing, 412),
            ("GET topic/if/consumer/c", Missing, 304), ("DELETE topic/if/consumer/c", Exists, 200),
            ("DELETE topic/if/consumer/c", Exists, 412), ("DELETE topic/if", Tag, 412),
            ("DELETE topic/if", Missing, 412), ("DELETE topic/if", Exists, 200),
        ];
        foreach ((string request, string? condition, int status) in steps)
        {
            using HttpResponseMessage response = await SendAsync(request, condition);
            Assert.Equal((request, condition, status), (request, condition, (int)response.StatusCode));
        }
    }

    [Theory]
    [InlineData("GET ", null)]
    [InlineData("GET /messages", null)]
    [InlineData("GET /offsets", null)]
    [InlineData("GET /consumer/c", null)]
    [InlineData("GET /consumer/c/jobs?state=waiting", null)]
    [InlineData("PUT ", """{"age_ms": 1000000}""")]
    [InlineData("POST /messages", "more")]
    [InlineData("POST /trim", """{"before": "end"}""")]
    [InlineData("PUT /consumer/c", """{"to": "end"}""")]
    [InlineData("POST /consumer/c/pause", null)]
    [InlineData("POST /consumer/c/resume", null)]
    [InlineData("POST /consumer/c/retry", null)]
    [InlineData("POST /consumer/c/give-up", """{"offset": 1}""")]
    [InlineData("POST /consumer/c/replay", """{"offset": 0}""")]
    [InlineData("GET /consumer/c/jobs?state=dead&dead_letters=letters", null)]
    [InlineData("DELETE /consumer/c", null)]
    [InlineData("DELETE ", null)]
    public async Task A_request_with_the_id_of_a_topic_does_not_reach_one_that_was_created_again(
        string line, string? body)
    {
        string topic = $"topic/again-{Guid.NewGuid():N}";
        async Task<int> StatusAsync(string request, string? content = null, string? header = null)
        {
            using HttpResponseMessage response = await SendAsync(request.Replace(" ", $" {topic}"), header, content);
            return (int)response.StatusCode;
        }
        async Task<JsonNode> CreateAsync()
        {
            await StatusAsync("POST /messages?batch", """[{"value": "dead"}, {"value": "next"}]""");
            await StatusAsync("PUT /consumer/c");
            return JsonNode.Parse(await servers.Http.GetStringAsync($"{topic}/consumer/c"))!["topic_id"]!;
        }
        JsonNode earlier = await CreateAsync();
        await StatusAsync("DELETE ");
        JsonNode present = await CreateAsync();
        Assert.Equal(200, await StatusAsync("POST /consumer/c/give-up", """{"offset": 0}"""));
        string before = await servers.Http.GetStringAsync(topic);

        Assert.Equal(412, await StatusAsync(line, body, $"If-Match:\"{earlier}\""));

        Assert.Equal(before, await servers.Http.GetStringAsync(topic));
        Assert.Equal(200, await StatusAsync(line, body, $"If-Match:\"{present}\""));
    }

    [Theory]
    [InlineData("from=2001-01-31T12:00:00.123456789Z", 1)]
    [InlineData("from=2001-01-31%2012:00:00+01:00&wait=500ms", 1)]
    [InlineData("from=1h30m", 1)]
    [InlineData("from=@1000000000", 1)]
    [InlineData("from=now", 0)]
    public async Task A_time_is_a_position_and_a_refused_stream_is_a_page(string query, int count)
    {
        (await SendAsync("POST topic/times/messages?offset=0")).Dispose();
        using HttpResponseMessage response =
            await SendAsync($"GET topic/times/messages?{query}", "Accept:text/event-stream;q=0, */*");
        Assert.Equal("application/json", response.Content.Headers.ContentType?.MediaType);
        Assert.Equal(count, JsonNode.Parse(await response.Content.ReadAsStringAsync())!["messages"]!.AsArray().Count);
    }

    [Theory]
    [InlineData("utf-8 crlf", true)]
    [InlineData("utf-8 mark crlf", true)]
    [InlineData("utf-16 mark crlf", false)]
    [InlineData("utf-16", false)]
    public async Task A_body_of_JSON_must_be_UTF8_and_may_have_a_byte_order_mark(string form, bool isAccepted)
    {
        (string Path, string Json)[] requests =
        [
            ("topic/saved/messages?batch", """[{"value":"é"}]"""), ("key", """{"saved":"é"}"""),
            ("keys", """["saved"]"""),
        ];
        foreach ((string path, string json) in requests)
        {
            using var body = new ByteArrayContent(SavedText.As(form, json + "\n"));
            using HttpResponseMessage response = await servers.Http.PostAsync(path, body);
            Assert.Equal(isAccepted, response.IsSuccessStatusCode);
            Assert.Equal(!isAccepted, (await response.Content.ReadAsStringAsync()).Contains("in UTF-8"));
        }
    }

    [Fact]
    public async Task A_purge_that_goes_on_spares_the_jobs_that_have_come_since_it_began()
    {
        const string Publish = "POST topic/purged/messages?batch";
        const string Purge = "POST topic/purged/consumer/c/purge";
        const string Job = """[{"key": "ann", "value": "paid"}]""";
        await AskAsync(Publish, Job);
        await AskAsync("PUT topic/purged/consumer/c", """{"order_by_key": true}""");
        JsonNode first = await AskAsync(Purge, """{"key": "ann", "discard": true}""");
        await AskAsync(Publish, Job);

        JsonNode next = await AskAsync(Purge, $$"""{"key": "ann", "discard": true, "ends": {{first["ends"]}} }""");

        Assert.Equal((1, 0, false), ((int)first["purged"]!, (int)next["purged"]!, (bool)next["more"]!));
        Assert.Equal(1, (int)(await AskAsync(Purge, """{"key": "ann", "discard": true}"""))["purged"]!);
        Assert.Equal("bad_request", (string?)(await AskAsync(Purge, """{"key": "ann", "ends": [-1]}"""))["code"]);

        async Task<JsonNode> AskAsync(string line, string body)
        {
            using HttpResponseMessage response = await SendAsync(line, body: body);
            return JsonNode.Parse(await response.Content.ReadAsStringAsync())!;
        }
    }

    private async Task<HttpResponseMessage> SendAsync(string line, string? header = null, string? body = null)
    {
        using var request = new HttpRequestMessage(new HttpMethod(line.Split(' ')[0]), line.Split(' ')[1]);
        request.Content = body is null ? null : new StringContent(body);
        if (header?.Split(':') is [var name, var value])
            request.Headers.Add(name, value);
        return await servers.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }
}
