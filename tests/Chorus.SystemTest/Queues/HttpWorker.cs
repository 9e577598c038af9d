using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>
/// The process of an HTTP worker in <see cref="QueueScenario"/>. It sends each request to any replica, never extends a
/// lease, and acknowledges twice.
/// </summary>
internal sealed class HttpWorker(HttpClient client, string[] servers)
{
    private const int Loops = 4;

    private readonly Random _random = new(1);

    public static async Task<int> RunAsync(string servers, string pem, string token)
    {
        using X509Certificate2 own = X509Certificate2.CreateFromPem(await File.ReadAllTextAsync(pem));
        var handler = new SocketsHttpHandler { UseProxy = false };
        handler.SslOptions.RemoteCertificateValidationCallback =
            (_, certificate, _, _) => certificate?.GetCertHashString() == own.Thumbprint;
        using var client = new HttpClient(handler) { Timeout = Web.Timeout };
        client.DefaultRequestHeaders.Authorization = token.Length > 0 ? new("Bearer", token) : null;
        var worker = new HttpWorker(client, servers.Split(','));
        await await Task.WhenAny(Enumerable.Range(0, Loops).Select(_ => worker.LoopAsync()));
        return Run.Failed;
    }

    private async Task LoopAsync()
    {
        string take = $"take?wait=1&lease={QueueJob.LeaseSeconds}&tries={QueueJob.Tries}&dead_letters={QueueJob.Dead}";
        while (true)
        {
            if ((await PostAsync(take, []))?["messages"] is JsonArray and [{ } job])
                await HandleAsync(job);
        }
    }

    private async Task HandleAsync(JsonNode job)
    {
        int number = int.Parse((string)job["value"]!, provider: null);
        var body = new JsonObject { ["receipts"] = new JsonArray(job["receipt"]!.DeepClone()) };
        await QueueJob.WorkAsync(number);
        if (QueueJob.IsRejected(number))
        {
            await PostAsync("reject", body);
            return;
        }
        if (QueueJob.Fails(number, (int)job["attempt"]!))
        {
            body["delay"] = 0.01;
            await PostAsync("release", body);
            return;
        }
        body["set"] = new JsonObject { [$"{QueueJob.Done}/{number}"] = "HTTP" };
        body["publish"] =
            new JsonArray(new JsonObject { ["topic"] = QueueJob.Done, ["key"] = "HTTP", ["value"] = $"{number}" });
        await Task.WhenAll(PostAsync("ack", body), PostAsync("ack", body));
    }

    private string AnyServer()
    {
        lock (_random)
            return servers[_random.Next(servers.Length)];
    }

    // Null if the server or the cluster is down.
    private async Task<JsonNode?> PostAsync(string action, JsonObject body)
    {
        string url = $"https://{AnyServer()}/topic/"
            + $"{Uri.EscapeDataString(QueueJob.Topic)}/consumer/{QueueJob.Consumer}/{action}";
        try
        {
            using HttpResponseMessage response = await client.PostAsync(url, new StringContent(body.ToJsonString()));
            string text = await response.Content.ReadAsStringAsync();
            if (response.StatusCode is HttpStatusCode.OK or HttpStatusCode.Conflict)
                return JsonNode.Parse(text);
            Run.Expect((int)response.StatusCode is 503 or 504, $"{action} gets {text}");
        }
        catch (Exception error) when (Web.IsConnectionFailure(error))
        {
            // The next request goes to any server again.
        }
        await Run.WorkAsync(50);
        return null;
    }
}
