using System.Text.Json.Nodes;

namespace Chorus.Tests.Doors;

/// <summary>Changes with the <c>tag</c> of a topic, consumer or timer in <c>If-Match</c>.</summary>
[Collection(DoorServers.Collection)]
public sealed class StateTagTests(DoorServers servers)
{
    private readonly string _topic = $"topic/tags-{Guid.NewGuid():N}";

    [Theory]
    [InlineData("DELETE", "", "")]
    [InlineData("PUT", "", """{"age_ms": 1000}""")]
    [InlineData("DELETE", "/consumer/c", "")]
    public async Task A_change_is_refused_after_a_publish_unless_growth_is_allowed(
        string method, string path, string body)
    {
        await SendAsync("PUT", "", status: 201);
        await SendAsync("PUT", "/consumer/c", status: 201);
        string tag = await TagOfAsync(path);
        await SendAsync("POST", "/messages", "meanwhile");

        Assert.Equal("changed", (string?)(await SendAsync(method, path, body, 412, tag))["code"]);
        Assert.Equal(1, (int)(await SendAsync("GET", "/consumer/c"))["lag"]!);
        await SendAsync(method, path, body, 200, tag, allowsGrowth: true);
    }

    [Fact]
    public async Task Allowing_growth_does_not_allow_other_settings_or_consumers()
    {
        await SendAsync("PUT", "", status: 201);
        string first = await TagOfAsync("");
        string second = (string)(await SendAsync("PUT", "", """{"age_ms": 5000}""", tag: first))["tag"]!;

        await SendAsync("PUT", "", """{"age_ms": 1000}""", 412, first, allowsGrowth: true);
        await SendAsync("PUT", "/consumer/c", status: 201);
        await SendAsync("DELETE", "", status: 412, tag: second, allowsGrowth: true);
        await SendAsync("DELETE", "", tag: await TagOfAsync(""));
    }

    [Fact]
    public async Task A_reset_moves_all_partitions_but_not_a_consumer_that_has_moved_or_was_replaced()
    {
        await SendAsync("PUT", "", """{"partitions": 2}""", 201);
        await SendAsync("POST", "/messages?batch", """[{"partition": 0}, {"partition": 1}]""");
        await SendAsync("PUT", "/consumer/c", status: 201);
        string tag = await TagOfAsync("/consumer/c");

        Assert.Equal(0, (int)(await SendAsync("PUT", "/consumer/c", """{"to": "end"}""", tag: tag))["lag"]!);
        await SendAsync("PUT", "/consumer/c", """{"to": "start"}""", 412, tag);
        await SendAsync("DELETE", "/consumer/c");
        await SendAsync("PUT", "/consumer/c", status: 201);
        await SendAsync("DELETE", "/consumer/c", status: 412, tag: tag);
    }

    [Fact]
    public async Task A_cancel_spares_a_timer_that_was_set_anew()
    {
        await SendAsync("POST", "/messages?after=1h&timer=x", "first", 202);
        string tag = (string)(await SendAsync("GET", "/timers"))["timers"]![0]!["tag"]!;
        await SendAsync("POST", "/messages?after=2h&timer=x", "second", 202);

        await SendAsync("DELETE", "/timer/x", status: 412, tag: tag);

        tag = (string)(await SendAsync("GET", "/timers"))["timers"]![0]!["tag"]!;
        Assert.True((bool)(await SendAsync("DELETE", "/timer/x", tag: tag))["cancelled"]!);
        Assert.False((bool)(await SendAsync("DELETE", "/timer/x", tag: tag))["cancelled"]!);
    }

    [Fact]
    public async Task A_tag_is_never_ignored()
    {
        await SendAsync("POST", "/messages", "kept");
        string tag = await TagOfAsync("");

        await SendAsync("POST", "/trim", """{"before": "end"}""", 412, tag);
        foreach (string broken in (string[])[".", "x.y", tag[..^1], $"{tag.Split('.')[0]}."])
            await SendAsync("DELETE", "", status: 412, tag: broken);

        Assert.Equal(1, (int)(await SendAsync("GET", ""))["messages"]!);
    }

    private async Task<string> TagOfAsync(string path) => (string)(await SendAsync("GET", path))["tag"]!;

    private async Task<JsonNode> SendAsync(
        string method, string path, string body = "", int status = 200, string? tag = null, bool allowsGrowth = false)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), _topic + path);
        if (body.Length > 0)
            request.Content = new StringContent(body);
        if (tag is not null)
            request.Headers.Add("If-Match", $"\"{tag}\"");
        if (allowsGrowth)
            request.Headers.Add("X-Chorus-Allow-Growth", "true");
        using HttpResponseMessage response = await servers.Http.SendAsync(request);
        string text = await response.Content.ReadAsStringAsync();
        Assert.True((int)response.StatusCode == status, $"{method} {path}: {response.StatusCode} {text}");
        return JsonNode.Parse(text.Length > 0 ? text : "{}")!;
    }
}
