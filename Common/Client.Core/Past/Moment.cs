using System.Globalization;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A point in the past of a store: an index of its log, or a time. A time converts to it by itself.</summary>
public sealed record Moment
{
    // A time that a server has named may be a little ahead of this machine's clock.
    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(5);

    private Moment()
    {
    }

    /// <summary>The index; null if it is a time.</summary>
    public ulong? Index { get; private init; }

    /// <summary>The time; null if it is an index.</summary>
    public DateTimeOffset? Time { get; private init; }

    /// <summary>The time in microseconds since 1970, at least 1; 0 if it is an index.</summary>
    internal long TimeMicros => Time is { } time
        ? Math.Max(1, (time - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond)
        : 0;

    /// <inheritdoc cref="FromDateTimeOffset"/>
    public static implicit operator Moment(DateTimeOffset time) => FromDateTimeOffset(time);

    /// <summary>The moment after all writes before a time.</summary>
    public static Moment FromDateTimeOffset(DateTimeOffset time) => new() { Time = time };

    /// <summary>The moment after the write with an index, which is 1 or more.</summary>
    public static Moment FromIndex(ulong index)
    {
        ArgumentOutOfRangeException.ThrowIfZero(index);
        return new Moment { Index = index };
    }

    /// <summary>The index, or the time in UTC.</summary>
    public override string ToString() => Index?.ToString(CultureInfo.InvariantCulture) ?? TextOf(TimeMicros);

    /// <summary>Returns once it has come.</summary>
    /// <exception cref="PastException">It lies further ahead than clocks differ.</exception>
    internal Task AwaitAsync(TimeProvider time, CancellationToken cancellation)
    {
        DateTimeOffset now = time.GetUtcNow();
        if (Time - now is not { } ahead || ahead <= TimeSpan.Zero)
            return Task.CompletedTask;
        return ahead <= WaitMax ? Task.Delay(ahead, time, cancellation) : throw new PastException(
            PastError.InvalidMoment, $"{this} has not come yet; it is {(Moment)now}",
            "A time without a zone is UTC. For now, write 0s");
    }

    /// <summary>Reads an index, a time, or a duration before now; null for any other text.</summary>
    internal static Moment? Parse(string text, DateTimeOffset now)
    {
        if (ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ulong index))
            return index is > 0 and < ulong.MaxValue ? FromIndex(index) : null;
        return TimeText.TimeOrAgo(text, now) is { } time ? FromDateTimeOffset(time) : null;
    }

    /// <summary>The time of a record.</summary>
    internal static DateTimeOffset TimeOf(long micros) =>
        DateTimeOffset.UnixEpoch.AddTicks(micros * TimeSpan.TicksPerMicrosecond);

    /// <summary>The same as text, exactly, so that it can be asked for again.</summary>
    internal static string TextOf(long micros)
    {
        // The round-trip format is several times as fast as a custom one. It only has a digit too many.
        Span<char> text = stackalloc char[28];
        TimeOf(micros).UtcDateTime.TryFormat(text, out _, "O", CultureInfo.InvariantCulture);
        return string.Concat(text[..^2], "Z");
    }
}
