using System.Globalization;

namespace Chorus.Bucket;

/// <summary>
/// Keys that consist of a folder and numbers. Each number has 16 hexadecimal digits, so keys sort as the numbers do.
/// </summary>
internal static class ObjectKey
{
    private const int Digits = 16;

    public static string Of(string folder, params ulong[] numbers) =>
        folder + string.Join('-', numbers.Select(number => number.ToString("x16", CultureInfo.InvariantCulture)));

    /// <summary>The numbers of a key; empty if it is not such a key of the folder.</summary>
    public static ulong[] Parse(string folder, string key)
    {
        if (!key.StartsWith(folder, StringComparison.Ordinal))
            return [];
        string[] words = key[folder.Length..].Split('-');
        ulong[] numbers = new ulong[words.Length];
        for (int i = 0; i < words.Length; i++)
        {
            if (words[i].Length != Digits || !words[i].All(char.IsAsciiHexDigitLower))
                return [];
            numbers[i] = ulong.Parse(words[i], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
        }
        return numbers;
    }
}
