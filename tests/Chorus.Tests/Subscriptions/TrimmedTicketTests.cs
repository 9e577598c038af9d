using System.Net;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;

namespace Chorus.Tests.Subscriptions;

/// <summary>Who reads, at a replica, the trimmed messages that its Logger has.</summary>
[Trait("Needs", "direct-driver")]
public sealed class TrimmedTicketTests
{
    [Theory]
    [InlineData(false, HttpStatusCode.Gone)]
    [InlineData(true, HttpStatusCode.OK)]
    public async Task A_token_reads_them_and_a_ticket_only_with_history(bool hasHistory, HttpStatusCode forTicket)
    {
        using var folder = new TemporaryDirectory();
        var keys = new KeyFolder(Path.Combine(folder.Path, "keys"));
        keys.Make("a", KeyRole.Member);
        keys.Make("log", KeyRole.Observer);
        keys.Make("alice", KeyRole.Client);
        TokenFile.Create("bob", new Grant(KeyRole.Reader, []), out string token)
            .Write(Path.Combine(keys.TrustedPath, "bob" + TokenFile.End));
        using var signer = new TestSigner("app");
        signer.File.Write(Path.Combine(keys.TrustedPath, "app" + SignerFile.End));
        int[] ports = FreePorts.Take(5);
        using var replica = new Fixtures.ReplicaProcess("a", Path.Combine(folder.Path, "a"));
        replica.Start("-keyring", keys.Path, "-auth", "-http", $":{ports[0]}", $"-history={hasHistory}");
        using var logger = new ProgramProcess("Logger");
        logger.Launch(
        [
            "-id", "log", "-raft", $":{ports[1]}", "-hrecov", $":{ports[2]}", "-feed", $":{ports[3]}",
            "-http", $":{ports[4]}", "-auth", "-join", replica.Join, "-keyring", keys.Path,
            "-logfolder", Path.Combine(folder.Path, "log"),
        ]);
        await using var store =
            new KeyValueStore(Waiting.PatientOptions(replica.Client) with { Keys = keys.Open("alice") });
        foreach (string value in (string[])["trimmed", "kept"])
            await store.Topic("inbox").PublishAsync(value, new PublishOptions { Key = "all" });
        await AwaitFirstAsync(ports[4], token);
        await store.Topic("inbox").TrimAsync(TopicPosition.At(1));

        await AwaitFirstAsync(ports[0], token);
        string ticket = signer.For("inbox");
        (HttpStatusCode Code, string Text) read = (default, "");
        await Waiting.UntilAsync(
            async () => (read = await ReadAsync(ports[0], ticket)).Code != HttpStatusCode.ServiceUnavailable,
            "the ticket is served");

        Assert.Equal((forTicket, hasHistory), (read.Code, read.Text.Contains("\"value\":\"trimmed\"")));
    }

    private static Task AwaitFirstAsync(int port, string token) => Waiting.UntilAsync(
        async () => (await ReadAsync(port, token)).Text.Contains("\"value\":\"trimmed\""), "the first message");

    private static async Task<(HttpStatusCode Code, string Text)> ReadAsync(int port, string bearer)
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        http.DefaultRequestHeaders.Authorization = new("Bearer", bearer);
        try
        {
            using HttpResponseMessage response =
                await http.GetAsync($"http://127.0.0.1:{port}/topic/inbox/messages?from=0");
            return (response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (HttpRequestException)
        {
            return (HttpStatusCode.ServiceUnavailable, "");
        }
    }
}
