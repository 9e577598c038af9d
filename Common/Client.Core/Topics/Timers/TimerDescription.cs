using System.Buffers;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A timer that waits, from <see cref="TopicClient.ListTimersAsync"/>.</summary>
public sealed class TimerDescription
{
    private readonly TimerInfo _timer;

    internal TimerDescription(TimerInfo timer)
    {
        _timer = timer;
        Message = TopicMessage.Parser.ParseFrom(timer.Message);
    }

    /// <summary>Its name.</summary>
    public string Name => _timer.Name;

    /// <summary>When it fires next.</summary>
    public DateTimeOffset Due => TimerRules.TimeOf(TimerRules.ShownDueMicros(_timer));

    /// <summary>Its cron expression; null if it fires once.</summary>
    public string? Cron => _timer.Cron.Length > 0 ? _timer.Cron : null;

    /// <summary>The time zone of that expression; null for UTC.</summary>
    public string? Zone => _timer.Zone.Length > 0 ? _timer.Zone : null;

    /// <summary>The key of its message, as UTF-8; null if it has none.</summary>
    public string? Key => Message.HasKey ? Message.Key.ToStringUtf8() : null;

    /// <summary>The bytes of the message's value; null if it has none.</summary>
    public ReadOnlyMemory<byte>? Data => Message.HasValue ? Message.Value.Memory : default(ReadOnlyMemory<byte>?);

    internal TopicMessage Message { get; }

    internal string DueText => TimerRules.TextOf(TimerRules.ShownDueMicros(_timer));

    /// <summary>The timer with its message, in the fields that a publish takes.</summary>
    /// <param name="valueBytesMax">A longer value is cut, and its length added.</param>
    internal JsonObject ToJson(int valueBytesMax = int.MaxValue)
    {
        var json = new JsonObject { ["timer"] = Name, ["due"] = DueText, ["cron"] = Cron, ["zone"] = Zone };
        if (_timer.HasPartition)
            json["partition"] = _timer.Partition;
        if (Message.HasKey)
            AddBytes(json, "key", Message.Key.Span);
        if (Message.HasValue)
            AddBytes(json, "value", BeginningOf(Message.Value.Span, valueBytesMax));
        if (Message.Value.Length > valueBytesMax)
            json["value_bytes"] = Message.Value.Length;
        if (Message.Headers.Count > 0)
            json["headers"] = new JsonArray([.. Message.Headers.Select(JsonOf)]);
        return json;
    }

    /// <summary>Cuts a value, but not within a character, so that a text stays one.</summary>
    internal static ReadOnlySpan<byte> BeginningOf(ReadOnlySpan<byte> value, int bytesMax)
    {
        if (value.Length <= bytesMax)
            return value;
        bool isSplit = Rune.DecodeLastFromUtf8(value[..bytesMax], out _, out int last) == OperationStatus.NeedMoreData;
        return value[..(isSplit ? bytesMax - last : bytesMax)];
    }

    private static JsonObject JsonOf(TopicHeader header)
    {
        var json = new JsonObject();
        AddBytes(json, "name", header.Name.Span);
        if (header.HasValue)
            AddBytes(json, "value", header.Value.Span);
        return json;
    }

    private static void AddBytes(JsonObject json, string field, ReadOnlySpan<byte> bytes)
    {
        if (Utf8.IsValid(bytes))
            json[field] = Encoding.UTF8.GetString(bytes);
        else
            json[field + "_base64"] = Convert.ToBase64String(bytes);
    }
}

/// <summary>A timer that was set.</summary>
/// <param name="Name">Its name, by which it is replaced or cancelled.</param>
/// <param name="Due">When it fires next.</param>
/// <param name="Replaced">Whether a timer of that name was waiting.</param>
public readonly record struct ScheduleResult(string Name, DateTimeOffset Due, bool Replaced);
