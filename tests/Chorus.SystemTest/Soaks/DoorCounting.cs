using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>Increments one counter through memcached, HTTP and cs733 at once, at every replica.</summary>
internal sealed class DoorCounting(Run run, Cluster cluster, Counters counters)
{
    public static readonly string[] Counts = ["increments by memcached", "increments by HTTP", "increments by cs733"];

    public async Task StartAsync(Callers callers)
    {
        await cluster.ClientAsync("set", $"{Counters.Prefix}0", "0");
        foreach (Node node in cluster.Nodes)
        {
            Memcached memcached = callers.Own(new Memcached(cluster, run.RandomFor($"increments {node.Name}")));
            Func<string, Task<(Outcome, long)>>[] doors =
                [memcached.IncrementAsync, key => ByHttpAsync(node, key), key => ByCs733Async(node, key)];
            // The pause lets those succeed that read first and then write.
            foreach ((string name, var door) in Counts.Zip(doors))
            {
                Random random = run.RandomFor($"{name} {node.Name}");
                callers.Repeat(name, 100, () => counters.IncrementAsync(name, random, door));
            }
        }
    }

    // Reads, and writes only if the version is still the same.
    private static async Task<(Outcome, long)> ByHttpAsync(Node node, string key)
    {
        string url = $"https://{node.Http}/key/{Uri.EscapeDataString(key)}";
        try
        {
            using HttpResponseMessage read = await Web.Client.GetAsync(url);
            read.EnsureSuccessStatusCode();
            long sum = long.Parse((string)JsonNode.Parse(await read.Content.ReadAsStringAsync())![key]!) + 1;
            HttpStatusCode status = (await Web.SendAsync(HttpMethod.Put, url, $"{sum}", read.Headers.ETag)).Status;
            return (status == HttpStatusCode.PreconditionFailed ? Outcome.Refused : Http.OutcomeOf(key, status), sum);
        }
        catch (Exception error) when (Web.IsConnectionFailure(error))
        {
            return (Outcome.Refused, 0);
        }
    }

    // The same in the dialect in which only the leader answers.
    private static async Task<(Outcome, long)> ByCs733Async(Node node, string key)
    {
        using var timeout = new CancellationTokenSource(Web.Timeout);
        using var connection = new TcpClient { NoDelay = true };
        (long sum, string? answer) = (0, null);
        try
        {
            await connection.ConnectAsync(IPEndPoint.Parse(node.Cs733), timeout.Token);
            using var lines = new StreamReader(connection.GetStream());
            async Task<string?> AskAsync(string request)
            {
                await lines.BaseStream.WriteAsync(Encoding.ASCII.GetBytes(request), timeout.Token);
                return await lines.ReadLineAsync(timeout.Token);
            }
            if ((await AskAsync($"getm {key}\r\n"))?.Split(' ') is ["VALUE", var version, ..]
                && await lines.ReadLineAsync(timeout.Token) is { } value)
            {
                sum = long.Parse(value) + 1;
                answer = await AskAsync($"cas {key} 0 {version} {$"{sum}".Length}\r\n{sum}\r\n");
            }
        }
        catch (Exception error) when (Web.IsConnectionFailure(error))
        {
            // The sum says whether the write was sent.
        }
        return answer?.Split(' ')[0] switch
        {
            "OK" => (Outcome.Acknowledged, sum),
            "ERR_VERSION" or "ERR_REDIRECT" => (Outcome.Refused, 0),
            _ => (sum == 0 ? Outcome.Refused : Outcome.Unknown, 0),
        };
    }
}
