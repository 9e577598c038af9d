using System.Globalization;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Reads the moments of all flags, parameters and fields. A mistake is a <see cref="PastException"/> with
/// <see cref="PastError.InvalidMoment"/>.
/// </summary>
/// <param name="Clock">Tells the present, from which an age counts.</param>
/// <param name="TypedIn">The zone of the machine on which the text was typed; null for a protocol.</param>
internal sealed record MomentText(TimeProvider Clock, TimeZoneInfo? TypedIn)
{
    private const string DateForms = "a time such as 2030-01-31T12:00:00Z, a Unix time such as @1896091200";
    private const string Forms = $"{DateForms}, an age such as 1h30m, or now";

    /// <summary>For the text of a request.</summary>
    public static MomentText Sent { get; } = new(TimeProvider.System, null);

    /// <summary>For a command line, and for what a command reads.</summary>
    public static MomentText Typed => field ??= new(TimeProvider.System, TimeZoneInfo.Local);

    /// <summary>Reads an index or a time.</summary>
    /// <param name="name">What an error calls the text.</param>
    /// <param name="text">The text.</param>
    public Moment IndexOrTime(string name, string text) =>
        ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ulong index)
            && index is > 0 and <= long.MaxValue
            ? Moment.FromIndex(index)
            : Time(name, text, "an index of 1 or more, ");

    /// <summary>Reads a time, an age or <c>now</c>.</summary>
    /// <param name="name">What an error calls the text.</param>
    /// <param name="text">The text.</param>
    /// <param name="otherForms">What the caller has tried before, each with a comma and a space.</param>
    public Moment Time(string name, string text, string otherForms = "")
    {
        string duration = text.EndsWith(" ago", StringComparison.Ordinal) ? text[..^4] : text;
        TimeSpan? age = text == "now" ? TimeSpan.Zero : TimeText.Duration(duration);
        if (age is null)
            return TryDate(name, text) ?? throw Unreadable(name, text, otherForms + Forms);
        if (age == TimeSpan.Zero)
            return Moment.Now;
        DateTimeOffset now = Clock.GetUtcNow();
        return age < now - DateTimeOffset.UnixEpoch ? now - age.Value : DateTimeOffset.UnixEpoch;
    }

    /// <summary>Reads a time where an age would make no sense.</summary>
    /// <param name="name">What an error calls the text.</param>
    /// <param name="text">The text.</param>
    public DateTimeOffset Date(string name, string text) =>
        text == "now" ? Clock.GetUtcNow() : TryDate(name, text) ?? throw Unreadable(name, text, $"{DateForms}, or now");

    private static PastException Unreadable(string name, string text, string forms) =>
        new(PastError.InvalidMoment, $"{name}: '{ByteText.Show(text)}' is not a time", $"Write {forms}");

    // In a URL, the plus sign of a zone arrives as a space.
    private static string WithPlus(string text) =>
        text.LastIndexOf(' ') is >= 0 and var at ? $"{text[..at]}+{text[(at + 1)..]}" : text;

    private DateTimeOffset? TryDate(string name, string text)
    {
        DateTimeOffset? time = TimeText.Time(text, out bool hasZone);
        if (time is null && TypedIn is null)
            time = TimeText.Time(WithPlus(text), out hasZone);
        // London is not in UTC even in winter: the same script would be an hour off in summer.
        bool isTypedInUtc = TypedIn is { BaseUtcOffset.Ticks: 0, SupportsDaylightSavingTime: false };
        return time is null || hasZone || isTypedInUtc ? time : throw WithoutZone(name, text, time.Value.DateTime);
    }

    private PastException WithoutZone(string name, string text, DateTime written)
    {
        string clock = written.ToString("yyyy-MM-dd'T'HH:mm:ss.FFFFFFF", CultureInfo.InvariantCulture);
        string local = "with an offset such as +01:00 for a local time";
        if (TypedIn?.GetUtcOffset(written) is { } offset)
            local = $"{clock}{(offset < TimeSpan.Zero ? '-' : '+')}{offset:hh\\:mm} for the time of this machine";
        return new PastException(
            PastError.InvalidMoment, $"{name}: '{text}' has no time zone", $"Write {clock}Z for UTC, or {local}");
    }
}
