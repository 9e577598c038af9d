using System.Text.Json;
using System.Text.Unicode;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>Writes messages as the lines of JSON that <c>publish -json</c> reads.</summary>
/// <param name="namesTopics">Whether each line names its topic.</param>
/// <param name="isHex">Whether all keys and values are written in hexadecimal.</param>
internal sealed class MessageLines(bool namesTopics, bool isHex)
{
    private static readonly KeyText HeaderText = new(hex: false);

    private readonly KeyText _text = new(isHex);
    private (long Micros, string Text) _time = (-1, "");

    /// <summary>Whether each line says that it must return to the topic that it names.</summary>
    public bool AreSalvaged { get; init; }

    /// <summary>Appends a line for each message.</summary>
    public void Add(LineBuffer lines, string topic, IEnumerable<StoredMessage> page)
    {
        foreach (StoredMessage stored in page)
        {
            TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
            if (stored.TimeMicros != _time.Micros)
                _time = (stored.TimeMicros, TimeText.Of(stored.TimeMicros));
            Utf8JsonWriter json = lines.BeginObject();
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
                _text.Add(json, "key", message.Key.Span);
            if (message.HasValue)
                _text.Add(json, "value", message.Value.Span);
            if (stored is { IsCompacted: true, IsTombstone: true })
                json.WriteBoolean("tombstone"u8, true);
            if (message.Headers.Count > 0)
                AddHeaders(json, message.Headers);
            if (!FitObject(message.Headers))
                AddHeaderList(json, message.Headers);
            lines.EndObject();
        }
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
            HeaderText.Add(json, "name", header.Name.Span);
            if (header.HasValue)
                HeaderText.Add(json, "value", header.Value.Span);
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
