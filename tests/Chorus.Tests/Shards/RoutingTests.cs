using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Doors;
using Chorus.Tests.Log;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Chorus.Tests.Shards;

/// <summary>Every way to the keys, on a store of two groups.</summary>
public sealed class RoutingTests : IDisposable
{
    // The second group gets the upper half of the slots.
    private static readonly string Low = KeyIn(slot => slot < 512);
    private static readonly string High = KeyIn(slot => slot >= 512);

    private readonly int _memcachedPort = FreePorts.Take(1)[0];
    private readonly RunningStore _store;

    public RoutingTests() => _store = new RunningStore("-memcached", $":{_memcachedPort}", "-memcached-flush");

    private string A => _store.Home.ClientAddress;

    private string B => _store["b"].ClientAddress;

    public void Dispose() => _store.Dispose();

    [Fact]
    public async Task HTTP_and_memcached_serve_all_keys_with_their_versions_across_moves()
    {
        using var memcached = new TextLine(_memcachedPort);
        string before = (await SendAsync("a", "PUT", $"key/{High}", "1")).Headers.ETag!.Tag;
        memcached.Ask($"set {Low} 0 0 1\r\nl\r\n", "STORED\r\n");
        Shard();

        Assert.Equal(before, (await SendAsync("b", "GET", $"key/{High}")).Headers.ETag!.Tag);
        string after = (await SendAsync("a", "PUT", $"key/{High}", "2", before)).Headers.ETag!.Tag;
        Assert.True(ulong.Parse(after.Trim('"')) > ulong.Parse(before.Trim('"')));
        Assert.Equal(
            HttpStatusCode.PreconditionFailed, (await SendAsync("b", "PUT", $"key/{High}", "x", before)).StatusCode);
        memcached.Ask($"cas {High} 0 0 1 {before.Trim('"')}\r\nx\r\n", "EXISTS\r\n");
        memcached.Ask($"cas {High} 0 0 1 {after.Trim('"')}\r\nh\r\n", "STORED\r\n");
        memcached.Ask($"get {High} {Low}\r\n", $"VALUE {High} 0 1\r\nh\r\nVALUE {Low} 0 1\r\nl\r\nEND\r\n");
        foreach (string path in (string[])["key", $"keys?key={Low}&key={High}"])
        {
            HttpResponseMessage both = await SendAsync("b", "GET", path);
            JsonNode values = JsonNode.Parse(await both.Content.ReadAsStringAsync())!;
            Assert.Equal(("l", "h"), ((string)values[Low]!, (string)values[High]!));
            Assert.False(both.Headers.Contains("X-Chorus-Index"));
        }
        HttpResponseMessage spanning = await SendAsync("b", "POST", "key", $$"""{"{{Low}}":"1","{{High}}":"2"}""");
        Assert.Equal(HttpStatusCode.BadRequest, spanning.StatusCode);
        Assert.Contains("same tag", await spanning.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.True((await SendAsync("b", "POST", "key", """{"{t}1":"1","{t}2":"2"}""")).IsSuccessStatusCode);
        Waiting.Poll(() => Stats(memcached).Contains("STAT curr_items 4"), "the keys of both groups are counted");

        // The versions of one group run ahead of those of the other, where the flush begins.
        Assert.Equal(0, _store.Program.RunWithInput(
            string.Concat(Enumerable.Repeat($"set {High} h\n", 200)), "repl", "-servers", A, "-timeout", "30"));
        memcached.Ask("flush_all\r\n", "OK\r\n");
        Assert.Equal("", _store.Run("ls"));
        // Metrics come from a status that may be a moment old.
        string metrics = "";
        await Waiting.UntilAsync(
            async () =>
            {
                metrics = await _store["b"].Http.GetStringAsync("metrics");
                return metrics.Contains("chorus_shard_slots{group=\"b\"} 512\n", StringComparison.Ordinal);
            },
            "the metrics show the slots");
        Assert.Contains("chorus_shard_misrouted_writes_total 0\n", metrics, StringComparison.Ordinal);
        using var events = new StreamReader(await _store["b"].Http.GetStreamAsync("events"));
        await Waiting.UntilAsync(async () => await events.ReadLineAsync() == "event: shards", "the page has groups");
        Assert.Contains("\"own\":\"b\"", await events.ReadLineAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task HTTP_names_the_shard_of_each_slot()
    {
        async Task<int[]> ReadSlotsAsync()
        {
            // Requests for data keep a replica's map current.
            await SendAsync("a", "GET", $"key/{High}");
            return [.. JsonNode.Parse(await _store.Home.Http.GetStringAsync("slots"))!.AsArray().GetValues<int>()];
        }

        Assert.Empty(await ReadSlotsAsync());
        Shard();
        int[] expected = [.. Enumerable.Repeat(1, 512), .. Enumerable.Repeat(2, 512)];
        await Waiting.UntilAsync(async () => (await ReadSlotsAsync()).SequenceEqual(expected), "both shards are named");
    }

    [Fact]
    public async Task Commands_and_libraries_reach_every_group_and_name_one_that_is_down()
    {
        Shard();
        var options = new ChorusClientOptions { Servers = [A], Timeout = TimeSpan.FromSeconds(30) };
        var client = new ChorusClient(options with { ListedServersOnly = true });
        var wrapper = new KvClient(client);
        Assert.Equal(1, (await wrapper.IncrementAsync(High)).Number);
        Assert.True((await client.StatusAsync(A))!.Counters["chorus_requests_relayed_total"] > 0);
        await Waiting.UntilAsync(() => Task.FromResult(client.Routed.Router.Routes.Layout is not null), "the map");
        ChorusClient ofGroup = client.Routed.Groups.ClientOf(client.Routed.Router.Routes.Layout!.Find("b"))!;
        await client.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => ofGroup.StatusAsync(B));

        _store.Run("set", Low, "l", "-servers", $"{B},{A}");
        _store.Run("watch", "", "-cursor", "now", "-time", "1", "-servers", $"{B},{A}");
        Assert.Contains("group b of a sharded store", _store.Run("status", "-group", "b"), StringComparison.Ordinal);
        Assert.Contains(B, _store.Run("members", "list", "-group", "b"), StringComparison.Ordinal);
        Assert.Matches(@"(?s)b +serving +512.*Group a: ", _store.Run("top", "-count", "1"));
        Fails("there is no group c", "doctor", "-group", "c");
        Fails("-group NAME", "status", "-servers", $"{A},{B}");
        Fails("-group NAME", "transfer-leader", "-servers", $"{A},{B}");
        Fails("no common point in time", "export", "-consistent");
        Assert.Equal(1, _store.Program.RunWithInput($"get {Low}\nget {High}\n", "txn", "-servers", A));
        Assert.Contains("same tag", _store.Program.Error, StringComparison.Ordinal);

        _store.Home.Stop();
        Assert.Equal("1\n", _store.Run("get", High, "-servers", $"{A},{B}"));
        FailsWithoutHome("group a: ", "get", Low);
        FailsWithoutHome("group a: ", "ls");
        FailsWithoutHome("copy of the map", "shards", "status", "-check");
        options = new ChorusClientOptions { Servers = [B], Timeout = TimeSpan.FromSeconds(1) };
        await using var survivor = new ChorusClient(options);
        var check = new ChorusHealthCheck(survivor, options);
        var context = new HealthCheckContext { Registration = new("chorus", check, null, null) };
        await Waiting.UntilAsync(
            async () => await check.CheckHealthAsync(context) is { Status: HealthStatus.Degraded } result
                && result.Description!.Contains("group a: ", StringComparison.Ordinal),
            "the health check names the group");
    }

    [Fact]
    public async Task A_new_client_of_a_group_without_a_leader_reaches_the_other_groups()
    {
        using var folder = new TemporaryDirectory();
        using var first = new RunningReplica("b0", Path.Combine(folder.Path, "b0"));
        string address = $"{first.Client}";
        await using var observer = new ChorusClient(new ChorusClientOptions { Servers = [address] });
        using (new RunningReplica("b1", Path.Combine(folder.Path, "b1"), join: first))
        {
            await Waiting.UntilAsync(
                async () => (await observer.StatusAsync(address))?.Members
                    .Count(one => one.Member.Kind == Member.Types.Kind.Voter) == 2,
                "b has two voters");
            _store.Init();
            Waiting.Poll(() => _store.TryRun("shards", "join", "b", address) == 0, "b joins");
            _store.Wait();
        }
        await Waiting.UntilAsync(async () => await observer.StatusAsync(address) is { Leader: "" }, "b has no leader");

        _store.Run("set", Low, "l", "-servers", address);
        Assert.Equal("l\n", _store.Run("get", Low, "-servers", address));
    }

    private static string KeyIn(Func<int, bool> wanted) => Enumerable.Range(0, 100).Select(number => $"key{number}")
        .First(key => wanted(ShardSlots.Of(Encoding.UTF8.GetBytes(key))));

    private static List<string> Stats(TextLine memcached)
    {
        List<string> lines = [memcached.Ask("stats\r\n")];
        while (lines[^1] != "END")
            lines.Add(memcached.Ask(""));
        return lines;
    }

    private void Shard()
    {
        _store.Init();
        _store.Join("b");
        _store.Wait();
    }

    // On a loaded machine, a group may respond too late for the command to see it.
    private void Fails(string cause, params string[] args) => Waiting.Poll(
        () => _store.TryRun(args) != ExitCodes.Ok && _store.Program.Error.Contains(cause, StringComparison.Ordinal),
        $"Client {args[0]} fails with '{cause}'");

    private void FailsWithoutHome(string cause, params string[] args) =>
        Fails(cause, [.. args, "-servers", B, "-timeout", "0.7"]);

    private Task<HttpResponseMessage> SendAsync(
        string group, string method, string path, string? body = null, string? ifMatch = null)
    {
        var request = new HttpRequestMessage(new HttpMethod(method), path);
        request.Content = body is null ? null : new StringContent(body);
        if (ifMatch is not null)
            request.Headers.IfMatch.ParseAdd(ifMatch);
        return _store[group].Http.SendAsync(request);
    }
}
