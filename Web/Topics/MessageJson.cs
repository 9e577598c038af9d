using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Web;

/// <summary>A message as JSON.</summary>
internal static class MessageJson
{
    /// <summary>One line, with its line break. What a message does not have is left out.</summary>
    public static byte[] Of(StoredMessage stored) => KeyJson.Make(json =>
    {
        json.WriteStartObject();
        WriteFields(json, stored);
        json.WriteEndObject();
    });

    /// <summary>The same within an object that the caller has begun.</summary>
    public static void WriteFields(Utf8JsonWriter json, StoredMessage stored)
    {
        TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        json.WriteNumber("partition", stored.Partition);
        json.WriteNumber("offset", stored.Offset);
        json.WriteString("time", KeyJson.TimeOf(DateTimeOffset.FromUnixTimeMilliseconds(stored.TimeMicros / 1_000)));
        if (message.TimeMs != 0)
            json.WriteNumber("producer_time_ms", message.TimeMs);
        Write(json, "key", message.HasKey ? message.Key : null);
        Write(json, "value", message.HasValue ? message.Value : null);
        if (stored is { IsCompacted: true, IsTombstone: true })
            json.WriteBoolean("tombstone", true);
        if (message.Headers.Count > 0)
        {
            // An array, because names may repeat.
            json.WriteStartArray("headers");
            foreach (TopicHeader header in message.Headers)
            {
                json.WriteStartObject();
                Write(json, "name", header.Name);
                Write(json, "value", header.HasValue ? header.Value : null);
                json.WriteEndObject();
            }
            json.WriteEndArray();
        }
    }

    private static void Write(Utf8JsonWriter json, string name, ByteString? bytes)
    {
        if (bytes is not null)
            KeyJson.Write(json, name, bytes.Span);
    }
}
