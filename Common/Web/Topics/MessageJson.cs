using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>A message as JSON.</summary>
internal static class MessageJson
{
    private const int ShortenedHeadersMax = 32;

    private static readonly JsonEncodedText Partition = JsonEncodedText.Encode("partition");
    private static readonly JsonEncodedText Offset = JsonEncodedText.Encode("offset");
    private static readonly JsonEncodedText Time = JsonEncodedText.Encode("time");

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
        var message = new Fields(stored.Bytes.Span);
        int bytesMax = shorten ?? int.MaxValue;
        json.WriteNumber(Partition, stored.Partition);
        json.WriteNumber(Offset, stored.Offset);
        json.WritePropertyName(Time);
        KeyJson.WriteTime(json, DateTimeOffset.FromUnixTimeMilliseconds(stored.TimeMicros / 1_000));
        if (message.TimeMs != 0)
            json.WriteNumber("producer_time_ms", message.TimeMs);
        if (message.HasKey)
            KeyJson.WriteShortened(json, "key", message.Key, bytesMax);
        if (message.HasValue)
            KeyJson.WriteShortened(json, "value", message.Value, bytesMax);
        if (stored is { IsCompacted: true, IsTombstone: true })
            json.WriteBoolean("tombstone", true);
        int headersMax = shorten is null ? int.MaxValue : ShortenedHeadersMax;
        if (message.HeaderCount > headersMax)
            json.WriteNumber("header_count", message.HeaderCount);
        if (message.HeaderCount > 0)
            WriteHeaders(json, stored.Bytes.Span, headersMax, bytesMax);
    }

    // An array, because names may repeat.
    private static void WriteHeaders(Utf8JsonWriter json, ReadOnlySpan<byte> message, int countMax, int bytesMax)
    {
        json.WriteStartArray("headers");
        int count = 0;
        for (var fields = new WireReader(message); count < countMax && fields.Read();)
        {
            if (fields is not { Field: TopicMessage.HeadersFieldNumber, IsDelimited: true })
                continue;
            var header = new Fields(fields.Bytes);
            json.WriteStartObject();
            KeyJson.WriteShortened(json, "name", header.Key, bytesMax);
            if (header.HasValue)
                KeyJson.WriteShortened(json, "value", header.Value, bytesMax);
            json.WriteEndObject();
            count++;
        }
        json.WriteEndArray();
    }

    /// <summary>
    /// A <see cref="TopicMessage"/>, read in place. It reads a <see cref="TopicHeader"/> too, whose name and value have
    /// the field numbers of the key and the value.
    /// </summary>
    private readonly ref struct Fields
    {
        public readonly ReadOnlySpan<byte> Key;
        public readonly ReadOnlySpan<byte> Value;
        public readonly bool HasKey;
        public readonly bool HasValue;
        public readonly int HeaderCount;
        public readonly long TimeMs;

        public Fields(ReadOnlySpan<byte> bytes)
        {
            var fields = new WireReader(bytes);
            while (fields.Read())
            {
                switch (fields.Field, fields.WireType)
                {
                    case (TopicMessage.KeyFieldNumber, 2):
                        Key = fields.Bytes;
                        HasKey = true;
                        break;
                    case (TopicMessage.ValueFieldNumber, 2):
                        Value = fields.Bytes;
                        HasValue = true;
                        break;
                    case (TopicMessage.HeadersFieldNumber, 2):
                        HeaderCount++;
                        break;
                    case (TopicMessage.TimeMsFieldNumber, 0):
                        TimeMs = (long)fields.Number;
                        break;
                }
            }
            if (fields.IsMalformed)
                throw new InvalidDataException("a stored message is malformed");
        }
    }
}
