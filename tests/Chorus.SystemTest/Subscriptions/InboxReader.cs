using System.Globalization;
using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>A user who moves between servers, and must get each round of each own key once and in order.</summary>
/// <param name="run">The run.</param>
/// <param name="user">The number of the user. Every fourth makes long polls, and the others have streams.</param>
/// <param name="servers">The HTTP ports.</param>
/// <param name="ticket">Selects the messages; null if patterns do that.</param>
internal sealed class InboxReader(Run run, int user, string[] servers, string? ticket)
{
    private readonly Random _random = run.RandomFor($"user{user}");
    private readonly string[] _keys = Inbox.KeysOf(user);
    private readonly int[] _rounds = new int[Inbox.KeysOf(user).Length];
    private string _cursor = "0";

    /// <summary>The rounds of which it has all its messages.</summary>
    public int Rounds => _rounds.Min();

    /// <summary>It reads nothing until this ends, and keeps its connection.</summary>
    public Task Stall { get; set; } = Task.CompletedTask;

    /// <summary>How often a stream has ended with the event <c>unavailable</c>.</summary>
    public int Outages { get; private set; }

    public async Task ReadAsync()
    {
        while (!run.Stop.IsCancellationRequested)
        {
            string server = servers[_random.Next(servers.Length)];
            try
            {
                await VisitAsync(server);
            }
            catch (Exception error) when (Web.IsConnectionFailure(error))
            {
                run.Count("broken connections");
            }
            await run.PauseAsync(100);
        }
    }

    /// <summary>Pages from the newest message to the oldest, each time at another server.</summary>
    public async Task ReadBackwardsAsync()
    {
        int[] left = [.. _rounds];
        int visits = 0;
        for (string? query = "last=50"; query is not null;)
        {
            using HttpResponseMessage response = await GetAsync(servers[visits++ % servers.Length], query);
            string text = await response.Content.ReadAsStringAsync(run.Stop);
            if ((int)response.StatusCode == 503)
            {
                await run.PauseAsync(100);
                continue;
            }
            Run.Expect(response.IsSuccessStatusCode, $"the page {query} fails with {text}");
            JsonNode page = JsonNode.Parse(text)!;
            foreach (JsonNode? message in page["messages"]!.AsArray().Reverse())
            {
                (int index, int round) = Identify(message!);
                left[index]--;
                Run.Expect(round == left[index], $"backwards, it gets round {round} in place of {left[index]}");
            }
            query = page["earlier"] is { } earlier ? $"last=50&before={earlier}" : null;
            run.Count("pages read backwards");
        }
        Run.Expect(left.All(rounds => rounds == 0), $"backwards, it misses {left.Sum()} messages");
    }

    private async Task<HttpResponseMessage> GetAsync(string server, string query)
    {
        if (ticket is null)
            query += $"&key=all&match=user/{user}/*";
        using var request = new HttpRequestMessage(
            HttpMethod.Get, $"https://{server}/topic/{Uri.EscapeDataString(Inbox.Topic)}/messages?{query}");
        if (ticket is not null)
            request.Headers.Authorization = new("Bearer", ticket);
        return await Web.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, run.Stop);
    }

    private async Task VisitAsync(string server)
    {
        bool polls = user % 4 == 3;
        using HttpResponseMessage response = await GetAsync(server, $"from={_cursor}&{(polls ? "wait=5" : "stream")}");
        // A Logger that starts does not know its topics yet.
        if ((int)response.StatusCode is >= 500 or 404)
            return;
        if (!response.IsSuccessStatusCode)
            throw new ViolationException($"{server} responds with {await response.Content.ReadAsStringAsync()}");
        run.Count(polls ? "long polls" : "streams");
        if (polls)
            ReceivePage(JsonNode.Parse(await response.Content.ReadAsStringAsync(run.Stop))!);
        else
            await FollowAsync(await response.Content.ReadAsStreamAsync(run.Stop));
    }

    private void ReceivePage(JsonNode page)
    {
        foreach (JsonNode? message in page["messages"]!.AsArray())
            Receive(message!);
        _cursor = (string)page["cursor"]!;
    }

    private async Task FollowAsync(Stream body)
    {
        int eventsLeft = servers.Length > 1 ? _random.Next(1, 150) : int.MaxValue;
        await foreach (SseItem<string> item in SseParser.Create(body).EnumerateAsync(run.Stop))
        {
            if (item.EventType == "unavailable")
            {
                Outages++;
                return;
            }
            Run.Expect(item.EventType is "message" or "position", $"it gets {item.EventType}: {item.Data}");
            if (item.EventType == "message")
                Receive(JsonNode.Parse(item.Data)!);
            _cursor = item.EventId!;
            await Stall;
            if (--eventsLeft == 0)
                return;
        }
    }

    private (int KeyIndex, int Round) Identify(JsonNode message)
    {
        string key = (string)message["key"]!;
        int index = Array.IndexOf(_keys, key);
        Run.Expect(index >= 0, $"it gets a message for {key}");
        return (index, int.Parse((string)message["value"]!, CultureInfo.InvariantCulture));
    }

    private void Receive(JsonNode message)
    {
        (int index, int round) = Identify(message);
        Run.Expect(round == _rounds[index], $"it gets round {round} of {_keys[index]} in place of {_rounds[index]}");
        _rounds[index]++;
        run.Count(ticket is null ? "messages by patterns" : "messages by tickets");
    }
}
