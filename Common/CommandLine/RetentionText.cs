using System.Globalization;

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

    /// <summary>Reads a number of seconds, or a number with the unit s, m, h or d.</summary>
    /// <exception cref="ChorusException">It is neither.</exception>
    public static int Seconds(string text)
    {
        int unit = text.Length == 0 ? 0 : text[^1] switch
        {
            's' => 1,
            'm' => 60,
            'h' => 3_600,
            'd' => 86_400,
            _ => 0,
        };
        return int.TryParse(unit > 0 ? text[..^1] : text, NumberStyles.Integer, CultureInfo.InvariantCulture, out int n)
            && n >= 0 && n <= SecondsMax / Math.Max(unit, 1)
            ? n * Math.Max(unit, 1)
            : throw ChorusException.Usage(
                $"-keepfor: '{text}' is not a duration from 0 to {SecondsMax} seconds",
                "Write a number of seconds, or a number with s, m, h or d, such as 7d");
    }
}
