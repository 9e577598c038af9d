using System.Text;
using System.Text.Json;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Logger.Tools;

/// <summary>
/// The steps of topics in words and as JSON. The log says neither whether a step was refused, nor which offsets it got.
/// </summary>
internal static class TopicStepText
{
    private const int NameWidth = TopicLimits.NameLengthMax;

    /// <summary>The steps of a record, also those of an edit; null if it has none.</summary>
    public static IReadOnlyList<TopicStep>? Read(RecordKind kind, ReadOnlySpan<byte> payload) =>
        CommandPayload.TryRead(kind, payload, out ReadOnlySpan<byte> bytes)
            ? new StoreCommand(bytes).ReadTopicSteps()?.Steps
            : null;

    /// <summary>Steps on one line.</summary>
    /// <param name="steps">The steps.</param>
    /// <param name="width">Most letters of a value.</param>
    public static string Of(IEnumerable<TopicStep> steps, int width) =>
        string.Join(", ", steps.Select(step => Of(step, width)));

    /// <summary>Writes the field <c>topic_steps</c>.</summary>
    public static void Write(Utf8JsonWriter json, IEnumerable<TopicStep> steps)
    {
        json.WriteStartArray("topic_steps");
        foreach (TopicStep step in steps)
        {
            json.WriteStartObject();
            json.WriteString("step", NameOf(step.Kind));
            json.WriteString("topic", step.Topic);
            foreach ((string name, string text) in NamesOf(step))
                json.WriteString(name, text);
            foreach ((string name, ulong? number) in NumbersOf(step))
                json.WriteNumber(name, number!.Value);
            if (step.Settings is { HasUntilConsumed: true } settings)
                json.WriteBoolean("until_consumed", settings.UntilConsumed);
            if (step.Settings is { HasCompact: true })
                json.WriteBoolean("compact", step.Settings.Compact);
            if (step.Kind.IsPublish() || step.Kind.IsAppend() || step.Kind == Kind.Schedule)
                WriteMessages(json, MessagesOf(step));
            if (step.Kind == Kind.Fire)
                WriteFired(json, step.Fired);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    // Scripts that look for publishes must find them in any form.
    private static string NameOf(Kind kind) => kind switch
    {
        Kind.PublishCompressed => NameOf(Kind.Publish),
        Kind.AppendCompressed or Kind.AppendLarge => NameOf(Kind.Append),
        Kind.StageCompressed => NameOf(Kind.Stage),
        _ => JsonNamingPolicy.KebabCaseLower.ConvertName(kind.ToString()),
    };

    private static string Plain(string name) => ToolText.OneLine(Encoding.UTF8.GetBytes(name), NameWidth);

    // A tool shows what it can of any record.
    private static IReadOnlyList<TopicMessage> MessagesOf(TopicStep step)
    {
        // Its message is a block of messages that the log has shown already.
        if (step.Kind == Kind.Keep)
            return [];
        try
        {
            return TopicMessages.Parser.ParseOrNull(StepCompression.Expand(step).Span)?.Messages ?? [];
        }
        catch (InvalidDataException)
        {
            return [];
        }
    }

    private static string CompressionOf(TopicStep step) =>
        step.Settings is { HasCompression: true } settings ? CompressionNames.Of(settings.Compression) : "";

    private static IEnumerable<(string Name, string Text)> NamesOf(TopicStep step) =>
        new (string Name, string Text)[]
        {
            ("consumer", step.Consumer), ("member", step.Member), ("producer", step.Producer),
            ("compression", CompressionOf(step)), ("transactional_id", step.Stage?.TransactionalId ?? ""),
        }.Where(field => field.Text.Length > 0).Concat(TimerTextsOf(step.Timer));

    private static IEnumerable<(string Name, string Text)> TimerTextsOf(TimerStep? timer)
    {
        if (timer is null)
            yield break;
        yield return (timer.Prefix ? "prefix" : "timer", timer.Name);
        if (timer.HasAtMicros)
            yield return ("at", TimerRules.TextOf(timer.AtMicros));
        if (timer.HasCron)
            yield return ("cron", timer.Cron);
        if (timer.Zone.Length > 0)
            yield return ("zone", timer.Zone);
    }

    private static IEnumerable<(string Name, ulong? Number)> NumbersOf(TopicStep step) =>
        new (string Name, ulong? Number)[]
        {
            ("partition", step.HasPartition ? step.Partition : null),
            ("from", step.Kind == Kind.Commit ? step.From : null),
            ("offset", step.HasOffset ? step.Offset : null),
            ("after_ms", step.Timer is { HasDelayMicros: true } ? (ulong)step.Timer.DelayMicros / 1_000 : null),
            ("timers", step.Kind == Kind.Fire ? (ulong)step.Fired.Count : null),
            ("until", step.Keep?.Until),
            ("kept", step.Keep?.Block?.Count),
            ("jobs", step.Kind.IsTake() ? step.Count : null),
            ("receipts", step.Kind == Kind.Settle ? (ulong)step.Receipts.Count : null),
            ("partitions", step.Settings is { HasPartitions: true } ? step.Settings.Partitions : null),
            ("age_ms", step.Settings is { HasAgeMs: true } ? step.Settings.AgeMs : null),
            ("size", step.Settings is { HasBytes: true } ? step.Settings.Bytes : null),
        }.Where(field => field.Number is not null);

    private static string Of(TopicStep step, int width)
    {
        string text = $"{NameOf(step.Kind)} {Plain(step.Topic)}"
            + (step.Consumer.Length > 0 ? $" consumer {Plain(step.Consumer)}" : "")
            + string.Concat(TimerTextsOf(step.Timer).Select(field => $" {field.Name} {Plain(field.Text)}"))
            + string.Concat(NumbersOf(step).Select(field => $" {field.Name} {field.Number}"));
        if (step.Settings is { HasUntilConsumed: true } settings)
            text += settings.UntilConsumed ? " until consumed" : " not until consumed";
        if (step.Settings is { HasCompact: true })
            text += step.Settings.Compact ? " compacted" : " not compacted";
        if (step.Stage is { } stage)
            text += $" in transaction {Plain(stage.TransactionalId)}";
        if (CompressionOf(step) is { Length: > 0 } compression)
            text += $" compression {compression}";
        return MessagesOf(step) is [{ } first, ..] messages
            ? $"{text} ({Plural.Grouped(messages.Count, "message")}) {ToolText.OneLine(first.Value.Span, width)}"
            : text;
    }

    private static void WriteFired(Utf8JsonWriter json, IEnumerable<FiredTimer> timers)
    {
        json.WriteStartArray("fired");
        foreach (FiredTimer timer in timers)
            json.WriteStringValue(timer.Name);
        json.WriteEndArray();
    }

    private static void WriteMessages(Utf8JsonWriter json, IEnumerable<TopicMessage> messages)
    {
        json.WriteStartArray("messages");
        foreach (TopicMessage message in messages)
        {
            json.WriteStartObject();
            if (message.HasKey)
                RecordJson.WriteBytes(json, "key", message.Key.Span);
            if (message.HasValue)
                RecordJson.WriteBytes(json, "value", message.Value.Span);
            if (message.TimeMs != 0)
                json.WriteNumber("time_ms", message.TimeMs);
            if (message.Headers.Count > 0)
                WriteHeaders(json, message.Headers);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    private static void WriteHeaders(Utf8JsonWriter json, IEnumerable<TopicHeader> headers)
    {
        json.WriteStartArray("headers");
        foreach (TopicHeader header in headers)
        {
            json.WriteStartObject();
            RecordJson.WriteBytes(json, "name", header.Name.Span);
            if (header.HasValue)
                RecordJson.WriteBytes(json, "value", header.Value.Span);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }
}
