using System.Net;
using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// One part's trouble must stay in that part. In a store of two groups with one replica each, slow readers follow a
/// topic while the other group is down and callers keep asking for it. <see cref="LockScenario"/> and
/// <see cref="ConsumerScenario"/> follow.
/// </summary>
internal sealed class IsolationScenario(Run run, Programs programs)
{
    // More than the buffers of a connection hold.
    private const int Messages = 8_000;
    private const int MessageBytes = 1_000;

    // Either kind of caller alone would use up the limits of a replica with the heap of this test.
    private const int Readers = 60;
    private const int Writers = 24;

    private static readonly string LargeValue = new('v', 400_000);

    // Longer than a server waits for a client that does not read, and for a group that does not answer.
    private static readonly TimeSpan SlowTime = TimeSpan.FromSeconds(36);
    private static readonly TimeSpan DownTime = TimeSpan.FromSeconds(7);

    public async Task PlayAsync()
    {
        using Cluster home = new(run, programs, "ga", "Kvstore", replicas: 1);
        using Cluster other = new(run, programs, "gb", "Kvstore", replicas: 1);
        await run.AllAsync(home.StartAsync(), other.StartAsync());
        await home.ClientAsync("shards", "init", home.Name);
        await home.ClientAsync("shards", "join", other.Name, other.Servers);
        await home.ClientAsync("shards", "wait", "-timeout", "50");
        Dictionary<bool, string> keys = [];
        for (int i = 0; keys.Count < 2; i++)
        {
            string key = $"{Store.Prefix}{i}";
            keys[(await home.ClientAsync("shards", "where", key)).Text.Contains($"group {home.Name}")] = key;
        }
        // A topic has the slot of its name.
        (string live, string dead) = (keys[true], keys[false]);
        await run.AllAsync(ReadSlowlyAsync(home, topic: live), DisturbAsync());
        await run.AllAsync(home.Nodes[0].Server.StopAsync(), other.Nodes[0].Server.StopAsync());

        async Task DisturbAsync()
        {
            await GroupDownAsync(home, other, live, dead);
            run.Say("lock holders fail");
            await new LockScenario(run, programs, home, other).PlayAsync();
            await new ConsumerScenario(run, programs, home, other).PlayAsync();
        }
    }

    private static string MessagesOf(Cluster group, string topic) =>
        $"https://{group.Nodes[0].Http}/topic/{Uri.EscapeDataString(topic)}/messages";

    private async Task ReadSlowlyAsync(Cluster group, string topic)
    {
        await using (var store = new KeyValueStore(group.Options with { Timeout = Run.Deadline }))
        {
            await Task.WhenAll(Enumerable.Range(0, Messages)
                .Select(async i => await store.Topic(topic).PublishAsync($"{i}".PadRight(MessageBytes))));
        }
        run.Say("slow readers");
        string url = $"{MessagesOf(group, topic)}?stream&from=start&limit={Messages}";
        await run.AllAsync(ReadSlowlyAsync(url, HttpVersion.Version10), ReadSlowlyAsync(url, HttpVersion.Version11));
    }

    private async Task ReadSlowlyAsync(string url, Version version)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, url) { Version = version };
        using HttpResponseMessage response =
            await Web.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, run.Stop);
        Stream body = await response.Content.ReadAsStreamAsync(run.Stop);
        (TimeSpan end, int count) = (run.Now + SlowTime, 0);
        try
        {
            await foreach (SseItem<string> item in SseParser.Create(body).EnumerateAsync(run.Stop))
            {
                if (item.EventType != SseParser.EventTypeDefault)
                    continue;
                Run.Expect((int?)JsonNode.Parse(item.Data)!["offset"] == count++, $"the slow reader gets {item.Data}");
                if (run.Now < end && count % 4 == 0)
                    await run.PauseAsync(200);
            }
        }
        catch (IOException)
        {
            // The count says it.
        }
        Run.Expect(count == Messages, $"a slow reader of HTTP/{version} is cut off after {count} of {Messages} events");
        run.Count("streams that were read slowly");
    }

    private async Task GroupDownAsync(Cluster home, Cluster down, string liveKey, string deadKey)
    {
        string url = $"https://{home.Nodes[0].Http}/key";
        await WriteAsync(liveKey);
        await WriteAsync(deadKey);
        run.Say($"group {down.Name} is down");
        await down.Nodes[0].Server.KillAsync();
        TimeSpan end = run.Now + DownTime;
        (int served, int failed) = (0, 0);
        bool GoesOn() => run.Now < end || served < 10;
        await run.AllAsync(
        [
            .. Enumerable.Range(0, Readers).Select(i => AskInVainAsync(
                10 * i, HttpMethod.Get, i % 10 == 0 ? $"{url}?prefix={Store.Prefix}" : $"{url}/{deadKey}")),
            .. Enumerable.Range(0, Writers).Select(i => i % 4 == 0
                ? AskInVainAsync(1_500 + (100 * i), HttpMethod.Post, MessagesOf(home, deadKey))
                : AskInVainAsync(1_500 + (100 * i), HttpMethod.Put, $"{url}/{deadKey}")),
            UseLiveGroupAsync(),
        ]);
        down.Nodes[0].Start();
        await WriteAsync(deadKey);
        run.Count("groups that were down");

        Task WriteAsync(string key) => run.UntilAsync($"{key} is written", async () =>
            (await Web.SendAsync(HttpMethod.Put, $"{url}/{key}", "v")).Status == HttpStatusCode.OK);

        async Task AskInVainAsync(int delayMs, HttpMethod method, string address)
        {
            await run.PauseAsync(delayMs);
            for (; GoesOn(); await run.PauseAsync(method == HttpMethod.Get ? 200 : 2_500))
            {
                HttpStatusCode status = (await Web.SendAsync(method, address, LargeValue)).Status;
                Run.Expect((int)status >= 500, $"{method} {address} gets {status} while its group is down");
            }
        }

        async Task UseLiveGroupAsync()
        {
            using var memcached = new Memcached(home, run.RandomFor("isolation"));
            await run.PauseAsync(1_000);
            for (; GoesOn(); await run.PauseAsync(250))
            {
                (HttpStatusCode status, string body) =
                    await Web.SendAsync(HttpMethod.Put, $"{url}/{liveKey}", LargeValue);
                string? obstacle = status != HttpStatusCode.OK ? body
                    : await Web.ObstacleAsync($"{url}/{liveKey}")
                        ?? (await memcached.ReadAsync([liveKey]) is null ? "memcached does not serve it" : null);
                // One request may meet a pause of the machine.
                Run.Expect(obstacle is null || ++failed < 2, $"a key of the group that runs fails: {obstacle}");
                served++;
            }
        }
    }
}
