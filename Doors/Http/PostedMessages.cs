using System.Text.Json;
using Chorus.Common.Protocol;
using Chorus.Web;
using Google.Protobuf;
using Microsoft.AspNetCore.Http;

namespace Chorus.Doors;

/// <summary>A message of a request, and its partition if the request names one.</summary>
internal readonly record struct PostedMessage(TopicMessage Message, int? Partition);

/// <summary>Reads the messages of a publish.</summary>
internal static class PostedMessages
{
    private const int CountMax = 10_000;
    private const int HeadersMax = 100_000;

    private static readonly long TimeMsMax = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    private static readonly string[] MessageFields =
        ["key", "key_base64", "value", "value_base64", "headers", "producer_time_ms", "partition"];

    private static readonly string[] HeaderFields = ["name", "name_base64", "value", "value_base64"];

    /// <summary>The body is the value; the rest is in the URL.</summary>
    public static PostedMessage OfRaw(HttpContext context, byte[] body)
    {
        var message = new TopicMessage
        {
            Value = UnsafeByteOperations.UnsafeWrap(body),
            TimeMs = TopicRequest.IntegerOf(context, "producer_time_ms", 0, TimeMsMax) ?? 0,
        };
        if (KeyRequest.AllBytesOf(context, "key") is [var key, ..])
            message.Key = ByteString.CopyFrom(key);
        foreach (byte[] header in KeyRequest.AllBytesOf(context, "header"))
        {
            int at = Array.IndexOf(header, (byte)'=');
            if (at <= 0)
                throw new ProblemException(Problem.BadRequest("a header has no name", "Write ?header=NAME=VALUE"));
            message.Headers.Add(
                HeaderOf(ByteString.CopyFrom(header.AsSpan(0, at)), ByteString.CopyFrom(header.AsSpan(at + 1))));
        }
        return new PostedMessage(message, TopicRequest.PartitionOf(context));
    }

    /// <summary>The body is a JSON array of messages.</summary>
    public static PostedMessage[] OfBatch(HttpContext context, byte[] body)
    {
        if (context.Request.Query.Keys.Any(name => name is "key" or "header" or "producer_time_ms"))
            throw JsonFields.Invalid("in a batch, each message has its own key, headers and time");
        JsonElement json = JsonFields.Parse(body);
        if (json.ValueKind != JsonValueKind.Array || json.GetArrayLength() is 0 or > CountMax)
            throw JsonFields.Invalid($"a batch must be a JSON array of 1 to {CountMax} messages");
        int? partition = TopicRequest.PartitionOf(context);
        int headers = 0;
        return [.. json.EnumerateArray().Select(one => Read(new JsonFields(one, MessageFields)))];

        PostedMessage Read(JsonFields fields)
        {
            var message = new TopicMessage { TimeMs = fields.Integer("producer_time_ms", 0, TimeMsMax) ?? 0 };
            if (fields.Bytes("key") is { } key)
                message.Key = key;
            if (fields.Bytes("value") is { } value)
                message.Value = value;
            foreach (TopicHeader header in HeadersOf(fields["headers"]))
            {
                if (++headers > HeadersMax)
                    throw JsonFields.Invalid($"a batch can have up to {HeadersMax} headers");
                message.Headers.Add(header);
            }
            return new(message, (int?)fields.Integer("partition", 0, TopicLimits.PartitionsMax - 1) ?? partition);
        }
    }

    private static IEnumerable<TopicHeader> HeadersOf(JsonElement? json) => json switch
    {
        null => [],
        { ValueKind: JsonValueKind.Array } list => list.EnumerateArray()
            .Select(one => new JsonFields(one, HeaderFields))
            .Select(fields => HeaderOf(
                fields.Bytes("name") ?? throw JsonFields.Invalid("a header has no name"), fields.Bytes("value"))),
        { ValueKind: JsonValueKind.Object } map
            when map.EnumerateObject().All(pair => pair.Value.ValueKind == JsonValueKind.String) =>
            map.EnumerateObject().Select(
                pair => HeaderOf(ByteString.CopyFromUtf8(pair.Name), ByteString.CopyFromUtf8(pair.Value.GetString()))),
        _ => throw JsonFields.Invalid("headers must be an object of strings, or an array of names and values"),
    };

    private static TopicHeader HeaderOf(ByteString name, ByteString? value) =>
        value is null ? new() { Name = name } : new() { Name = name, Value = value };
}
