using System.Text.Json.Nodes;
using Chorus.Common.Protocol;
using Chorus.Tests.Doors;
using Chorus.Tests.Subscriptions;

namespace Chorus.Tests.Queues;

/// <summary>Work queues by HTTP, at a running replica. Each test has a topic of its own.</summary>
[Collection(DoorServers.Collection)]
public sealed class JobRouteTests(DoorServers servers)
{
    private readonly string _topic = $"jobs-{Guid.NewGuid():N}";

    [Fact]
    public async Task An_acknowledgement_has_its_effects_once_even_if_it_is_repeated()
    {
        await PublishAsync("a", "b");
        JsonNode[] jobs = await TakeAsync("limit=5");
        Assert.Equal(["a 1", "b 1"], jobs.Select(job => $"{job["value"]} {job["attempt"]}"));
        string effects = $$"""
            "set": {"{{_topic}}": "yes"}, "delete": ["none"], "publish": [{"topic": "{{_topic}}.out", "value": "7"}]
            """;

        Assert.Equal("ok", OutcomesOf(await SettleAsync("ack", [jobs[0]], effects)));
        Assert.Equal("settled", OutcomesOf(await SettleAsync("ack", [jobs[0]], effects)));
        Assert.Equal("settled ok", OutcomesOf(await SettleAsync("ack", jobs, effects, 409)));
        Assert.Equal("settled ok", OutcomesOf(await SettleAsync("ack", jobs)));

        Assert.Contains("yes", await servers.Http.GetStringAsync($"key/{_topic}"));
        Assert.Equal(1, (int)(await GetAsync($"{_topic}.out"))["messages"]!);
        Assert.Empty(await TakeAsync());
    }

    [Fact]
    public async Task A_late_acknowledgement_counts_unless_the_job_was_taken_again()
    {
        await PublishAsync("a", "b", "c");
        JsonNode[] late = await TakeAsync("limit=3&lease=2");
        await SettleAsync("extend", [late[2]], """ "lease": "1h" """);
        await SettleAsync("extend", late[..2], """ "lease": 0.1 """);

        JsonNode again = Assert.Single(await TakeAsync("wait=30"));

        Assert.Equal("a 2", $"{again["value"]} {again["attempt"]}");
        JsonNode lost = await SettleAsync("ack", [late[0]], $$""" "set": {"{{_topic}}": "no"} """, 409);
        Assert.Equal("lease_lost", (string?)lost["code"]);
        Assert.Equal("lease_lost ok ok", OutcomesOf(await SettleAsync("ack", late, status: 409)));
        Assert.Equal("settled", (string?)(await SettleAsync("extend", [late[1]], status: 409))["code"]);
        Assert.False((await servers.Http.GetAsync($"key/{_topic}")).IsSuccessStatusCode);
    }

    [Fact]
    public async Task Released_rejected_and_exhausted_jobs_end_as_dead_letters_with_their_causes()
    {
        await PublishAsync("failing", "rejected", "exhausted", "later");
        JsonNode[] jobs = await TakeAsync("limit=4&tries=2&lease=60");
        await SettleAsync("reject", [jobs[1]], """ "error": "malformed" """);
        await SettleAsync("release", [jobs[3]], """ "delay": 3600 """);
        await SettleAsync("release", [jobs[0]], """ "delay": 0 """);
        await SettleAsync("release", await TakeAsync("tries=2"), """ "delay": 0, "refund": true """);
        await SettleAsync("release", await TakeAsync("tries=2"), """ "error": "no tea" """);
        await SettleAsync("release", [jobs[2]], """ "delay": 0 """);

        Assert.Empty(await TakeAsync("tries=1"));

        JsonArray letters = (await GetAsync($"%7B{_topic}%7D.c.dead/messages"))["messages"]!.AsArray();
        Assert.Equal(
            ["rejected: malformed", "failing: no tea", "exhausted: the job has had its 1 attempt"],
            letters.Select(one => $"{one!["value"]}: {one["headers"]!.AsArray()[^5]!["value"]}".Split(';')[0]));
        JsonNode counts = (await GetAsync($"{_topic}/consumer/c"))["jobs"]!;
        Assert.Equal((0, 1, 3), ((int)counts["waiting"]!, (int)counts["delayed"]!, (int)counts["dead"]!));
    }

    [Fact]
    public async Task One_job_wakes_one_of_many_waiting_workers()
    {
        await PublishAsync("first");
        await SettleAsync("ack", await TakeAsync());
        List<Task<JsonNode[]>> takes = [.. Enumerable.Range(0, 20).Select(_ => TakeAsync("wait=60&lease=600"))];

        await PublishAsync("only");

        Task<JsonNode[]> woken = await Task.WhenAny(takes);
        Assert.Equal("only", (string?)Assert.Single(await woken)["value"]);
        takes.Remove(woken);
        await PublishAsync([.. takes.Select((_, i) => $"{i}")]);
        Assert.Equal(19, (await Task.WhenAll(takes)).DistinctBy(jobs => (string?)jobs.Single()["value"]).Count());
    }

    [Fact]
    public async Task A_response_is_limited_in_size_and_the_rest_keep_their_attempts()
    {
        for (int i = 0; i < 6; i++)
            await PublishAsync(new string('x', 900_000));

        Assert.Equal(5, (await TakeAsync("limit=6")).Length);
        Assert.Equal(1, (int)Assert.Single(await TakeAsync("limit=6"))["attempt"]!);
    }

    [Fact]
    public async Task A_bad_request_gets_a_clear_error_and_changes_nothing()
    {
        Assert.Equal("no_topic", (string?)(await PostAsync("consumer/c/take", "", 404))["code"]);
        await PublishAsync("a");
        JsonNode job = Assert.Single(await TakeAsync("lease=600"));
        string receipt = (string)job["receipt"]!;
        foreach (string bad in (string[])["", "é", receipt[1..], receipt[..^4], $"B{receipt}", new('A', 9_999)])
        {
            JsonNode problem = await PostAsync("consumer/c/ack", $$"""{"receipts": ["{{receipt}}", "{{bad}}"]}""", 400);
            Assert.Equal("bad_receipt", (string?)problem["code"]);
        }
        await PostAsync("consumer/other/ack", $$"""{"receipts": ["{{receipt}}"]}""", 400);
        foreach (string body in (string[])["", "{", """{"receipts": []}""", """{"receipts": [1]}"""])
            await PostAsync("consumer/c/ack", body, 400);
        foreach (string effects in (string[])[""" "set": {"a": 1}""", """ "set": {"": ""}""", """ "publish": [{}]"""])
            await SettleAsync("ack", [job], effects, 400);
        await SettleAsync("ack", [job, job], """ "set": {"a": "1"} """, 400);
        await SettleAsync("release", [job], """ "delay": -1 """, 400);
        foreach (string query in (string[])["limit=0", "limit=1025", "lease=0", "wait=61", "dead_letters=-", "max=1"])
            await PostAsync($"consumer/c/take?{query}", "", 400);
        await PostAsync("consumer/c/take", """{"limit": 3}""", 400);
        (await servers.Http.PutAsync($"topic/{_topic}/consumer/ordered", null)).EnsureSuccessStatusCode();
        Assert.Contains("-shared", (string?)(await PostAsync("consumer/ordered/take", "", 409))["detail"]);

        Assert.Equal("ok", OutcomesOf(await SettleAsync("ack", [job])));
    }

    [Fact]
    public async Task An_operator_lists_pauses_retries_gives_up_and_replays()
    {
        await PublishAsync("a", "b", "c");
        JsonNode[] jobs = await TakeAsync("limit=3&lease=600&tries=1&retry_for=24h");
        await PostAsync("consumer/c/pause", "");
        await SettleAsync("release", [jobs[0]], """ "delay": 3600 """);
        await PostAsync(
            "consumer/c/reject",
            $$"""{"receipts": ["{{jobs[1]["receipt"]}}"], "error": "\udce9 \\ud800 \ud83d\ude00"}""");

        JsonArray listed = (await GetAsync($"{_topic}/consumer/c/jobs"))["jobs"]!.AsArray();
        Assert.Equal(
            ["running 2 1 ", "delayed 0 1 ", "dead 1 1 \uFFFD \\ud800 \U0001F600"],
            listed.Select(job => $"{job!["state"]} {job["offset"]} {job["attempt"]} {job["error"]}"));
        Assert.InRange(((DateTimeOffset)listed[1]!["due"]! - DateTimeOffset.UtcNow).TotalMinutes, 55, 61);
        Assert.True((bool)(await GetAsync($"{_topic}/consumer/c/jobs?skip=1&limit=1"))["more"]!);

        await PostAsync("consumer/c/retry?offset=0", "", 400);
        await PostAsync("consumer/c/retry", """{"offset": 2}""", 404);
        await PostAsync("consumer/c/retry", """{"offset": 0}""");
        await PostAsync("consumer/c/give-up", """{"offset": 2}""");
        Assert.Equal("settled", OutcomesOf(await SettleAsync("ack", [jobs[2]])));
        await PostAsync("consumer/c/replay", """{"offset": 2}""");
        await PostAsync("consumer/c/replay", """{"offset": 2}""", 404);
        Assert.Contains("paused", (string?)(await PostAsync("consumer/c/take", ""))["note"]);
        await PostAsync("consumer/c/resume", "");

        Assert.Equal(["a 2", "c 1"], (await TakeAsync("limit=9")).Select(job => $"{job["value"]} {job["attempt"]}"));
    }

    [Fact]
    public async Task A_replay_takes_the_letter_that_it_names_or_else_that_of_the_present_topic()
    {
        foreach (string value in (string[])["first", "second", "present"])
        {
            (await servers.Http.DeleteAsync($"topic/{_topic}")).Dispose();
            await PublishAsync(value);
            await SettleAsync("reject", await TakeAsync());
        }

        await PostAsync("consumer/c/replay", """{"offset": 0}""");
        await PostAsync("consumer/c/replay", """{"offset": 1, "letter": 1}""", 404);
        await PostAsync("consumer/c/replay", """{"offset": 0, "letter": 99}""", 404);
        await PostAsync("consumer/c/replay", """{"offset": 0, "letter": 1}""");
        await PostAsync("consumer/c/replay", """{"offset": 0, "letter": 1}""", 404);
        await PostAsync("consumer/c/replay", """{"offset": 0}""");

        Assert.Equal(["present", "second", "first"], (await TakeAsync("limit=9")).Select(job => $"{job["value"]}"));
    }

    [Fact]
    public async Task A_letter_can_be_replayed_although_the_present_topic_lacks_its_partition()
    {
        (await servers.Http.PutAsync($"topic/{_topic}", new StringContent("""{"partitions": 2}"""))).Dispose();
        await PostAsync("messages?partition=1", "earlier");
        await SettleAsync("reject", await TakeAsync());
        (await servers.Http.DeleteAsync($"topic/{_topic}")).Dispose();
        await PublishAsync("present");
        await TakeAsync("lease=600");

        await PostAsync("consumer/c/replay", """{"partition": 1, "offset": 0, "letter": 0}""");

        Assert.Equal("earlier", (string?)Assert.Single(await TakeAsync())["value"]);
    }

    [Fact]
    public async Task A_consumer_with_the_name_of_a_replayer_does_not_decide_where_the_letters_of_a_queue_are()
    {
        await PublishAsync("a", "b");
        JsonNode[] jobs = await TakeAsync("limit=2&lease=600");
        // Any writer can do this. The topic has more "letters" than the real one will have.
        string decoy = $"topic/{_topic}.decoy";
        (await servers.Http.PostAsync($"{decoy}/messages?batch", new StringContent("[{}, {}, {}]"))).Dispose();
        string replayer = Uri.EscapeDataString(JobRules.ReplayerOf(_topic, "c"));
        (await servers.Http.PutAsync($"{decoy}/consumer/{replayer}", null)).EnsureSuccessStatusCode().Dispose();
        async Task<string?> ListedLettersAsync() => JsonNode.Parse(await servers.Http.GetStringAsync("consumers"))!
            .AsArray().Single(one => (string?)one!["topic"] == _topic)!["dead_letters"]?["topic"]?.ToString();

        Assert.Null(await ListedLettersAsync());
        await SettleAsync("reject", [jobs[0]]);
        Assert.Equal(JobRules.DeadLettersOf(_topic, "c"), await ListedLettersAsync());
    }

    [Fact]
    public async Task The_longest_release_with_a_long_error_is_taken_and_its_jobs_show_the_beginning()
    {
        await PublishAsync([.. Enumerable.Repeat("a", 1_024)]);
        JsonNode[] jobs = await TakeAsync("limit=1024&lease=600");

        await SettleAsync("release", jobs, $$""" "delay": 600, "error": "{{new string('e', 5_000)}}" """);

        JsonArray listed = (await GetAsync($"{_topic}/consumer/c/jobs?skip=1023"))["jobs"]!.AsArray();
        Assert.Equal(new string('e', 256), (string?)Assert.Single(listed)!["error"]);
    }

    [Fact]
    public async Task A_worker_waits_for_its_topic()
    {
        Task<JsonNode[]> early = TakeAsync("wait=60");
        Assert.Contains("no topic", (string?)(await PostAsync("consumer/c/take?wait=0.2", ""))["note"]);

        await PublishAsync("first");

        Assert.Equal("first", (string?)Assert.Single(await early)["value"]);
    }

    [Fact]
    public async Task A_failed_condition_leaves_the_job_with_its_worker_and_a_repeat_does_not_fail()
    {
        await PublishAsync("a");
        JsonNode[] jobs = await TakeAsync("lease=600");
        string effects = $$""" "if": [{"key": "{{_topic}}", "exists": false}], "set": {"{{_topic}}": [1]} """;

        Assert.Equal(_topic, (string?)(await SettleAsync("ack", jobs, effects.Replace("false", "true"), 412))["key"]);
        Assert.Equal("ok", OutcomesOf(await SettleAsync("ack", jobs, effects)));
        Assert.Equal("settled", OutcomesOf(await SettleAsync("ack", jobs, effects)));
    }

    [Fact]
    public async Task Beside_another_consumer_a_dead_job_returns_to_its_own_queue_or_is_discarded()
    {
        await PublishAsync("trimmed", "again", "useless");
        JsonNode[] jobs = await TakeAsync("limit=3");
        await SettleAsync("reject", jobs);
        (await servers.Http.PutAsync($"topic/{_topic}/consumer/audit", null)).EnsureSuccessStatusCode().Dispose();
        await PostAsync("trim", """{"before": 1}""");

        JsonNode refusal = await PostAsync("consumer/c/replay", """{"offset": 1}""", 409);
        Assert.Equal("other_consumers", $"{refusal["code"]}");
        Assert.StartsWith("Pass \"alone\": true", $"{refusal["cure"]}");
        Assert.DoesNotContain("alone", $"{await PostAsync("consumer/c/replay", """{"offset": 0}""", 409)}");
        await PostAsync("consumer/c/replay", """{"offset": 1, "alone": true, "all": true}""", 400);
        Assert.True((bool)(await ReplayAloneAsync(1, 200))["reopened"]!);
        await ReplayAloneAsync(1, 404);
        Assert.Equal("lease_lost", OutcomesOf(await SettleAsync("ack", [jobs[1]], status: 409)));
        await PostAsync("consumer/c/discard", """{"offset": 2}""");
        await ReplayAloneAsync(2, 404);
        Assert.Equal("not_reopened", $"{(await ReplayAloneAsync(0, 409))["code"]}");
        await PostAsync("consumer/c/replay", """{"offset": 0, "all": true}""");

        Assert.Equal(
            ["1 again 1", "3 trimmed 1"],
            (await TakeAsync("limit=9")).Select(job => $"{job["offset"]} {job["value"]} {job["attempt"]}"));
    }

    [Fact]
    public async Task Beside_another_work_queue_a_plain_replay_reaches_only_its_own_or_is_refused()
    {
        await PublishAsync("trimmed", "again");
        await SettleAsync("reject", await TakeAsync("limit=2"));
        await PostAsync("consumer/other/take", "");
        await PostAsync("trim", """{"before": 1}""");

        Assert.Equal("not_reopened", $"{(await PostAsync("consumer/c/replay", """{"offset": 0}""", 409))["code"]}");
        Assert.True((bool)(await PostAsync("consumer/c/replay", """{"offset": 1}"""))["reopened"]!);
        await PostAsync("consumer/c/replay", """{"offset": 1}""", 404);

        Assert.Equal(["1 again"], (await TakeAsync("limit=9")).Select(job => $"{job["offset"]} {job["value"]}"));
    }

    [Fact]
    public async Task The_letter_of_an_earlier_topic_does_not_reopen_the_job_that_has_its_offset_now()
    {
        await PublishAsync("earlier");
        await SettleAsync("reject", await TakeAsync());
        (await servers.Http.DeleteAsync($"topic/{_topic}")).Dispose();
        await PublishAsync("present");
        await SettleAsync("ack", await TakeAsync());
        await PostAsync("consumer/other/take", "");

        Assert.Contains("earlier topic", $"{await ReplayAloneAsync(0, 409)}");
        Assert.Empty(await TakeAsync());
    }

    [Fact]
    public async Task A_running_suspect_does_not_hold_up_those_of_other_workers()
    {
        await MakeSuspectsAsync();

        for (int worker = 0; worker < 3; worker++)
        {
            JsonNode suspect = Assert.Single(await TakeAsync("limit=3&lease=1h"));
            Assert.Equal("true 3", $"{suspect["suspect"]} {suspect["attempt"]}");
        }
    }

    [Fact]
    public async Task Workers_that_say_whether_they_hold_a_suspect_get_one_each()
    {
        await MakeSuspectsAsync();

        Assert.Empty((await TakeHoldingAsync("true"))["messages"]!.AsArray());
        await PublishAsync("new");
        Assert.Null(Assert.Single((await TakeHoldingAsync("true"))["messages"]!.AsArray())!["suspect"]);
        Assert.Single((await TakeHoldingAsync("false"))["messages"]!.AsArray());
        Assert.Single((await TakeHoldingAsync("false"))["messages"]!.AsArray());
        await TakeHoldingAsync("perhaps", 400);

        async Task<JsonNode> TakeHoldingAsync(string holds, int status = 200)
        {
            string url = $"topic/{_topic}/consumer/c/take?limit=3&lease=1h";
            using var request = new HttpRequestMessage(HttpMethod.Post, url);
            request.Headers.Add("X-Chorus-Holds-Suspect", holds);
            return await servers.Http.SendAsync(request).JsonAsync(status);
        }
    }

    [Fact]
    public async Task A_take_keeps_to_its_bytes_with_at_least_one_job_and_costs_the_others_no_attempt()
    {
        await PublishAsync([.. "abcd".Select(letter => new string(letter, 1_000))]);

        Assert.Equal("1 1", await AttemptsAsync("2500"));
        Assert.Equal("1", await AttemptsAsync("1"));
        Assert.Equal("1", await AttemptsAsync("1000000"));
        await TakeUpToAsync("-1", 400);

        async Task<string> AttemptsAsync(string bytes) =>
            string.Join(' ', (await TakeUpToAsync(bytes, 200))["messages"]!.AsArray().Select(job => job!["attempt"]));

        async Task<JsonNode> TakeUpToAsync(string bytes, int status)
        {
            string url = $"topic/{_topic}/consumer/c/take?limit=4&lease=1h&wait=30";
            using var request = new HttpRequestMessage(HttpMethod.Post, url);
            request.Headers.Add("X-Chorus-Bytes-Max", bytes);
            return await servers.Http.SendAsync(request).JsonAsync(status);
        }
    }

    [Fact]
    public async Task A_waiting_take_of_a_FIFO_queue_gets_the_next_job_when_its_partition_becomes_free()
    {
        await PublishAsync("a", "b", "c");
        JsonNode first = Assert.Single(await TakeAsync("fifo=true&limit=3&lease=1h"));
        Task<JsonNode[]> waiting = TakeAsync("limit=3&wait=60&lease=1h");

        await SettleAsync("ack", [first]);

        JsonNode second = Assert.Single(await waiting);
        Assert.Equal("b", (string?)second["value"]);
        await SettleAsync("release", [second], """ "delay": "1h" """);
        Assert.Equal(
            """{"held_partitions":1,"held_by":[{"partition":0,"offset":1,"attempt":1,"behind":1}]}""",
            (await GetAsync($"{_topic}/consumer/c"))["fifo"]!.ToJsonString());
    }

    [Fact]
    public async Task With_order_by_key_a_take_without_a_wait_gets_the_oldest_job_of_each_key()
    {
        foreach (string key in (string[])["ann", "ann", "bob", "ann", "bob"])
            await PostAsync($"messages?key={key}", "x", 200);

        JsonNode[] first = await TakeAsync("order_by_key=true&limit=9&lease=1h");
        Assert.Equal([0, 2], first.Select(job => (int)job["offset"]!));
        await SettleAsync("release", [first[0]], """ "delay": "1h" """);
        await SettleAsync("ack", [first[1]]);

        Assert.Equal(4, (int)Assert.Single(await TakeAsync("limit=9&lease=1h"))["offset"]!);
        string held = """
            {"held_keys":1,"held_by":[{"partition":0,"offset":0,"attempt":1,"behind":2,"key":"ann"}],
            "jobs_per_key":1,"longest":[],"paused_keys":0,"paused":[]}
            """.ReplaceLineEndings("");
        await Waiting.UntilAsync(
            async () => (await GetAsync($"{_topic}/consumer/c"))["order_by_key"]!.ToJsonString() == held, "the key");
        await PostAsync("consumer/c/take?fifo=true", "", 409);
        await PostAsync("consumer/c/take?fifo=true&order_by_key=true", "", 400);
        Assert.NotNull((await PutAsync("""{"fifo": false}""", 200))["order_by_key"]);
        Assert.Null((await PutAsync("""{"order_by_key": false}""", 200))["order_by_key"]);
        Assert.Equal([1, 3], (await TakeAsync("limit=9")).Select(job => (int)job["offset"]!));
    }

    [Fact]
    public async Task A_FIFO_queue_retries_a_job_until_a_take_names_its_tries()
    {
        await PublishAsync("a", "b");
        for (int attempt = 1; attempt <= 8; attempt++)
        {
            JsonNode job = Assert.Single(await TakeAsync($"fifo={(attempt == 1 ? "true" : "false")}&wait=30&lease=1h"));
            Assert.Equal($"a {attempt}", $"{job["value"]} {job["attempt"]}");
            await SettleAsync("release", [job], """ "delay": 0 """);
        }

        await SettleAsync("release", await TakeAsync("tries=9&wait=30&lease=1h"));

        Assert.Equal("b", (string?)Assert.Single(await TakeAsync("wait=30"))["value"]);
    }

    [Fact]
    public async Task A_take_that_asks_for_order_is_refused_until_the_queue_is_set_to_keep_it()
    {
        await PublishAsync("a");
        await SettleAsync("ack", await TakeAsync());

        JsonNode refusal = await PostAsync("consumer/c/take?fifo=true&wait=60", "", 409);

        Assert.Contains($"Client consumer set {_topic} c -fifo", (string?)refusal["detail"]);
        Assert.NotNull((await PutAsync("""{"fifo": true}""", 200))["fifo"]);
        Assert.Empty(await TakeAsync("fifo=true"));
        await PutAsync("""{"fifo": true, "to": 0}""", 400);
        Assert.Null((await PutAsync("""{"fifo": false}""", 200))["fifo"]);
        await PutAsync("{}", 201, "reader");
        await PutAsync("""{"fifo": true}""", 409, "reader");
    }

    [Theory]
    [InlineData("100", 20_000, true)]
    [InlineData("100000", 20_000, true)]
    [InlineData("100000", 1_000, false)]
    public async Task A_large_job_has_its_receipt_in_a_header(string bytes, int length, bool isLarge)
    {
        await PublishAsync([new string('a', length)]);
        using var request = new HttpRequestMessage(HttpMethod.Post, $"topic/{_topic}/consumer/c/take?wait=30");
        request.Headers.Add("X-Chorus-Bytes-Max", bytes);

        using HttpResponseMessage response = await servers.Http.SendAsync(request);

        JsonNode job = JsonNode.Parse(await response.Content.ReadAsStringAsync())!["messages"]![0]!;
        response.Headers.TryGetValues("X-Chorus-Receipt", out IEnumerable<string>? receipts);
        Assert.Equal(isLarge ? $"{job["receipt"]}" : null, receipts?.Single());
    }

    [Fact]
    public async Task The_jobs_of_a_broken_download_are_delayed_keep_their_attempts_and_are_named_by_a_finding()
    {
        await PublishAsync("other", "a", "b");
        JsonNode[] other = await TakeAsync("lease=1h");
        using HttpResponseMessage broken =
            await servers.Http.PostAsync($"topic/{_topic}/consumer/c/take?limit=2&tries=1&lease=1h", null);
        string take = broken.Headers.GetValues("X-Chorus-Take").Single();
        string release = $$"""{"take": "{{take}}", "error": "cut off"}""";

        await PostAsync("consumer/c/release", $$"""{"take": "{{take}}", "delay": 0}""", 400);
        await PostAsync("consumer/c/release", """{"take": "none"}""", 400);
        Assert.Equal(2, (int)(await PostAsync("consumer/c/release", release))["released"]!);
        Assert.Equal(0, (int)(await PostAsync("consumer/c/release", release))["released"]!);

        string finding = $"the download of job 1 of partition 0 of consumer c of topic {_topic} has failed";
        await Waiting.UntilAsync(
            async () => (await servers.Http.GetStringAsync("status")).Contains(finding), "a finding names the job");
        Assert.Equal("ok", OutcomesOf(await SettleAsync("ack", other)));
        JsonNode again = Assert.Single(await TakeAsync("tries=1&wait=30"));
        Assert.Equal("a 1", $"{again["value"]} {again["attempt"]}");
    }

    private static string OutcomesOf(JsonNode response) => string.Join(' ', response["outcomes"]!.AsArray());

    // Three jobs whose worker has crashed twice.
    private async Task MakeSuspectsAsync()
    {
        await PublishAsync("a", "b", "c");
        for (int crash = 0; crash < 2; crash++)
            Assert.Equal(3, (await TakeAsync("limit=3&lease=0.1&wait=60")).Length);
        await Waiting.UntilAsync(
            async () => (await GetAsync($"{_topic}/consumer/c/jobs?state=running"))["jobs"]!.AsArray().Count == 0,
            "the leases have lapsed");
    }

    private Task<JsonNode> ReplayAloneAsync(int offset, int status) =>
        PostAsync("consumer/c/replay", $$"""{"offset": {{offset}}, "alone": true}""", status);

    private Task<JsonNode> PublishAsync(params string[] values) =>
        PostAsync("messages?batch", string.Join('\n', values.Select(value => $$"""{"value": "{{value}}"}""")));

    private async Task<JsonNode[]> TakeAsync(string query = "") =>
        [.. (await PostAsync($"consumer/c/take?{query}", ""))["messages"]!.AsArray().OfType<JsonNode>()];

    private Task<JsonNode> SettleAsync(string action, JsonNode[] jobs, string fields = "", int status = 200)
    {
        JsonNode body = JsonNode.Parse($"{{{fields}}}")!;
        body["receipts"] = new JsonArray([.. jobs.Select(job => job["receipt"]!.DeepClone())]);
        return PostAsync($"consumer/c/{action}", body.ToJsonString(), status);
    }

    private async Task<JsonNode> GetAsync(string path) =>
        JsonNode.Parse(await servers.Http.GetStringAsync($"topic/{path}"))!;

    private async Task<JsonNode> PostAsync(string path, string body, int status = 200)
    {
        using HttpResponseMessage response =
            await servers.Http.PostAsync($"topic/{_topic}/{path}", new StringContent(body));
        string text = await response.Content.ReadAsStringAsync();
        Assert.True((int)response.StatusCode == status, $"{path}: {response.StatusCode} {text}");
        return JsonNode.Parse(text)!;
    }

    private Task<JsonNode> PutAsync(string body, int status, string name = "c") =>
        servers.Http.PutAsync($"topic/{_topic}/consumer/{name}", new StringContent(body)).JsonAsync(status);
}
