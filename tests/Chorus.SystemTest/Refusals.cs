using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>What every replica of a cluster must refuse.</summary>
internal sealed class Refusals(Run run, Programs programs, Cluster cluster)
{
    /// <summary>Checks it, and revokes a token for that: once in a run.</summary>
    public async Task VerifyAsync()
    {
        if (PortAccess.Token is not { } token)
            return;
        foreach (Node node in cluster.Nodes)
        {
            await ExpectAsync(node, null, $"key?prefix={Store.Prefix}", 401, "a caller without a token");
            await ExpectAsync(node, token, "key?keys", 403, "a listing beyond the prefix");
            await VerifyLimitedKeyAsync(node);
            Run.Expect(!node.Server.Output.Contains(token), $"{node.Name} has logged a token");
        }
        string leaver = File.ReadAllText(Path.Combine(run.Folder, "leaver.token")).Trim();
        foreach (Node node in cluster.Nodes)
            await ExpectAsync(node, leaver, "status", 200, "a token before its revocation");
        await programs.RunAsync("Client", "access", "revoke", "leaver");
        foreach (Node node in cluster.Nodes)
        {
            await run.UntilAsync(
                $"{node.Name} refuses a revoked token", async () => await StatusAsync(node, leaver, "status") == 401);
        }
    }

    private async Task VerifyLimitedKeyAsync(Node node)
    {
        await using var kv = new KvClient(
            cluster.LimitedOptions with { Servers = [node.Port], ListedServersOnly = true, Timeout = Run.Deadline });
        foreach (ClientResult result in new[] { await kv.SetAsync("outside", "1"), await kv.GetAsync("outside") })
        {
            Run.Expect(
                result.Code == Code.BadRequest && result.Message.Contains("is limited to keys"),
                $"{node.Name} answers a limited CURVE key beyond its prefix with {result}");
        }
    }

    private async Task ExpectAsync(Node node, string? token, string path, int expected, string what)
    {
        int status = await StatusAsync(node, token, path);
        Run.Expect(status == expected, $"{node.Name} answers {what} with {status}");
    }

    private async Task<int> StatusAsync(Node node, string? token, string path)
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false, SslOptions = PortAccess.Tls });
        http.DefaultRequestHeaders.Authorization = token is null ? null : new("Bearer", token);
        try
        {
            using HttpResponseMessage response = await http.GetAsync($"https://{node.Http}/{path}", run.Stop);
            return (int)response.StatusCode;
        }
        catch (HttpRequestException)
        {
            // A revocation ends the requests that are running.
            return 0;
        }
    }
}
