using System.Net;
using System.Text;
using System.Text.Json.Nodes;

namespace Chorus.Tests.Doors;

/// <summary>Keys by HTTP.</summary>
[Collection(DoorServers.Collection)]
public sealed class KeyRouteTests(DoorServers servers)
{
    [Fact]
    public async Task The_lines_of_hraftd_work_as_they_are_typed()
    {
        // As curl -d sends it.
        HttpResponseMessage set = await SendAsync(
            HttpMethod.Post, "key", """{"foo": "bar", "user": "<b>&"}""", "application/x-www-form-urlencoded");
        Assert.Equal((HttpStatusCode.OK, ""), (set.StatusCode, await set.Content.ReadAsStringAsync()));
        Assert.Equal("bar", (string?)JsonNode.Parse(await servers.Http.GetStringAsync("key/foo"))!["foo"]);
        string markup = await servers.Http.GetStringAsync("key/user");
        Assert.DoesNotContain("<b>", markup, StringComparison.Ordinal);
        Assert.Equal("<b>&", (string?)JsonNode.Parse(markup)!["user"]);
        Assert.Equal(HttpStatusCode.OK, (await SendAsync(HttpMethod.Delete, "key/foo")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await SendAsync(HttpMethod.Delete, "key/foo")).StatusCode);
        Assert.Equal(HttpStatusCode.NotFound, (await SendAsync(HttpMethod.Get, "key/foo")).StatusCode);
    }

    [Theory]
    [InlineData("GET", "keys?key=a&at=1")]
    [InlineData("GET", "key?prefix=a&at=1")]
    [InlineData("GET", "watch?prefix=a&to=0s")]
    [InlineData("DELETE", "key/a?at=1")]
    public async Task A_route_of_the_present_refuses_a_moment(string method, string path) =>
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync(new HttpMethod(method), path)).StatusCode);

    [Fact]
    public async Task A_write_depends_on_the_version_that_was_read()
    {
        Assert.Equal(HttpStatusCode.Created, (await PutAsync("key/etag", "1", "If-None-Match", "*")).StatusCode);
        HttpResponseMessage second = await PutAsync("key/etag", "2", "If-None-Match", "*");
        JsonNode problem = JsonNode.Parse(await second.Content.ReadAsStringAsync())!;
        Assert.Equal((HttpStatusCode.PreconditionFailed, "application/problem+json", "condition_failed"),
            (second.StatusCode, second.Content.Headers.ContentType!.MediaType, (string?)problem["code"]));
        string tag = (await SendAsync(HttpMethod.Get, "key/etag")).Headers.ETag!.ToString();
        HttpResponseMessage changed = await PutAsync("key/etag", "2", "If-Match", tag);
        Assert.Equal(HttpStatusCode.OK, changed.StatusCode);
        Assert.Equal(HttpStatusCode.PreconditionFailed, (await PutAsync("key/etag", "3", "If-Match", tag)).StatusCode);
        string newer = changed.Headers.ETag!.ToString();
        Assert.Equal(newer, (await SendAsync(HttpMethod.Get, "key/etag")).Headers.ETag!.ToString());
        // As a proxy that compresses makes it.
        Assert.Equal(HttpStatusCode.OK, (await PutAsync("key/etag", "3", "If-Match", $"W/{newer}")).StatusCode);
        Assert.Equal(HttpStatusCode.PreconditionFailed, (await PutAsync("key/none", "1", "If-Match", "*")).StatusCode);
    }

    [Fact]
    public async Task A_list_gives_no_two_keys_one_name()
    {
        (await servers.Http.PutAsync("key/twin", new ByteArrayContent([0xFF]))).EnsureSuccessStatusCode();
        Assert.Equal(HttpStatusCode.OK, (await SendAsync(HttpMethod.Get, "key?prefix=twin")).StatusCode);
        await PutAsync("key/twin_base64", "x", "X", "x");
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync(HttpMethod.Get, "key?prefix=twin")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await SendAsync(HttpMethod.Get, "key?prefix=twin&details")).StatusCode);
    }

    [Fact]
    public async Task Any_bytes_are_a_key_and_a_value()
    {
        await PutAsync("key/a%2Fb%01%FF", "x", "X", "x");
        Assert.Equal("x", await servers.Http.GetStringAsync("key/a%2Fb%01%FF"));
        await PutAsync("key?key=../odd", "y", "X", "x");
        Assert.Equal("y", await servers.Http.GetStringAsync("key?key=../odd&raw"));
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync(HttpMethod.Post, "key", "[1]")).StatusCode);
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync(HttpMethod.Post, "key", """{"a": 1}""")).StatusCode);
        HttpResponseMessage large =
            await SendAsync(HttpMethod.Put, "key/large", new string('x', (1 << 20) + 1));
        Assert.Equal(HttpStatusCode.RequestEntityTooLarge, large.StatusCode);
    }

    [Fact]
    public async Task Keys_are_listed_by_their_beginning_in_order()
    {
        await SendAsync(HttpMethod.Post, "key", """{"list/b": "2", "list/a": "1", "list/c": "3", "lisp": "4"}""");
        Assert.Equal("""{"list/a":"1","list/b":"2","list/c":"3"}""",
            (await servers.Http.GetStringAsync("key?prefix=list/")).Trim());
        HttpResponseMessage first = await SendAsync(HttpMethod.Get, "key?prefix=list/&keys&limit=2");
        Assert.Equal("""["list/a","list/b"]""", (await first.Content.ReadAsStringAsync()).Trim());
        string last = Assert.Single(first.Headers.GetValues("X-Chorus-More"));
        Assert.Equal("""["list/c"]""",
            (await servers.Http.GetStringAsync($"key?prefix=list/&keys&after={last}")).Trim());
    }

    [Fact]
    public async Task A_watch_tells_each_change_once_and_goes_on_where_it_was_left()
    {
        await PutAsync("key/watch/1", "one", "X", "x");
        JsonNode details = JsonNode.Parse(await servers.Http.GetStringAsync("key?prefix=watch/&details"))!;
        ulong from = (ulong)details[0]!["version"]!;
        await SendAsync(HttpMethod.Post, "key", """{"watch/2": "two", "watch/3": "three"}""");
        await SendAsync(HttpMethod.Delete, "key/watch/2");
        List<string> events = await WatchAsync($"watch?prefix=watch/&from={from}", null, 3);
        Assert.Contains("\"value\":\"two\"", events[0], StringComparison.Ordinal);
        Assert.DoesNotContain("id:", events[0], StringComparison.Ordinal);
        Assert.StartsWith("event: delete", events[2], StringComparison.Ordinal);
        string id = events[1].Split('\n').Single(line => line.StartsWith("id:", StringComparison.Ordinal))[4..];
        Assert.Equal(events[2], Assert.Single(await WatchAsync("watch?prefix=watch/", id, 1)));
    }

    [Fact]
    public async Task A_watch_names_its_place_at_once_and_behind_each_command()
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(20));
        using var reader = new StreamReader(await servers.Http.GetStreamAsync("watch?prefix=place/", patience.Token));
        await SendAsync(HttpMethod.Post, "key", """{"place/1": "x", "elsewhere": "y"}""");
        await SendAsync(HttpMethod.Put, "key/place/2?ttl=0.001", "z");
        string text = "";
        while (!text.Contains("event: expire") || !text.EndsWith("\n\n", StringComparison.Ordinal))
            text += (await reader.ReadLineAsync(patience.Token) ?? throw new EndOfStreamException(text)) + "\n";
        Assert.Matches(@"^:.*\nid: [-\w]{36}/\d+/\w+\n\nevent: set\nid: (\d+)\ndata: .*""index"":\1,", text);
        string? position = await reader.ReadLineAsync(patience.Token);
        Assert.Matches(@"^id: [-\w]{36}/\d+/(?!0{16})\w{16}$", position);
    }

    [Fact]
    public async Task No_condition_is_ignored()
    {
        string tag = (await SendAsync(HttpMethod.Put, "key/both", "1")).Headers.ETag!.ToString();
        async Task<int> AskAsync(HttpMethod method, string path, string match, string? none = null)
        {
            using var request = new HttpRequestMessage(method, path);
            request.Content = method == HttpMethod.Delete ? null : new StringContent("""{"a":"2"}""");
            request.Headers.Add("If-Match", match);
            if (none is not null)
                request.Headers.Add("If-None-Match", none);
            return (int)(await servers.Http.SendAsync(request)).StatusCode;
        }
        Assert.Equal(412, await AskAsync(HttpMethod.Put, "key/both", "\"1\"", "\"2\""));
        Assert.Equal(412, await AskAsync(HttpMethod.Put, "key/both", "*", "*"));
        Assert.Equal(412, await AskAsync(HttpMethod.Get, "key/both", "\"1\""));
        Assert.Equal(304, await AskAsync(HttpMethod.Head, "key/both", tag, tag));
        Assert.Equal(400, await AskAsync(HttpMethod.Post, "key", tag));
        Assert.Equal(200, await AskAsync(HttpMethod.Put, "key/both", $"\"1\", {tag}"));
        Assert.Equal(412, await AskAsync(HttpMethod.Delete, "key/both", $"\"1\", {tag}"));
    }

    [Theory]
    [InlineData("POST", "key", """{"half": "\ud800"}""", 400)]
    [InlineData("POST", "key/foo", "bar", 405)]
    [InlineData("PUT", "key?key=", "x", 400)]
    [InlineData("GET", "key/missing", null, 404)]
    public async Task A_problem_names_its_cure(string method, string path, string? body, int status)
    {
        HttpResponseMessage answer = await SendAsync(new HttpMethod(method), path, body);
        Assert.Equal(status, (int)answer.StatusCode);
        Assert.NotNull(JsonNode.Parse(await answer.Content.ReadAsStringAsync())!["cure"]);
    }

    [Fact]
    public async Task A_list_goes_on_behind_a_key_that_is_no_text()
    {
        await SendAsync(HttpMethod.Put, "key/bytes/%80", "first");
        await SendAsync(HttpMethod.Put, "key?key=bytes/%81", "second");
        // As text both would have the same name.
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync(HttpMethod.Get, "key?prefix=bytes/")).StatusCode);
        HttpResponseMessage first = await SendAsync(HttpMethod.Get, "key?prefix=bytes/&details&limit=1");
        string last = Assert.Single(first.Headers.GetValues("X-Chorus-More"));
        JsonNode rest = JsonNode.Parse(await servers.Http.GetStringAsync($"key?prefix=bytes/&details&after={last}"))!;
        Assert.Equal("second", (string?)Assert.Single(rest.AsArray())!["value"]);
    }

    [Fact]
    public async Task Pages_of_other_sites_are_refused()
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, "key") { Content = new StringContent("{}") };
        request.Headers.Add("Sec-Fetch-Site", "cross-site");
        Assert.Equal(HttpStatusCode.Forbidden, (await servers.Http.SendAsync(request)).StatusCode);
        Assert.Equal(HttpStatusCode.Forbidden, (await PutAsync("key/o", "", "Origin", "http://a.example")).StatusCode);
        string own = servers.Http.BaseAddress!.GetLeftPart(UriPartial.Authority);
        Assert.Equal(HttpStatusCode.OK, (await PutAsync("key/o", "", "Origin", own)).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await PutAsync("key/o", "", "Sec-Fetch-Site", "same-origin")).StatusCode);
        Assert.Equal(HttpStatusCode.Forbidden, (await PutAsync("key/o", "", "Sec-Fetch-Site", "same-site")).StatusCode);
        Assert.Equal(HttpStatusCode.Forbidden, (await PutAsync("key/o", "", "Origin", "http://127.0.0.1")).StatusCode);
        using var other = new HttpRequestMessage(HttpMethod.Get, "key/foo");
        other.Headers.Host = "rebound.example";
        Assert.Equal(HttpStatusCode.Forbidden, (await servers.Http.SendAsync(other)).StatusCode);
    }

    [Theory]
    [InlineData("Content-Range", "bytes 6-9/10", 400)]
    [InlineData("Content-Encoding", "gzip", 415)]
    [InlineData("Content-Encoding", "identity", 200)]
    public async Task A_partial_or_compressed_body_replaces_no_value(string header, string content, int status)
    {
        await SendAsync(HttpMethod.Put, "key/whole", "old");
        var body = new StringContent("new");
        body.Headers.TryAddWithoutValidation(header, content);
        Assert.Equal(status, (int)(await servers.Http.PutAsync("key/whole", body)).StatusCode);
        Assert.Equal(status == 200 ? "new" : "old", await servers.Http.GetStringAsync("key/whole?raw"));
    }

    [Theory]
    [InlineData("key/switch?", "raw")]
    [InlineData("key?prefix=switch&", "keys")]
    [InlineData("key?prefix=switch&", "details")]
    public async Task A_boolean_parameter_is_off_when_it_is_false(string path, string name)
    {
        await SendAsync(HttpMethod.Put, "key/switch", "v");
        string off = await servers.Http.GetStringAsync(path);
        Assert.Equal(off, await servers.Http.GetStringAsync($"{path}{name}=false"));
        Assert.NotEqual(off, await servers.Http.GetStringAsync($"{path}{name}=true"));
    }

    [Fact]
    public async Task Every_route_that_answers_GET_answers_HEAD()
    {
        string[] paths = ["events", "watch", "", "livez", "readyz", "status", "metrics", "openapi.json", "keys?key=a"];
        foreach (string path in paths)
        {
            HttpResponseMessage head = await SendAsync(HttpMethod.Head, path);
            Assert.Equal((path, HttpStatusCode.OK), (path, head.StatusCode));
            Assert.NotNull(head.Content.Headers.ContentType);
        }
    }

    [Fact]
    public async Task What_one_door_has_written_all_others_tell()
    {
        using TextLine memcached = servers.Memcached();
        using TextLine classroom = servers.Classroom();
        memcached.Ask("set shared 0 0 1\r\n1\r\n", "STORED\r\n");
        HttpResponseMessage read = await SendAsync(HttpMethod.Get, "key/shared?raw");
        string version = read.Headers.ETag!.Tag.Trim('"');
        classroom.Ask("getm shared\r\n", $"VALUE {version} 0 1\r\n1\r\n");
        await PutAsync("key/shared", "2", "If-Match", $"\"{version}\"");
        memcached.Ask($"cas shared 0 0 1 {version}\r\n3\r\n", "EXISTS\r\n");
        memcached.Ask("get shared\r\n", "VALUE shared 0 1\r\n2\r\nEND\r\n");
    }

    [Fact]
    public async Task The_description_of_the_routes_is_served() => Assert.NotNull(
        JsonNode.Parse(await servers.Http.GetStringAsync("openapi.json"))!["paths"]!["/key/{key}"]);

    private async Task<List<string>> WatchAsync(string path, string? lastId, int count)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, path);
        if (lastId is not null)
            request.Headers.Add("Last-Event-ID", lastId);
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(20));
        using HttpResponseMessage answer =
            await servers.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, patience.Token);
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync(patience.Token));
        List<string> events = [];
        var one = new StringBuilder();
        while (events.Count < count)
        {
            string line = (await reader.ReadLineAsync(patience.Token))!;
            if (line.Length > 0)
                one.Append(line).Append('\n');
            else
            {
                if (one.ToString().Contains("data:", StringComparison.Ordinal))
                    events.Add(one.ToString());
                one.Clear();
            }
        }
        return events;
    }

    private Task<HttpResponseMessage> PutAsync(string path, string value, string header, string content)
    {
        var request = new HttpRequestMessage(HttpMethod.Put, path) { Content = new StringContent(value) };
        request.Headers.TryAddWithoutValidation(header, content);
        return servers.Http.SendAsync(request);
    }

    private Task<HttpResponseMessage> SendAsync(
        HttpMethod method, string path, string? body = null, string type = "application/json") =>
        servers.Http.SendAsync(new HttpRequestMessage(method, path)
        {
            Content = body is null ? null : new StringContent(body, Encoding.UTF8, type),
        });
}
