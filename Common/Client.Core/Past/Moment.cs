using System.Globalization;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A point in the history of a store: an index, a time, or now. A time converts to it by itself.</summary>
public sealed record Moment
{
    private Moment()
    {
    }

    /// <summary>The moment after all writes that are acknowledged when the question is asked.</summary>
    public static Moment Now { get; } = new();

    /// <summary>The index; null if it is a time or <see cref="Now"/>.</summary>
    public ulong? Index { get; private init; }

    /// <summary>The time; null if it is an index or <see cref="Now"/>.</summary>
    public DateTimeOffset? Time { get; private init; }

    /// <summary>The time in microseconds since 1970, at least 1; 0 if it has none.</summary>
    internal long TimeMicros => Time is { } time
        ? Math.Max(1, (time - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond)
        : 0;

    /// <inheritdoc cref="FromDateTimeOffset"/>
    public static implicit operator Moment(DateTimeOffset time) => FromDateTimeOffset(time);

    /// <summary>The moment after all writes before a time, by the clocks of the voters.</summary>
    public static Moment FromDateTimeOffset(DateTimeOffset time) => new() { Time = time };

    /// <summary>The moment after the write with an index, which is 1 or more.</summary>
    public static Moment FromIndex(ulong index)
    {
        ArgumentOutOfRangeException.ThrowIfZero(index);
        return new Moment { Index = index };
    }

    /// <summary>The index, the time in UTC, or <c>now</c>.</summary>
    public override string ToString() =>
        Index?.ToString(CultureInfo.InvariantCulture) ?? (Time is null ? "now" : TimeText.Of(TimeMicros));

    /// <exception cref="PastException">A range begins after its end.</exception>
    internal static void CheckOrder(Moment? from, Moment? to)
    {
        if (from?.Index > to?.Index || from?.Time > to?.Time || (from == Now && to?.Time is not null))
            throw new PastException(PastError.InvalidMoment, $"the range begins at {from}, after its end", "Swap them");
    }

    /// <summary>The cure for an index that a log lacks, if it looks like a Unix time; otherwise null.</summary>
    internal static string? UnixTimeHint(ulong index) =>
        index >= 1_000_000_000 ? $"If that is a Unix time, write @{index}" : null;

    /// <summary>The time of a record.</summary>
    internal static DateTimeOffset TimeOf(long micros) =>
        DateTimeOffset.UnixEpoch.AddTicks(micros * TimeSpan.TicksPerMicrosecond);
}
