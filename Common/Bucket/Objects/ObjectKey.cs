using System.Buffers;
using System.Globalization;

namespace Chorus.Bucket;

/// <summary>
/// Keys that consist of a folder and numbers. Each number has 16 hexadecimal digits, so keys sort as the numbers do.
/// </summary>
internal static class ObjectKey
{
    private const int Digits = 16;

    private static readonly SearchValues<char> HexDigits = SearchValues.Create("0123456789abcdef");

    public static string Of(string folder, params ulong[] numbers) =>
        folder + string.Join('-', numbers.Select(number => number.ToString("x16", CultureInfo.InvariantCulture)));

    /// <summary>The numbers of a key; empty if it is not such a key of the folder.</summary>
    public static ulong[] Parse(string folder, string key)
    {
        if (!key.StartsWith(folder, StringComparison.Ordinal))
            return [];
        ReadOnlySpan<char> rest = key.AsSpan(folder.Length);
        ulong[] numbers = new ulong[rest.Count('-') + 1];
        int count = 0;
        foreach (Range range in rest.Split('-'))
        {
            ReadOnlySpan<char> word = rest[range];
            if (word.Length != Digits || word.ContainsAnyExcept(HexDigits))
                return [];
            numbers[count++] = ulong.Parse(word, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
        }
        return numbers;
    }
}
