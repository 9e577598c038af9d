using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;

namespace Chorus.Tests.Subscriptions;

/// <summary>Reads the responses of the route for messages.</summary>
internal static class MessageResponses
{
    public static async Task<JsonNode> JsonAsync(this Task<HttpResponseMessage> request, int status = 200)
    {
        using HttpResponseMessage response = await request;
        string text = await response.Content.ReadAsStringAsync();
        Assert.True((int)response.StatusCode == status, $"{response.StatusCode} {text}");
        return JsonNode.Parse(text.Length > 0 ? text : "{}")!;
    }

    /// <summary>The keys of a page, with spaces between them.</summary>
    public static string Keys(this JsonNode page) =>
        string.Join(' ', page["messages"]!.AsArray().Select(message => (string?)message!["key"]));

    public static string BatchOf(params string?[] keys) =>
        $"[{string.Join(',', keys.Select(key => key is null ? "{}" : $$"""{"key":"{{key}}","value":"v"}"""))}]";
}

/// <summary>The events of a response.</summary>
internal sealed class EventStream(HttpResponseMessage response) : IDisposable
{
    private readonly IAsyncEnumerator<SseItem<string>> _events = SseParser
        .Create(response.EnsureSuccessStatusCode().Content.ReadAsStream()).EnumerateAsync().GetAsyncEnumerator();

    /// <summary>The next event, which must have a type. On a slow machine, positions may come before it.</summary>
    public async Task<JsonNode> NextAsync(string type = "message")
    {
        do
            Assert.True(await _events.MoveNextAsync().AsTask().WaitAsync(Waiting.Patience), $"it ends before {type}");
        while (_events.Current.EventType == "position" && type != "position");
        Assert.Equal(type, _events.Current.EventType);
        return JsonNode.Parse(_events.Current.Data)!;
    }

    public async Task<string?> NextKeyAsync() => (string?)(await NextAsync())["key"];

    public void Dispose() => response.Dispose();
}
