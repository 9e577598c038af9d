using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>
/// <c>GET /watch</c> through the platform's parser of server-sent events. After a break it resumes at any replica with
/// the id of its last event, and it applies events only when an id confirms them.
/// </summary>
internal sealed class HttpWatcher(Run run, Cluster cluster, Store store) : Watcher(run, store, "/watch")
{
    private readonly Random _random = run.RandomFor("/watch");
    private string _lastId = "0";

    protected override async Task FollowOnceAsync(CancellationToken stop)
    {
        using var request = new HttpRequestMessage(
            HttpMethod.Get, $"https://{cluster.Nodes[_random.Next(3)].Http}/watch?prefix={Store.Prefix}");
        request.Headers.Add("Accept", "text/event-stream");
        request.Headers.Add("Last-Event-ID", _lastId);
        try
        {
            using HttpResponseMessage response =
                await Web.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, stop);
            // A browser gives up for good after any other status.
            Run.Expect(response.IsSuccessStatusCode, $"the stream is refused with {response.StatusCode}");
            List<SseItem<string>> events = [];
            await foreach (SseItem<string> item in
                SseParser.Create(await response.Content.ReadAsStreamAsync(stop)).EnumerateAsync(stop))
            {
                events.Add(item);
                if (item.EventId is not { } id)
                    continue;
                Apply(events);
                events.Clear();
                _lastId = id;
            }
        }
        catch (Exception error) when (Web.IsConnectionFailure(error))
        {
            // The replica is down.
        }
    }

    private void Apply(List<SseItem<string>> events)
    {
        var changes =
            from item in events
            where item.EventType is "set" or "delete" or "expire"
            let data = JsonNode.Parse(item.Data)!
            select (Key: (string)data["key"]!, Value: (string?)data["value"], IsFromLog: data["index"] is not null);
        if (events.Any(item => item.EventType == "reset"))
        {
            Mirror.Reset(changes.Select(change => (change.Key, change.Value!)));
            ExpectsAnotherLog = false;
            return;
        }
        foreach ((string key, string? value, bool isFromLog) in changes)
        {
            if (!isFromLog)
                Mirror.Doubt(key);
            Mirror.Change(key, value);
        }
    }
}
