using Chorus.Common.Client;

namespace Chorus.Doors;

/// <summary>
/// An expiry as memcached's clients write it: 0 never, up to 30 days in seconds from now, then Unix time, and below 0
/// at once. It goes to the log as it was asked for.
/// </summary>
internal readonly record struct Exptime(long Seconds)
{
    private const long RelativeSecondsMax = 60 * 60 * 24 * 30;
    private const long UnixSecondsMax = 253_402_300_799;

    /// <summary>Whether the value never expires.</summary>
    public bool IsNever => Seconds == 0;

    /// <summary>How long a value that is given it now has left; null: for ever.</summary>
    public TimeSpan? Left => Seconds switch
    {
        0 => null,
        < 0 => TimeSpan.Zero,
        <= RelativeSecondsMax => TimeSpan.FromSeconds(Seconds),
        _ => Moment - DateTimeOffset.UtcNow,
    };

    private DateTimeOffset Moment => DateTimeOffset.FromUnixTimeSeconds(Math.Min(Seconds, UnixSecondsMax));

    /// <summary>Seconds that a value has left, at least 1; null: it never expires.</summary>
    public static long? SecondsLeftOf(KeyEntry entry)
    {
        // The time of the log stands still while nobody writes. The clock only informs: it never decides on expiry.
        TimeSpan? byClock = entry.Expires - DateTimeOffset.UtcNow;
        return (byClock < entry.Left ? byClock : entry.Left) is { } left
            ? Math.Max(1, (long)Math.Ceiling(left.TotalSeconds))
            : null;
    }

    /// <summary>Gives it to an edit.</summary>
    public KeyEdit For(KeyEdit edit) => Seconds switch
    {
        0 => edit,
        < 0 => edit with { Lifetime = TimeSpan.FromMilliseconds(-1) },
        <= RelativeSecondsMax => edit with { Lifetime = TimeSpan.FromSeconds(Seconds) },
        _ => edit with { Expires = Moment },
    };
}
