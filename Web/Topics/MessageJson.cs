using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Web;

/// <summary>The messages of a page as JSON.</summary>
internal static class MessageJson
{
    /// <summary>The messages from an offset on, one at a time, without copying them.</summary>
    public static IEnumerable<StoredMessage> Split(TopicPage page, int partition, ulong from)
    {
        foreach (TopicBatch batch in page.Batches)
        {
            ReadOnlyMemory<byte> rest = batch.Messages.Memory;
            for (ulong offset = batch.Offset; !rest.IsEmpty; offset++)
            {
                ReadOnlyMemory<byte> bytes = TakeFirst(ref rest);
                if (offset >= from)
                    yield return new StoredMessage(page.TopicId, partition, (long)offset, batch.TimeMicros, bytes);
            }
        }
    }

    /// <summary>One line, with its line break. What a message does not have is left out.</summary>
    public static byte[] Of(StoredMessage stored) => KeyJson.Make(json =>
    {
        TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        json.WriteStartObject();
        json.WriteNumber("partition", stored.Partition);
        json.WriteNumber("offset", stored.Offset);
        json.WriteString("time", KeyJson.TimeOf(DateTimeOffset.FromUnixTimeMilliseconds(stored.TimeMicros / 1_000)));
        if (message.TimeMs != 0)
            json.WriteNumber("producer_time_ms", message.TimeMs);
        Write(json, "key", message.HasKey ? message.Key : null);
        Write(json, "value", message.HasValue ? message.Value : null);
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
        json.WriteEndObject();
    });

    // A stored batch has only messages, with their lengths in the shortest form.
    private static ReadOnlyMemory<byte> TakeFirst(ref ReadOnlyMemory<byte> batch)
    {
        var fields = new WireReader(batch.Span);
        fields.Read();
        int start = 1 + WireWriter.VarintLength((ulong)fields.Bytes.Length);
        ReadOnlyMemory<byte> first = batch.Slice(start, fields.Bytes.Length);
        batch = batch[(start + first.Length)..];
        return first;
    }

    private static void Write(Utf8JsonWriter json, string name, ByteString? bytes)
    {
        if (bytes is not null)
            KeyJson.Write(json, name, bytes.Span);
    }
}
