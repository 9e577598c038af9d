using System.Net;
using System.Net.Http.Json;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Shards;

/// <summary>Requests with <c>?each</c> in a sharded store.</summary>
public sealed class SeparateCallTests
{
    [Fact]
    public async Task A_shard_that_is_down_fails_only_its_own_transactions_and_reads()
    {
        using var store = new RunningStore();
        store.Init();
        RunningServer other = store.Join("b", "-chaos");
        store.Wait();
        HttpClient http = store.Home.Http;
        string[] keys = [.. Enumerable.Range(0, 40).Select(i => $"key{i}")];
        await PostAsync(http, "txn?each", Sets(keys, "old"));
        int[] shards = (await http.GetFromJsonAsync<int[]>("slots"))!;
        int ShardOf(string key) => shards[ShardSlots.Of(Encoding.ASCII.GetBytes(key))];

        using (var client = new ChorusClient(new() { Servers = [other.ClientAddress] }))
            await HungGroupTests.SilenceAsync(client, other.ClientAddress);
        JsonNode?[] writes = await PostAsync(http, "txn?each", Sets(keys, "new"));
        JsonNode?[] reads = await PostAsync(http, "keys?details&each", [.. keys.Select(key => (JsonNode)key)]);

        int home = ShardOf(keys[Array.FindIndex(reads, read => read!["value"] is not null)]);
        Assert.Contains(keys, key => ShardOf(key) != home);
        foreach ((string key, JsonNode? write, JsonNode? read) in keys.Zip(writes, reads))
        {
            Assert.Equal(ShardOf(key) == home ? "new" : "outcome_unknown", $"{read!["value"] ?? read["code"]}");
            // On a busy machine, even a write at the sound shard may be late.
            Assert.True(write!["code"] is null ? ShardOf(key) == home : $"{write["code"]}" == "outcome_unknown");
        }
    }

    private static JsonArray Sets(string[] keys, string value) =>
    [
        .. keys.Select(key => new JsonObject
        {
            ["idempotency_key"] = "same",
            ["transaction"] = new JsonObject { ["set"] = new JsonObject { [key] = value } },
        }),
    ];

    private static async Task<JsonNode?[]> PostAsync(HttpClient http, string path, JsonArray body)
    {
        using HttpResponseMessage response = await http.PostAsync(path, new StringContent(body.ToJsonString()));
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        return [.. JsonNode.Parse(await response.Content.ReadAsStringAsync())!.AsArray()];
    }
}
