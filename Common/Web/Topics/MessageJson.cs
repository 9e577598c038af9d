using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Web;

/// <summary>A message as JSON.</summary>
internal static class MessageJson
{
    private const int ShortenedHeadersMax = 32;

    /// <summary>One line, with its line break. What a message does not have is left out.</summary>
    /// <param name="stored">The message.</param>
    /// <param name="shorten">The most bytes of its key, its value and each header; null for all.</param>
    public static byte[] Of(StoredMessage stored, int? shorten = null) => KeyJson.Make(json =>
    {
        json.WriteStartObject();
        WriteFields(json, stored, shorten);
        json.WriteEndObject();
    });

    /// <summary>The same within an object that the caller has begun.</summary>
    public static void WriteFields(Utf8JsonWriter json, StoredMessage stored, int? shorten = null)
    {
        TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        json.WriteNumber("partition", stored.Partition);
        json.WriteNumber("offset", stored.Offset);
        json.WriteString("time", KeyJson.TimeOf(DateTimeOffset.FromUnixTimeMilliseconds(stored.TimeMicros / 1_000)));
        if (message.TimeMs != 0)
            json.WriteNumber("producer_time_ms", message.TimeMs);
        Write(json, "key", message.HasKey ? message.Key : null, shorten);
        Write(json, "value", message.HasValue ? message.Value : null, shorten);
        if (stored is { IsCompacted: true, IsTombstone: true })
            json.WriteBoolean("tombstone", true);
        int headersMax = shorten is null ? int.MaxValue : ShortenedHeadersMax;
        if (message.Headers.Count > headersMax)
            json.WriteNumber("header_count", message.Headers.Count);
        if (message.Headers.Count > 0)
        {
            // An array, because names may repeat.
            json.WriteStartArray("headers");
            foreach (TopicHeader header in message.Headers.Take(headersMax))
            {
                json.WriteStartObject();
                Write(json, "name", header.Name, shorten);
                Write(json, "value", header.HasValue ? header.Value : null, shorten);
                json.WriteEndObject();
            }
            json.WriteEndArray();
        }
    }

    private static void Write(Utf8JsonWriter json, string name, ByteString? bytes, int? shorten)
    {
        if (bytes is not null)
            KeyJson.WriteShortened(json, name, bytes.Span, shorten ?? int.MaxValue);
    }
}
