using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Doors;

namespace Chorus.Tests.Timers;

/// <summary>Timers by HTTP, at a running replica. Each test has a topic of its own.</summary>
[Collection(DoorServers.Collection)]
public sealed class TimerRouteTests(DoorServers servers)
{
    private readonly string _topic = $"timers-{Guid.NewGuid():N}";

    [Fact]
    public async Task Timers_are_replaced_listed_in_pages_and_cancelled()
    {
        Assert.False((bool)(await SendAsync("POST", "messages?after=1h&timer=a/1", 202))["replaced"]!);
        Assert.True((bool)(await SendAsync("POST", "messages?after=2h&timer=a/1", 202))["replaced"]!);
        await SendAsync("POST", "messages?cron=0+9+1+1+*&zone=Europe/Berlin&timer=b", 202);

        Assert.True((bool)(await SendAsync("GET", "timers?limit=1"))["more"]!);
        var due = (DateTimeOffset)(await SendAsync("GET", "timers?after=a/1"))["timers"]![0]!["due"]!;
        Assert.Equal("01-01 09:00:00", InZone(due, "Europe/Berlin", "MM-dd HH:mm:ss"));
        Assert.True((bool)(await SendAsync("DELETE", "timer/a/1"))["cancelled"]!);
        Assert.False((bool)(await SendAsync("DELETE", "timer/a%2F1"))["cancelled"]!);
    }

    [Fact]
    public async Task A_repeated_acknowledgement_sets_and_cancels_its_timers_once()
    {
        await SendAsync("POST", "messages?after=1h&timer=timeout", 202);
        await SendAsync("POST", "messages?after=0", 202);
        JsonNode job = (await SendAsync("POST", "consumer/c/take?wait=30"))["messages"]![0]!;
        string ack = $$"""
            {"receipts": ["{{job["receipt"]}}"], "cancel": [{"topic": "{{_topic}}", "timer": "timeout"}],
             "publish": [{"topic": "{{_topic}}", "value": "next", "after": 3600}]}
            """;

        await SendAsync("POST", "consumer/c/ack", 400, ack.Replace(": 3600", ": null"));
        await SendAsync("POST", "consumer/c/ack", body: ack);
        await SendAsync("POST", "consumer/c/ack", body: ack);

        Assert.Equal("next", $"{Assert.Single((await SendAsync("GET", "timers"))["timers"]!.AsArray())!["value"]}");
    }

    [Theory]
    [InlineData("asia/tokyo")]
    [InlineData("Tokyo+Standard+Time")]
    public async Task A_cron_timer_takes_common_spellings_and_shows_its_next_runs(string zone)
    {
        JsonNode set = await SendAsync("POST", $"messages?cron=0+9+*+*+Monday&zone={zone}&timer=a@b.example", 202);

        Assert.Equal(5, set["next_runs"]!.AsArray().DistinctBy(run => $"{run}").Count());
        Assert.All(set["next_runs"]!.AsArray(), run => Assert.Matches(@"^Mon \S+ 09:00:00 \+\d\d:\d\d$", $"{run}"));
        string first = InZone((DateTimeOffset)set["due"]!, "Asia/Tokyo", "ddd yyyy-MM-dd HH:mm:ss zzz");
        Assert.Equal(first, $"{set["next_runs"]![0]}");
        JsonNode listed = (await SendAsync("GET", "timers"))["timers"]![0]!;
        Assert.Equal("0 9 * * Mon Asia/Tokyo", $"{listed["cron"]} {listed["zone"]}");
        Assert.True((bool)(await SendAsync("DELETE", "timer/a@b.example"))["cancelled"]!);
    }

    [Theory]
    [InlineData("a", CommandVersions.Timers)]
    [InlineData("a@b", CommandVersions.AtSignInTimers)]
    public void The_name_of_a_timer_decides_which_replicas_can_apply_it(string name, byte version) =>
        Assert.Equal(version, new StoreCommand(TopicCommand.Write(TimerRequests.CancelStep("t", name))).Version);

    [Theory]
    [InlineData("timer=a", "exactly one")]
    [InlineData("after=1&at=2030-01-01", "exactly one")]
    [InlineData("after=", "duration")]
    [InlineData("after=-1", "duration")]
    [InlineData("after=1&batch", "one message")]
    [InlineData("after=1&timer=a/..", "slash")]
    [InlineData("cron=@daily", "needs timer")]
    [InlineData("cron=0+0+30+2+*&timer=a", "never occurs")]
    public async Task A_bad_timer_is_refused_with_its_cause_and_creates_no_topic(string query, string cause)
    {
        Assert.Contains(cause, $"{await SendAsync("POST", $"messages?{query}", 400)}");
        await SendAsync("GET", "timers", 404);
        await SendAsync("DELETE", "timer/a", 404);
    }

    // The offset comes from the machine's time zone data, since a zone's future rules may change.
    private static string InZone(DateTimeOffset time, string zone, string format) =>
        TimeZoneInfo.ConvertTimeBySystemTimeZoneId(time, zone).ToString(format, CultureInfo.InvariantCulture);

    private async Task<JsonNode> SendAsync(string method, string path, int status = 200, string body = "")
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), $"topic/{_topic}/{path}");
        request.Content = new StringContent(body);
        using HttpResponseMessage response = await servers.Http.SendAsync(request);
        string text = await response.Content.ReadAsStringAsync();
        Assert.True((int)response.StatusCode == status, $"{path}: {response.StatusCode} {text}");
        return JsonNode.Parse(text)!;
    }
}
