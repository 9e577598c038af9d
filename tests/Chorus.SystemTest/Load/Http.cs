using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>Keys by HTTP, at another replica for each request.</summary>
internal sealed class Http(Cluster cluster, Random random) : IProtocol
{
    public string Name => "HTTP";

    public bool HasTransactions => true;

    public bool HasExpiry => true;

    private string Url => $"https://{cluster.Nodes[random.Next(3)].Http}/key";

    public async Task<Outcome> WriteAsync(Write write)
    {
        string key = Uri.EscapeDataString(write.Keys[0]);
        (HttpStatusCode status, string body) = await (write switch
        {
            { Keys.Length: > 1 } => Web.SendAsync(
                HttpMethod.Post, Url, JsonSerializer.Serialize(write.Keys.ToDictionary(one => one, _ => write.Value))),
            { Value: null } => Web.SendAsync(HttpMethod.Delete, $"{Url}/{key}"),
            { Lifetime: { } time } => Web.SendAsync(HttpMethod.Put, $"{Url}/{key}?ttl={time.Seconds}", write.Value),
            _ => Web.SendAsync(HttpMethod.Put, $"{Url}/{key}", write.Value),
        });
        return OutcomeOf(write.Keys[0], status, body);
    }

    public static Outcome OutcomeOf(string key, HttpStatusCode status, string body = "") => status switch
    {
        HttpStatusCode.OK => Outcome.Acknowledged,
        HttpStatusCode.GatewayTimeout => Outcome.Unknown,
        0 or HttpStatusCode.ServiceUnavailable or HttpStatusCode.InsufficientStorage => Outcome.Refused,
        _ => throw new ViolationException($"HTTP answers a write of {key} with {status}: {body}"),
    };

    public async Task<Values?> ReadAsync(string[] keys)
    {
        (HttpStatusCode status, string body) = await Web.SendAsync(
            HttpMethod.Get, keys.Length > 1 ? $"{Url}s?key={keys[0]}&key={keys[1]}" : $"{Url}?key={keys[0]}");
        return status == HttpStatusCode.NotFound ? new Values([null])
            : IsAnswer(status, body) ? new Values([.. keys.Select(key => (string?)JsonNode.Parse(body)![key])])
            : null;
    }

    /// <summary>All keys of the model in one page; null if the replica does not answer.</summary>
    public Task<List<(string Key, string Value)>?> ListAsync() => PageAsync(10_000, "");

    /// <summary>The same in short pages, each from another replica.</summary>
    public async Task<List<(string Key, string Value)>?> ListPagesAsync()
    {
        List<(string Key, string Value)> all = [];
        while (await PageAsync(40, all.Count == 0 ? "" : $"&after={all[^1].Key}") is { } page)
        {
            if (page.Count == 0)
                return all;
            all.AddRange(page);
        }
        return null;
    }

    public void Dispose()
    {
    }

    private async Task<List<(string Key, string Value)>?> PageAsync(int limit, string after)
    {
        (HttpStatusCode status, string body) =
            await Web.SendAsync(HttpMethod.Get, $"{Url}?prefix={Store.Prefix}&limit={limit}{after}");
        return IsAnswer(status, body)
            ? [.. JsonNode.Parse(body)!.AsObject().Select(entry => (entry.Key, (string)entry.Value!))]
            : null;
    }

    private static bool IsAnswer(HttpStatusCode status, string body) => status switch
    {
        HttpStatusCode.OK => true,
        0 or HttpStatusCode.ServiceUnavailable or HttpStatusCode.GatewayTimeout => false,
        // A follower with a full disk is out of date, and says so.
        HttpStatusCode.InsufficientStorage => false,
        _ => throw new ViolationException($"HTTP answers a read with {status}: {body}"),
    };
}
