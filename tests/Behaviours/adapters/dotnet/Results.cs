using System.Globalization;

namespace Chorus.Behaviours;

/// <summary>As <c>Message</c> in operations.py.</summary>
internal sealed record MessageResult(int Partition, long Offset, string? Key, string? Value, string Time);

/// <summary>As <c>Change</c> in operations.py.</summary>
internal sealed record ChangeResult(
    string Key, string? Value, ulong Index, string? Time = null, string? Writer = null, string? Cursor = null);

/// <summary>As <c>Queue</c> in operations.py.</summary>
internal sealed record QueueResult(long Dead, Dictionary<string, long> Longest, Dictionary<string, long> Paused);

/// <summary>As <c>Job</c> in operations.py.</summary>
internal sealed record JobResult(string State, long Offset, long? Attempt, string? Error);

internal static class Times
{
    public static DateTimeOffset Parse(string text) => DateTimeOffset.Parse(text, CultureInfo.InvariantCulture);

    public static string TextOf(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.ffffff'Z'", CultureInfo.InvariantCulture);
}
