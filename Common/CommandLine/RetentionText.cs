using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>The values of a replica's <c>-keep</c> and <c>-keepfor</c>.</summary>
internal static class RetentionText
{
    // More than any disk, and twice as much still fits a long.
    private const long AllBytes = 1L << 60;
    private const int SecondsMax = 100_000_000;

    /// <summary>Reads a size, or <c>all</c>.</summary>
    /// <exception cref="ChorusException">It is neither.</exception>
    public static long Bytes(string text) => text == "all" ? AllBytes : SizeText.Parse("-keep", text, 0, "0");

    /// <summary>Reads a number of seconds, or a duration with units.</summary>
    /// <exception cref="ChorusException">It is neither.</exception>
    public static int Seconds(string text) =>
        TimeText.Seconds(text) is { } seconds and >= 0 and <= SecondsMax && double.IsInteger(seconds)
            ? (int)seconds
            : throw ChorusException.Usage(
                $"-keepfor: '{text}' is not a duration from 0 to {SecondsMax} seconds",
                "Write whole seconds, or a duration such as 1h30m or 7d");
}
