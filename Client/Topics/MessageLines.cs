using System.Buffers;
using System.Globalization;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>Writes messages as the lines of JSON that <c>publish -json</c> reads.</summary>
/// <param name="namesTopics">Whether each line names its topic.</param>
/// <param name="isHex">Whether all keys and values are written in hexadecimal.</param>
internal sealed class MessageLines(bool namesTopics, bool isHex)
{
    private const string TimeForm = "yyyy-MM-ddTHH:mm:ss.ffffffZ";

    private static readonly JsonWriterOptions JsonOptions =
        new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true };

    private (long Micros, string Text) _time = (-1, "");

    /// <summary>Whether each line says that it must return to the topic that it names.</summary>
    public bool AreSalvaged { get; init; }

    /// <summary>Appends a line for each message.</summary>
    public void Add(IBufferWriter<byte> lines, string topic, IEnumerable<StoredMessage> page)
    {
        using var json = new Utf8JsonWriter(lines, JsonOptions);
        foreach (StoredMessage stored in page)
        {
            TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
            if (stored.TimeMicros != _time.Micros)
            {
                DateTime time = DateTime.UnixEpoch.AddTicks(stored.TimeMicros * TimeSpan.TicksPerMicrosecond);
                _time = (stored.TimeMicros, time.ToString(TimeForm, CultureInfo.InvariantCulture));
            }
            json.WriteStartObject();
            if (namesTopics)
                json.WriteString("topic"u8, topic);
            if (AreSalvaged)
                json.WriteBoolean("salvaged"u8, true);
            json.WriteNumber("partition"u8, stored.Partition);
            json.WriteNumber("offset"u8, stored.Offset);
            json.WriteString("time"u8, _time.Text);
            if (message.TimeMs != 0)
                json.WriteNumber("producer_time_ms"u8, message.TimeMs);
            if (message.HasKey)
                AddBytes(json, "key", message.Key.Span, isHex);
            if (message.HasValue)
                AddBytes(json, "value", message.Value.Span, isHex);
            if (stored is { IsCompacted: true, IsTombstone: true })
                json.WriteBoolean("tombstone"u8, true);
            if (message.Headers.Count > 0)
                AddHeaders(json, message.Headers);
            if (!FitObject(message.Headers))
                AddHeaderList(json, message.Headers);
            json.WriteEndObject();
            json.Flush();
            json.Reset();
            lines.Write("\n"u8);
        }
    }

    private static void AddBytes(Utf8JsonWriter json, string name, ReadOnlySpan<byte> bytes, bool isHex)
    {
        if (!isHex && Utf8.IsValid(bytes))
            json.WriteString(name, bytes);
        else
            json.WriteString(isHex ? name : name + "_hex", Convert.ToHexStringLower(bytes));
    }

    // Parsers keep only one value of a name, so those of a header that repeats are also listed.
    private static void AddHeaders(Utf8JsonWriter json, IEnumerable<TopicHeader> headers)
    {
        ILookup<string, TopicHeader> byName =
            headers.ToLookup(header => header.Name.ToStringUtf8() + (Utf8.IsValid(header.Value.Span) ? "" : "_hex"));
        json.WriteStartObject("headers");
        foreach (IGrouping<string, TopicHeader> same in byName)
        {
            json.WritePropertyName(same.Key);
            AddHeaderValue(json, same.Last());
        }
        json.WriteEndObject();
        if (byName.All(same => same.Count() == 1))
            return;
        json.WriteStartObject("repeated_headers");
        foreach (IGrouping<string, TopicHeader> same in byName.Where(same => same.Count() > 1))
        {
            json.WriteStartArray(same.Key);
            foreach (TopicHeader header in same)
                AddHeaderValue(json, header);
            json.WriteEndArray();
        }
        json.WriteEndObject();
    }

    private static bool FitObject(IList<TopicHeader> headers) =>
        headers.All(header => Utf8.IsValid(header.Name.Span) && Utf8.IsValid(header.Value.Span))
        && !headers.Any(header => header.Name.Span.EndsWith("_hex"u8))
        && (headers.Count < 2 || headers.DistinctBy(header => header.Name).Count() == headers.Count);

    // For publish -json: the object loses the order of repeats, and a name there may end in _hex by itself.
    private static void AddHeaderList(Utf8JsonWriter json, IEnumerable<TopicHeader> headers)
    {
        json.WriteStartArray("header_list");
        foreach (TopicHeader header in headers)
        {
            json.WriteStartObject();
            AddBytes(json, "name", header.Name.Span, isHex: false);
            if (header.HasValue)
                AddBytes(json, "value", header.Value.Span, isHex: false);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    private static void AddHeaderValue(Utf8JsonWriter json, TopicHeader header)
    {
        if (!header.HasValue)
            json.WriteNullValue();
        else if (Utf8.IsValid(header.Value.Span))
            json.WriteStringValue(header.Value.Span);
        else
            json.WriteStringValue(Convert.ToHexStringLower(header.Value.Span));
    }
}
