using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Serilog.Events;
using Serilog.Formatting;
using Serilog.Formatting.Display;

namespace Chorus.Common.Hosting;

/// <summary>
/// Writes an event of the log as one line of JSON: time, level, node, number and name of the event, the sentence that
/// people read, and what stands in it as fields.
/// </summary>
internal sealed class JsonLine : ITextFormatter
{
    private static readonly JsonWriterOptions Relaxed = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    // RenderMessage would put every string in quotes.
    private static readonly MessageTemplateTextFormatter Message = new("{Message:l}", CultureInfo.InvariantCulture);

    /// <inheritdoc/>
    public void Format(LogEvent logEvent, TextWriter output)
    {
        using var bytes = new MemoryStream();
        using (var json = new Utf8JsonWriter(bytes, Relaxed))
        {
            json.WriteStartObject();
            json.WriteString("time", logEvent.Timestamp.UtcDateTime);
            json.WriteString("level", LevelOf(logEvent.Level));
            json.WriteString("node", TextOf(logEvent.Properties.GetValueOrDefault("Node")));
            json.WriteString("source", TextOf(logEvent.Properties.GetValueOrDefault("SourceContext")));
            if (logEvent.Properties.GetValueOrDefault("EventId") is StructureValue id)
            {
                foreach (LogEventProperty part in id.Properties)
                    Write(json, part.Name == "Id" ? "event" : "name", part.Value);
            }
            json.WriteString("message", MessageOf(logEvent));
            json.WriteStartObject("fields");
            foreach ((string name, LogEventPropertyValue value) in logEvent.Properties)
            {
                // At and Text are parts of a sentence; their values are in the fields index and what.
                if (name is not ("Node" or "SourceContext" or "EventId" or "At" or "Text"))
                    Write(json, JsonNamingPolicy.SnakeCaseLower.ConvertName(name), value);
            }
            json.WriteEndObject();
            if (logEvent.Exception is { } error)
                json.WriteString("error", error.ToString());
            json.WriteEndObject();
        }
        output.Write(Encoding.UTF8.GetString(bytes.GetBuffer(), 0, (int)bytes.Length));
        output.Write('\n');
    }

    private static string MessageOf(LogEvent logEvent)
    {
        using var text = new StringWriter();
        Message.Format(logEvent, text);
        return text.ToString();
    }

    private static string LevelOf(LogEventLevel level) => level switch
    {
        LogEventLevel.Verbose => "trace",
        LogEventLevel.Debug => "debug",
        LogEventLevel.Information => "info",
        LogEventLevel.Warning => "warning",
        LogEventLevel.Error => "error",
        _ => "critical",
    };

    private static void Write(Utf8JsonWriter json, string name, LogEventPropertyValue value)
    {
        switch ((value as ScalarValue)?.Value)
        {
            case int or long or short or byte or uint:
                json.WriteNumber(name, Convert.ToInt64(((ScalarValue)value).Value, null));
                break;
            case ulong number:
                json.WriteNumber(name, number);
                break;
            case bool holds:
                json.WriteBoolean(name, holds);
                break;
            default:
                json.WriteString(name, TextOf(value));
                break;
        }
    }

    private static string? TextOf(LogEventPropertyValue? value) =>
        value is ScalarValue { Value: var scalar } ? scalar?.ToString() : value?.ToString();
}
