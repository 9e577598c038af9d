using System.Globalization;
using System.Text.Json;
using Serilog.Core;
using Serilog.Events;
using Serilog.Formatting;
using Serilog.Formatting.Display;
using Serilog.Parsing;

namespace Chorus.Common.Hosting;

/// <summary>A line of the log for people: time, level, node and message.</summary>
/// <param name="node">The name of the process.</param>
/// <param name="time">The format of the time.</param>
internal sealed class TextLogLine(string node, string time) : ITextFormatter
{
    private readonly MessageTemplateTextFormatter _withNode = Formatter(time, "{Node} ");
    private readonly MessageTemplateTextFormatter _withoutNode = Formatter(time, "");

    /// <inheritdoc/>
    public void Format(LogEvent logEvent, TextWriter output) =>
        (BeginsWithNode(logEvent) ? _withoutNode : _withNode).Format(logEvent, output);

    private static MessageTemplateTextFormatter Formatter(string time, string node) => new(
        $"{{Timestamp:{time}}} {{Level:u3}} {node}{{Message:l}}{{NewLine}}{{Exception}}", CultureInfo.InvariantCulture);

    // Messages of the libraries name their subject, because one process may record several clusters.
    private bool BeginsWithNode(LogEvent logEvent) =>
        logEvent.MessageTemplate.Tokens.FirstOrDefault() is PropertyToken first
        && logEvent.Properties.GetValueOrDefault(first.PropertyName) is ScalarValue { Value: { } name }
        && name.ToString() == node;
}

/// <summary>Writes enum values as words: "catching up", not "CatchingUp". JSON logs keep the names.</summary>
internal sealed class EnumWords : ILogEventEnricher
{
    /// <inheritdoc/>
    public void Enrich(LogEvent logEvent, ILogEventPropertyFactory propertyFactory)
    {
        foreach ((string name, LogEventPropertyValue value) in logEvent.Properties.ToArray())
        {
            if (value is not ScalarValue { Value: Enum member })
                continue;
            string words = JsonNamingPolicy.KebabCaseLower.ConvertName(member.ToString()).Replace('-', ' ');
            logEvent.AddOrUpdateProperty(new LogEventProperty(name, new ScalarValue(words)));
        }
    }
}
