using System.Net.ServerSentEvents;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Chorus.Tests.Kafka;
using Chorus.Tests.Subscriptions;

namespace Chorus.Tests.LoggerProgram;

/// <summary>Reads one topic at the ports of a replica or a Logger, and puts each response into a few words.</summary>
internal sealed class ReadingPorts(string topic, HttpClient http, string kafka, Func<Requests, Response> askByWire)
{
    private static readonly string[] Causes = ["starting", "cut off", "catching up", "diverged", "shard", "Unix time"];

    /// <summary>The keys of a page, and what it says about further messages.</summary>
    public string Page(string query, string? otherTopic = null, bool followsEarlier = false)
    {
        using HttpResponseMessage response = Get($"topic/{otherTopic ?? topic}/messages?{query}");
        JsonNode json = JsonNode.Parse(response.Content.ReadAsStream())!;
        if (!response.IsSuccessStatusCode)
            return ProblemOf(json);
        string keys = json.Keys();
        // On a busy machine, a search runs out of time, and leaves older messages or a gap to the next pages.
        for (JsonNode page = json; followsEarlier && page["earlier"] is { } earlier;)
        {
            using HttpResponseMessage older = Get($"topic/{otherTopic ?? topic}/messages?{query}&before={earlier}");
            page = JsonNode.Parse(older.Content.ReadAsStream())!;
            if (!older.IsSuccessStatusCode)
                return ProblemOf(page);
            keys = Words(page.Keys(), keys);
        }
        return Words(keys, (bool)json["more"]! ? "more" : null, DoubtOf(json));
    }

    /// <summary>The page before the one that a query gives.</summary>
    public string EarlierPage(string query)
    {
        using HttpResponseMessage response = Get($"topic/{topic}/messages?{query}");
        JsonNode json = JsonNode.Parse(response.Content.ReadAsStream())!;
        return response.IsSuccessStatusCode ? Page($"{query}&before={json["earlier"]}") : ProblemOf(json);
    }

    public string Description()
    {
        using HttpResponseMessage response = Get($"topic/{topic}");
        JsonNode json = JsonNode.Parse(response.Content.ReadAsStream())!;
        return response.IsSuccessStatusCode
            ? Words($"{json["published"]}", json["uncopied"] is { } count ? $"and {count}" : null, DoubtOf(json))
            : ProblemOf(json);
    }

    /// <summary>The offset at which a stream begins, or the key of its first message.</summary>
    public string Stream(string query, string awaitedEvent = "position")
    {
        using HttpResponseMessage response = Get($"topic/{topic}/messages?stream&{query}");
        if (!response.IsSuccessStatusCode)
            return ProblemOf(JsonNode.Parse(response.Content.ReadAsStream())!);
        foreach ((int index, var item) in SseParser.Create(response.Content.ReadAsStream()).Enumerate().Index())
        {
            // An id would replace a request for the last messages that has not been answered.
            bool needsId = item.EventType == "position" || !query.Contains("last=", StringComparison.Ordinal);
            Assert.True(index > 0 || needsId == item.EventId?.Length > 0, $"the id '{item.EventId}' for {item.Data}");
            JsonNode data = JsonNode.Parse(item.Data)!;
            if (item.EventType == awaitedEvent)
                return (string?)data["key"] ?? $"at {item.EventId!.Split('_')[^1]}";
            if (item.EventType != "position")
                return ProblemOf(data);
        }
        return "nothing";
    }

    public string KafkaEnd()
    {
        using var wire = new KafkaWire(kafka);
        KafkaReader response = wire.Ask(
            KafkaApi.ListOffsets, 1, request => request.Int32(-1).Length(1).String(topic).Length(1).Int32(0).Int64(-1));
        SkipToError(response);
        var error = (KafkaError)response.Int16();
        (_, long offset) = (response.Int64(), response.Int64());
        return error == KafkaError.None ? $"{offset}" : NameOf(error);
    }

    /// <summary>The high watermark that comes with the messages at an offset.</summary>
    public string KafkaFetch(long offset)
    {
        using var wire = new KafkaWire(kafka);
        // A consumer repeats an empty fetch. One at the end of a server that is cut off is told after some seconds.
        string? result = null;
        Waiting.Poll(() => (result = TryKafkaFetch(wire, offset)) is not null, "messages or an error");
        return result!;
    }

    /// <summary>The offsets in a page of Chorus' own protocol, and its flags.</summary>
    public string Wire(ulong offset)
    {
        var fetch = new TopicFetch { Offset = offset };
        Response response = askByWire(ArchiveFetches.FrameOf(topic, fetch));
        Assert.True(response.Code == Code.Ok, response.Message);
        var read = ReadResult.Of(fetch, new FetchedPage(response.Payload.Memory));
        return Words(
            string.Join(' ', read.Messages().Select(message => message.Offset)),
            read.Page.Head.Lagging ? "lagging" : null, CauseIn(read.Obstacle));
    }

    private static string Words(params string?[] words) => string.Join(' ', words.Where(word => word?.Length > 0));

    private static string? CauseIn(string text) => Causes.FirstOrDefault(text.Contains);

    private static string ProblemOf(JsonNode json) =>
        Words($"{json["status"]}", CauseIn($"{json["detail"]} {json["cure"]}"));

    private static string? DoubtOf(JsonNode json)
    {
        if (json["incomplete"] is not { } doubt)
            return null;
        Assert.InRange((long)doubt["age_seconds"]!, 0, 3_600);
        return (string?)doubt["cause"];
    }

    private static string NameOf(KafkaError error) => error == KafkaError.NotLeaderOrFollower ? "retry" : $"{error}";

    // Passes the number of topics, a name, the number of partitions and an index.
    private static void SkipToError(KafkaReader response) =>
        _ = (response.Int32(), response.String(), response.Int32(), response.Int32());

    private string? TryKafkaFetch(KafkaWire wire, long offset)
    {
        wire.SendFetch(topic, offset, waitMs: 500);
        KafkaReader response = wire.Receive();
        // The throttle time.
        response.Int32();
        SkipToError(response);
        var error = (KafkaError)response.Int16();
        if (error != KafkaError.None)
            return NameOf(error);
        (long end, _, _, int recordBytes) = (response.Int64(), response.Int64(), response.Int32(), response.Int32());
        return recordBytes > 0 ? $"up to {end}" : null;
    }

    private HttpResponseMessage Get(string path) =>
        http.Send(new HttpRequestMessage(HttpMethod.Get, path), HttpCompletionOption.ResponseHeadersRead);
}
