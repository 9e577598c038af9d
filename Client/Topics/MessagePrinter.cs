using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>Prints pages of messages, one line for each message and one write for each page.</summary>
/// <param name="topics">The terminal and the format.</param>
/// <param name="count">How many messages are wanted.</param>
/// <param name="namesTopics">Whether each line names its topic.</param>
internal sealed class MessagePrinter(TopicOperations topics, long count = long.MaxValue, bool namesTopics = false)
    : IDisposable
{
    private const string TimeForm = "yyyy-MM-ddTHH:mm:ss.ffffffZ";

    // After Ctrl-C, a write that takes longer is abandoned.
    private static readonly TimeSpan LastWrite = TimeSpan.FromSeconds(1);

    private static readonly JsonWriterOptions JsonOptions =
        new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true };

    // The control characters except tab, and the first byte of those above 127.
    private static readonly SearchValues<byte> Suspect = SearchValues.Create(
        [.. Enumerable.Range(0, 32).Where(code => code != '\t').Select(code => (byte)code), (byte)0x7F, (byte)0xC2]);

    private readonly ArrayBufferWriter<byte> _lines = new();
    private readonly SemaphoreSlim _turn = new(1);
    private readonly OutputPipe? _pipe = topics.Terminal.OpenPipe();
    private (long Micros, string Text) _time = (-1, "");
    private bool _hasReplaced;
    private bool _hasNotedTombstone;
    private long _printed;
    private bool _isClosed;

    /// <summary>Whether no more messages are wanted.</summary>
    public bool IsDone => _isClosed || _printed == count;

    /// <summary>Cuts a page, which may be empty, to what is still wanted, and prints it. Thread-safe.</summary>
    /// <returns>False if the reader of the output has closed it.</returns>
    public async Task<bool> PrintAsync(string topic, List<StoredMessage> page)
    {
        await _turn.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            int wanted = (int)Math.Min(page.Count, count - _printed);
            page.RemoveRange(wanted, page.Count - wanted);
            _isClosed = _isClosed || !await WriteAsync(topic, page).ConfigureAwait(false);
            _printed += wanted;
            return !_isClosed;
        }
        finally
        {
            _turn.Release();
        }
    }

    public void Dispose() => _turn.Dispose();

    private async Task<bool> WriteAsync(string topic, List<StoredMessage> page)
    {
        if (page.Count == 0)
            return _pipe is not { IsClosed: true };
        _lines.ResetWrittenCount();
        if (topics.Answer.IsJson)
            AddJson(topic, page);
        else
            page.ForEach(message => AddValue(topic, message));
        Task<bool> write = Task.Run(Write, CancellationToken.None);
        await ((Task)write).WaitAsync(topics.Stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await ((Task)write).WaitAsync(LastWrite).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return write.IsCompleted && await write.ConfigureAwait(false);
    }

    private static bool IsPrintable(ReadOnlySpan<byte> value)
    {
        for (ReadOnlySpan<byte> rest = value; rest.IndexOfAny(Suspect) is >= 0 and var at; rest = rest[(at + 1)..])
        {
            if (rest[at..] is not [0xC2, >= 0xA0, ..])
                return false;
        }
        return Utf8.IsValid(value);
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

    private bool Write()
    {
        if (_pipe is not null)
            return _pipe.TryWrite(_lines.WrittenSpan);
        topics.Terminal.OutBytes.Write(_lines.WrittenSpan);
        topics.Terminal.OutBytes.Flush();
        return true;
    }

    private void AddValue(string topic, StoredMessage message)
    {
        ReadOnlySpan<byte> value = message.Field(TopicMessage.ValueFieldNumber).GetValueOrDefault().Span;
        if (!_hasNotedTombstone && message is { IsCompacted: true, IsTombstone: true })
        {
            topics.Warn("note: a tombstone is printed as an empty line; -o json shows keys and tombstones");
            _hasNotedTombstone = true;
        }
        if (namesTopics)
            Encoding.UTF8.GetBytes($"{topic}\t", _lines);
        if (topics.Text.IsHex)
            Encoding.UTF8.GetBytes(topics.Text.Show(value), _lines);
        else if (IsPrintable(value))
            _lines.Write(value);
        else
        {
            string line = string.Join('\t', topics.Text.Show(value).Split('\t').Select(KeyText.Printable));
            Encoding.UTF8.GetBytes(line, _lines);
            if (!_hasReplaced)
                topics.Warn("note: control characters and invalid UTF-8 are replaced; -o json and -hex are exact");
            _hasReplaced = true;
        }
        _lines.Write("\n"u8);
    }

    private void AddJson(string topic, List<StoredMessage> page)
    {
        using var json = new Utf8JsonWriter(_lines, JsonOptions);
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
            json.WriteNumber("partition"u8, stored.Partition);
            json.WriteNumber("offset"u8, stored.Offset);
            json.WriteString("time"u8, _time.Text);
            if (message.TimeMs != 0)
                json.WriteNumber("producer_time_ms"u8, message.TimeMs);
            if (message.HasKey)
                AddBytes(json, "key", message.Key.Span, topics.Text.IsHex);
            if (message.HasValue)
                AddBytes(json, "value", message.Value.Span, topics.Text.IsHex);
            if (stored is { IsCompacted: true, IsTombstone: true })
                json.WriteBoolean("tombstone"u8, true);
            if (message.Headers.Count > 0)
                AddHeaders(json, message.Headers);
            if (!FitObject(message.Headers))
                AddHeaderList(json, message.Headers);
            json.WriteEndObject();
            json.Flush();
            json.Reset();
            _lines.Write("\n"u8);
        }
    }
}
