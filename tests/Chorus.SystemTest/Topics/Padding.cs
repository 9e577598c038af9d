namespace Chorus.SystemTest;

/// <summary>Makes messages of a given length that zstd shortens, but only by about a quarter.</summary>
internal static class Padding
{
    private const char Separator = '|';
    private const string Letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._";

    public static string Add(string text, int length)
    {
        var random = new Random(text.Aggregate(0, (seed, letter) => (31 * seed) + letter));
        return $"{text}{Separator}{random.GetString(Letters, length)}"[..length];
    }

    /// <summary>The text, if its padding is intact.</summary>
    public static string Remove(string padded)
    {
        string text = padded.Split(Separator)[0];
        return padded == Add(text, padded.Length) ? text : $"{text} with another padding";
    }
}
