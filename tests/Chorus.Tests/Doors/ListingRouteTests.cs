using System.Net;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Doors;

/// <summary>Several keys at one index, by HTTP, by Client and by .NET.</summary>
[Collection(DoorServers.Collection)]
public sealed class ListingRouteTests(DoorServers servers) : IDisposable
{
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };

    public void Dispose() => _program.Dispose();

    [Fact]
    public async Task A_page_of_shortened_values_is_not_limited_by_their_whole_length()
    {
        // Together they have more than the 16 MiB of a page, so the replica itself must cut them off.
        string value = new('é', 1 << 19);
        await using var kv = new KvClient(servers.ClientAddress);
        await Task.WhenAll(Enumerable.Range(0, 18).Select(async n => await kv.SetAsync($"long/{n}", value)));

        JsonArray page = JsonNode.Parse(await servers.Http.GetStringAsync("key?prefix=long/&details&shorten=5"))!
            .AsArray();

        await Task.WhenAll(Enumerable.Range(0, 18).Select(async n => await kv.DeleteAsync($"long/{n}")));
        Assert.Equal(
            Enumerable.Repeat(("éé", 1 << 20), 18),
            page.Select(entry => ((string)entry!["value"]!, (int)entry["value_bytes"]!)));
    }

    [Fact]
    public async Task A_listing_without_a_limit_has_all_keys_or_is_refused()
    {
        using var own = new RunningServer();
        await own.AwaitAsync("readyz");
        await using var kv = new KvClient(Waiting.PatientOptions(own.ClientAddress));
        await Task.WhenAll(Enumerable.Range(10_000, 10_001).Select(async n => await kv.SetAsync($"k/{n}", "v")));
        string large = new('v', 1 << 20);
        await Task.WhenAll(Enumerable.Range(0, 17).Select(async n => await kv.SetAsync($"large/{n}", large)));

        Assert.Equal(10_000, (await own.JsonAsync("key?prefix=k/1")).AsObject().Count);
        foreach (string query in (string[])["prefix=k/", "prefix=k/&keys", "prefix=k/&limit=50000", "prefix=large/"])
        {
            (HttpStatusCode code, string text) = (await own.AskAsync($"key?{query}"))!.Value;
            Assert.Equal((HttpStatusCode.BadRequest, "too_many_keys"), (code, (string?)JsonNode.Parse(text)!["code"]));
        }
        using HttpResponseMessage page = await own.Http.GetAsync("key?prefix=k/&limit=1000");
        Assert.Equal("k%2F10999", Assert.Single(page.Headers.GetValues("X-Chorus-More")));
    }

    [Fact]
    public async Task No_read_of_several_keys_shows_half_a_transaction()
    {
        await using var kv = new KvClient(Waiting.PatientOptions(servers.ClientAddress));
        Task WriteAsync(int n) => PostAsync("key", $$"""{"torn/a": "{{n}}", "torn/b": "{{n}}"}""");
        await WriteAsync(0);
        using var stop = new CancellationTokenSource();
        Task writer = Task.Run(async () =>
        {
            for (int n = 1; !stop.IsCancellationRequested; n++)
                await WriteAsync(n);
        });
        try
        {
            for (int i = 0; i < 20; i++)
            {
                foreach (string path in (string[])["key?prefix=torn/", "keys?key=torn/a&key=torn/b"])
                {
                    JsonNode pair = JsonNode.Parse(await servers.Http.GetStringAsync(path))!;
                    Assert.Equal((string)pair["torn/a"]!, (string?)pair["torn/b"]);
                }
                KeyReads reads = await kv.ReadManyAsync(["torn/a", "torn/b"]);
                Assert.Equal(reads.Entries[0]!.Version, reads.Entries[1]!.Version);
                KeyPage page = await kv.ListAsync(new KeyListing { Prefix = "torn/"u8.ToArray() });
                Assert.InRange(page.Entries[0].Version, page.Entries[1].Version, page.Index);
            }
        }
        finally
        {
            await stop.CancelAsync();
            await writer;
        }
    }

    [Fact]
    public async Task Named_keys_are_read_by_GET_or_POST_and_missing_ones_are_null()
    {
        await PostAsync("key", """{"many/a": "1", "many/b": "2"}""");
        const string Expected = """{"many/b":"2","many/x":null,"many/a":"1"}""";
        HttpResponseMessage read = await servers.Http.GetAsync("keys?key=many/b&key=many/x&key=many/a&key=many/b");
        Assert.Equal(Expected, (await read.Content.ReadAsStringAsync()).Trim());
        Assert.Matches(@"^[1-9]\d*$", Assert.Single(read.Headers.GetValues("X-Chorus-Index")));
        read = await PostAsync("keys", """["many/b", "many/x", "many/a"]""");
        Assert.Equal(Expected, (await read.Content.ReadAsStringAsync()).Trim());
        Assert.Matches(
            """^\[null,\{"key":"many/a","value":"1","version":[1-9]\d*\}\]""",
            await servers.Http.GetStringAsync("keys?key=many/x&key=many/a&details&consistency=stale"));
        foreach (string body in (string[])["[]", "[1]", "{}", "[\"a\"", "[\"a\"]x", "[\"a\", \"\"]", "[\"\\ud800\"]"])
            Assert.Equal((body, HttpStatusCode.BadRequest), (body, (await PostAsync("keys", body)).StatusCode));
    }

    [Fact]
    public async Task Large_values_fill_a_page_up_to_its_limit()
    {
        for (int i = 0; i < 5; i++)
            await servers.Http.PutAsync($"key/wide/{i}", new StringContent(new string('x', 300_000)));
        HttpResponseMessage page = await servers.Http.GetAsync("key?prefix=wide/&limit=4");
        Assert.Equal(4, JsonNode.Parse(await page.Content.ReadAsStringAsync())!.AsObject().Count);
        Assert.Equal("wide%2F3", Assert.Single(page.Headers.GetValues("X-Chorus-More")));
        Assert.InRange((await servers.Http.GetStringAsync("keys?key=wide/0&key=wide/4")).Length, 600_000, 601_000);
    }

    [Fact]
    public async Task The_longest_key_is_read_and_paged_with_every_byte_escaped()
    {
        string prefix = string.Concat(Enumerable.Repeat("%C3%A4", 2_047));
        await servers.Http.PutAsync($"key/{prefix}1", new StringContent("first"));
        await servers.Http.PutAsync($"key/{prefix}2", new StringContent("second"));
        Assert.Equal("first", await servers.Http.GetStringAsync($"key/{prefix}1?raw"));
        string rest = await servers.Http.GetStringAsync($"key?prefix={prefix}&after={prefix}1");
        Assert.Equal("second", (string?)Assert.Single(JsonNode.Parse(rest)!.AsObject()).Value);
    }

    [Fact]
    public void A_transaction_reads_alone_under_conditions_or_before_its_writes()
    {
        Run("txn", "set read/a 1", "set read/b 2");
        Assert.Equal("OK\nread/b 2\nread/a 1\n", Run("txn", "get read/b", "get read/x", "get read/a"));
        Assert.Equal("OK\nread/b 2\n", Run("txn", "value(read/a) = 1", "missing(read/x)", "get read/b"));
        Assert.Equal(1, _program.Run("txn", "value(read/a) = 2", "get read/b", "-servers", servers.ClientAddress));
        Assert.Contains("'read/a' exists with version", _program.Error, StringComparison.Ordinal);
        JsonNode swap = JsonNode.Parse(Run("txn", "get read/x", "get read/a", "set read/a 3", "-o", "json"))!;
        Assert.Equal((null, "1"), (swap["entries"]![0], (string?)swap["entries"]![1]!["value"]));
        Assert.Equal("3\n", Run("get", "read/a"));
        Assert.Equal(2, _program.Run("txn", "set read/a 4", "get read/a", "-servers", servers.ClientAddress));
        Assert.Equal(0, _program.RunWithInput("txn 'get read/a'\n", "repl", "-servers", servers.ClientAddress));
        Assert.Equal("OK\nread/a 3\n", _program.Out);
    }

    [Fact]
    public async Task A_transaction_reads_again_when_its_key_changes_before_the_write()
    {
        await using ClusterAccess real = ClusterAccess.Connect(
            [servers.ClientAddress], TimeSpan.FromSeconds(30), false, true, default, default);
        byte[] key = "raced"u8.ToArray();
        await real.EditAsync(new KeyEdit(key) { Value = "old"u8.ToArray() });
        int writes = 0;
        ClusterAccess racing = real with
        {
            Send = async (isWrite, command) =>
            {
                if (isWrite && writes++ == 0)
                    await real.SetAsync(key, "new"u8.ToArray());
                return await real.Send(isWrite, command);
            },
        };
        (ClientResult result, KeyEntry?[] found) = await TransactionReads.RunAsync(
            racing, [new KeyEdit(key, Common.Protocol.KvEdit.Check), new KeyEdit(key)], new KeyText(hex: false));
        Assert.True(result.IsOk);
        Assert.Equal("new"u8.ToArray(), Assert.Single(found)!.Value.ToArray());
    }

    [Fact]
    public async Task Plain_reads_write_nothing_and_their_tag_serves_as_a_condition()
    {
        using var fresh = new RunningServer();
        await fresh.AwaitAsync("readyz");
        await using var kv = new KvClient(Waiting.PatientOptions(fresh.ClientAddress));
        (await kv.SetAsync("b", "2")).EnsureAnswered();
        (await kv.SetAsync("a", "1")).EnsureAnswered();
        string tag = (await fresh.Http.GetAsync("key/a")).Headers.ETag!.Tag;
        async Task<int> AskAsync(HttpMethod method, string header)
        {
            using var request = new HttpRequestMessage(method, "key/a") { Content = new StringContent("3") };
            request.Headers.Add(header, tag);
            return (int)(await fresh.Http.SendAsync(request)).StatusCode;
        }
        Assert.Equal(304, await AskAsync(HttpMethod.Get, "If-None-Match"));
        await fresh.Http.GetStringAsync("key");
        await fresh.Http.GetStringAsync("keys?key=a");
        Assert.Equal(0, _program.Run("txn", "value(a) = 1", "get b", "-servers", fresh.ClientAddress));
        Assert.Equal(0, _program.Run("export", "-consistent", "-servers", fresh.ClientAddress));
        // No versions: the cluster has not begun to count them.
        Assert.Equal("{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n", _program.Out);
        Assert.Contains("at index", _program.Error, StringComparison.Ordinal);
        Assert.Equal(200, await AskAsync(HttpMethod.Put, "If-Match"));
        Assert.Equal(412, await AskAsync(HttpMethod.Put, "If-Match"));
    }

    private Task<HttpResponseMessage> PostAsync(string path, string body) =>
        servers.Http.PostAsync(path, new StringContent(body));

    private string Run(params string[] args)
    {
        Assert.True(_program.Run([.. args, "-servers", servers.ClientAddress]) == 0, _program.Error);
        return _program.Out;
    }
}
