using System.Buffers;
using System.Text.Json;
using System.Text.Unicode;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>A message that a user wants to publish, and its partition if the user names one.</summary>
internal readonly record struct PostedMessage(TopicMessage Message, int? Partition)
{
    /// <summary>The latest time of a producer.</summary>
    public static readonly long TimeMsMax = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    private static readonly string[] HeaderFields =
        ["name", "name_base64", "name_hex", "value", "value_base64", "value_hex"];

    private static readonly string[] Fields =
    [
        "key", "key_base64", "key_hex", "value", "value_base64", "value_hex", "headers", "producer_time_ms",
        "partition", "topic", "offset", "time", "repeated_headers", "header_list", "tombstone", "json", "salvaged",
    ];

    /// <summary>The partition from which a message without a key was read, if it is a copy.</summary>
    public int? Origin { get; init; }

    /// <summary>The topic from which it was read, if it is a copy that names one.</summary>
    public string? OriginTopic { get; private init; }

    /// <summary>Whether it belongs into <see cref="OriginTopic"/>, and into no other.</summary>
    public bool IsSalvaged { get; private init; }

    /// <summary>Reads a message, also one that <c>Client subscribe</c> or the HTTP interface has printed.</summary>
    /// <param name="json">An object.</param>
    /// <param name="isHex">Whether <c>key</c> and <c>value</c> are hexadecimal.</param>
    /// <param name="namesTopic">Whether the caller reads its field <c>topic</c>, and those of a timer.</param>
    /// <param name="times">Reads its time; null for that of a request.</param>
    /// <exception cref="JsonFieldException">It is not a message.</exception>
    public static PostedMessage Read(
        JsonElement json, bool isHex = false, bool namesTopic = false, MomentText? times = null)
    {
        var fields = new JsonFields(json, namesTopic ? [.. Fields, .. TimerFields.Names] : Fields);
        var message = new TopicMessage
        {
            TimeMs = fields.Integer("producer_time_ms", -TimeMsMax, TimeMsMax)
                ?? TimeOf(fields.Text("time"), times ?? MomentText.Sent),
            Headers = { HeadersOf(fields["header_list"] ?? fields["headers"], fields["repeated_headers"]) },
        };
        if (fields["offset"] is not null && fields["header_list"] is null
            && fields["headers"] is { ValueKind: JsonValueKind.Object })
            DecodeHex(message.Headers);
        if (fields.Bytes("key", isHex) is { } key)
            message.Key = key;
        if (fields.Bytes("value", isHex) is { } value)
            message.Value = value;
        // Here null is a value. Without one, the message would delete its key from a compacted topic.
        if (json.TryGetProperty("json", out JsonElement document))
        {
            if (message.HasValue)
                throw JsonFields.Invalid("a message has either json or a value");
            message.Value = ByteString.CopyFromUtf8(document.GetRawText());
        }
        if (fields.Boolean("tombstone") == true && (message.HasValue || !message.HasKey))
            throw JsonFields.Invalid("a tombstone needs a key, and cannot have a value");
        if (fields.Boolean("tombstone") == false && message.HasKey && !message.HasValue)
            throw JsonFields.Invalid("a message with a key needs a value, or it would be a tombstone");
        int? partition = (int?)fields.Integer("partition", 0, TopicLimits.PartitionsMax - 1);
        // Beside an offset, topic and partition say where the message was read.
        if (fields["offset"] is not null)
        {
            return new(message, null)
            {
                Origin = message.HasKey ? null : partition,
                OriginTopic = fields["topic"] is { ValueKind: JsonValueKind.String } topic ? topic.GetString() : null,
                IsSalvaged = fields.Boolean("salvaged") == true,
            };
        }
        return fields["topic"] is null || namesTopic
            ? new(message, partition)
            : throw JsonFields.Invalid("a message cannot choose its topic");
    }

    // Client 0.3.0 prints a binary header as NAME_hex.
    private static void DecodeHex(IEnumerable<TopicHeader> headers)
    {
        foreach (TopicHeader header in headers.Where(one => one.HasValue && one.Name.Span.EndsWith("_hex"u8)))
        {
            byte[] bytes = new byte[header.Value.Length / 2];
            // Text would not have been printed in this way.
            if (Convert.FromHexString(header.Value.ToStringUtf8(), bytes, out _, out _) == OperationStatus.Done
                && !Utf8.IsValid(bytes))
                (header.Name, header.Value) = (ByteString.CopyFrom(header.Name.Span[..^4]), ByteString.CopyFrom(bytes));
        }
    }

    private static long TimeOf(string? text, MomentText times)
    {
        try
        {
            return text is null ? 0 : times.Date("time", text).ToUnixTimeMilliseconds();
        }
        catch (PastException error)
        {
            throw JsonFields.Invalid(error.Message);
        }
    }

    private static IEnumerable<TopicHeader> HeadersOf(JsonElement? json, JsonElement? repeated) => json switch
    {
        null => [],
        { ValueKind: JsonValueKind.Array } list =>
            from one in list.EnumerateArray()
            let fields = new JsonFields(one, HeaderFields)
            select HeaderOf(
                fields.Bytes("name") ?? throw JsonFields.Invalid("a header has no name"), fields.Bytes("value")),
        // As Client 0.3.0 prints them, without header_list.
        { ValueKind: JsonValueKind.Object } map when repeated is { ValueKind: JsonValueKind.Object } all =>
            map.EnumerateObject().ExceptBy(all.EnumerateObject().Select(pair => pair.Name), pair => pair.Name)
                .Select(pair => HeaderOf(pair.Name, pair.Value))
                .Concat(all.EnumerateObject().SelectMany(pair => pair.Value.ValueKind == JsonValueKind.Array
                    ? pair.Value.EnumerateArray().Select(value => HeaderOf(pair.Name, value))
                    : throw InvalidHeaders())),
        { ValueKind: JsonValueKind.Object } map =>
            map.EnumerateObject().Select(pair => HeaderOf(pair.Name, pair.Value)),
        _ => throw InvalidHeaders(),
    };

    private static TopicHeader HeaderOf(string name, JsonElement value) =>
        HeaderOf(ByteString.CopyFromUtf8(name), value.ValueKind switch
        {
            JsonValueKind.String => ByteString.CopyFromUtf8(value.GetString()),
            JsonValueKind.Null => null,
            _ => throw InvalidHeaders(),
        });

    private static TopicHeader HeaderOf(ByteString name, ByteString? value) =>
        value is null ? new() { Name = name } : new() { Name = name, Value = value };

    private static JsonFieldException InvalidHeaders() =>
        JsonFields.Invalid("headers must be an object of strings, or an array of names and values");
}
