using System.Globalization;
using System.Text;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Client.Topics;

/// <summary>Reads the arguments of the commands for topics. A mistake is a <see cref="ChorusException"/>.</summary>
internal static class TopicWords
{
    /// <summary>The forms of a position, for the help.</summary>
    public const string Positions = "OFFSET|TIME|start|end";

    private static readonly (char Name, long Seconds)[] TimeUnits = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

    /// <summary>Checks the name of a topic or a consumer.</summary>
    public static string Name(string what, string name) => TopicRules.CheckName(what, name) is { } error
        ? throw ChorusException.Usage($"'{ByteText.Show(name)}' is not valid: {error}")
        : name;

    public static int Partition(string text) => Flag.ParseNumber("-partition", text, 0, TopicLimits.PartitionsMax - 1);

    /// <summary>Reads an offset, a moment, <c>start</c> or <c>end</c>.</summary>
    public static TopicPosition Position(string flag, string text) => UserText.Trim(text) switch
    {
        "start" => TopicPosition.Beginning,
        "end" => TopicPosition.End,
        var word when Number(word) is { } offset => TopicPosition.At(offset),
        var word => TopicPosition.At(MomentFlag.Read(times => times.Time(flag, word, "start, end, an offset, "))),
    };

    /// <summary>Reads the value of <c>-age</c>, or of a similar flag.</summary>
    public static TimeSpan Age(string text, string flag = "-age") =>
        text is "none" or "0" ? TimeSpan.Zero
        : TimeText.Duration(text) is { Microseconds: 0, Nanoseconds: 0, TotalMilliseconds: <= TopicLimits.AgeMsMax } age
            ? age
        : throw ChorusException.Usage(
            $"{flag}: '{text}' is not a duration of up to 100 years",
            "Write it with s, m, h or d, such as 7d or 1h30m; or none");

    /// <summary>The opposite of <see cref="Age"/>.</summary>
    public static string AgeText(TimeSpan age) =>
        age == TimeSpan.Zero ? "none"
        : TimeUnits.Where(unit => age.Ticks % (unit.Seconds * TimeSpan.TicksPerSecond) == 0)
            .Select(unit => $"{age.Ticks / TimeSpan.TicksPerSecond / unit.Seconds}{unit.Name}")
            .FirstOrDefault($"{age.Ticks / TimeSpan.TicksPerMillisecond}ms");

    /// <summary>Reads the value of <c>-size</c>.</summary>
    public static long Size(string text) =>
        text is "none" or "0" ? 0 : SizeText.Parse("-size", text, 1 << 20, "1M, or none");

    /// <summary>Reads the value of <c>-compression</c>.</summary>
    public static TopicCompression Compression(string text) =>
        (TopicCompression?)CompressionNames.Parse(text) ?? throw ChorusException.Usage(
            $"-compression: '{text}' is not a kind of compression", $"Write {CompressionNames.Choices}");

    /// <summary>Reads <c>NAME=VALUE</c>.</summary>
    public static TopicHeader Header(string text) => text.Split('=', 2) is [{ Length: > 0 } name, string value]
        ? new TopicHeader
        {
            Name = ByteString.CopyFrom(name, Encoding.UTF8),
            Value = ByteString.CopyFrom(new KeyText(hex: false).Read(value, "header")),
        }
        : throw ChorusException.Usage($"-header: '{ByteText.Show(text)}' is not of the form NAME=VALUE");

    /// <summary>A message without a value.</summary>
    public static TopicMessage Message(KeyText text, string? key, IEnumerable<TopicHeader> headers)
    {
        var message = new TopicMessage { Headers = { headers } };
        if (key is not null)
            message.Key = ByteString.CopyFrom(text.Read(key, "key"));
        return message;
    }

    /// <summary>The step that publishes one message; without a value, a tombstone.</summary>
    public static TopicStep Publish(string topic, TopicMessage message, byte[]? value, int? partition)
    {
        var whole = new TopicMessage(message);
        if (value is not null)
            whole.Value = ByteString.CopyFrom(value);
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = Name("topic", topic),
            Messages = new TopicMessages { Messages = { whole } }.ToByteString(),
        };
        if (partition is { } number)
            (step.Partition, step.KnowsPartitioner) = ((uint)number, whole.HasKey);
        return step;
    }

    /// <summary>The step that sets a timer for a publish; the publish itself if no flag asks for one.</summary>
    public static TopicStep ToTimer(TopicStep publish, TimerFields timer)
    {
        try
        {
            return timer.ApplyTo(publish);
        }
        catch (JsonFieldException error)
        {
            throw ChorusException.Usage(error.Message);
        }
    }

    /// <summary>The step that cancels a timer.</summary>
    public static TopicStep Cancel(string topic, string timer) =>
        TimerRequests.CancelStep(Name("topic", topic), Name("timer", timer));

    /// <summary>Reads a line of a transaction or of the REPL; null if it is not for a topic.</summary>
    public static TopicStep? Step(List<string> words, KeyText text) => words switch
    {
        ["publish", string topic, string value, .. var flags] => PublishLine(topic, value, flags, text),
        ["cancel", string topic, string timer] => Cancel(topic, timer),
        ["commit", string topic, string consumer, string from, string to, .. var flags] when
            flags is [] or ["-partition", _] && Number(from) is { } first && Number(to) is { } next => new TopicStep
            {
                Kind = TopicStep.Types.Kind.Commit,
                Topic = Name("topic", topic),
                Consumer = Name("consumer", consumer),
                Partition = flags is [_, string partition] ? (uint)Partition(partition) : 0,
                From = (ulong)first,
                Offset = (ulong)next,
            },
        _ => null,
    };

    private static TopicStep PublishLine(string topic, string value, List<string> flags, KeyText text)
    {
        (string? key, int? partition, List<TopicHeader> headers) = (null, null, []);
        Dictionary<string, string> timer = [];
        foreach (string[] flag in flags.Chunk(2))
        {
            if (flag is ["-key", string given] && key is null)
                key = given;
            else if (flag is ["-partition", string number] && partition is null)
                partition = Partition(number);
            else if (flag is ["-header", string header])
                headers.Add(Header(header));
            else if (flag is [['-', .. string name], _] && TimerFields.Names.Except(timer.Keys).Contains(name))
                timer[name] = flag[1];
            else
            {
                throw ChorusException.Usage(
                    $"unexpected '{KeyText.Printable(flag[0])}' after the value",
                    "Write publish TOPIC VALUE [-key KEY] [-header NAME=VALUE] [-partition N], and quote text that "
                        + "contains spaces. For a timer, add -after, -at or -cron, and -zone and -timer.");
            }
        }
        TopicStep publish = Publish(topic, Message(text, key, headers), text.Read(value, "value"), partition);
        return ToTimer(publish, new TimerFields(name => timer.GetValueOrDefault(name), MomentText.Typed, "-"));
    }

    private static long? Number(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;
}
