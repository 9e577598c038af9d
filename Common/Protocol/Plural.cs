using System.Globalization;
using System.Numerics;

namespace Chorus.Common.Protocol;

/// <summary>A count with its noun, for messages: "1 key", "2 keys", "3 entries".</summary>
internal static class Plural
{
    /// <summary>With plain digits.</summary>
    public static string Of<T>(T count, string noun)
        where T : INumber<T> => string.Create(CultureInfo.InvariantCulture, $"{count} {Noun(count, noun)}");

    /// <summary>With commas between thousands, for reports.</summary>
    public static string Grouped<T>(T count, string noun)
        where T : INumber<T> => string.Create(CultureInfo.InvariantCulture, $"{count:#,0} {Noun(count, noun)}");

    /// <summary>With the verb "is" or "are" after it.</summary>
    public static string Are<T>(T count, string noun)
        where T : INumber<T> => $"{Of(count, noun)} {(count == T.One ? "is" : "are")}";

    private static string Noun<T>(T count, string noun)
        where T : INumber<T> =>
        count == T.One ? noun : noun.EndsWith("ry", StringComparison.Ordinal) ? noun[..^1] + "ies" : noun + "s";
}
