namespace Chorus.Common.Protocol;

/// <summary>The words for a <see cref="Compression"/> on the command line and in JSON.</summary>
internal static class CompressionNames
{
    /// <summary>All of them, for messages.</summary>
    public const string Choices = "none, producer or zstd";

    private static readonly string[] Names = ["none", "producer", "zstd"];

    /// <summary>The word; the number of a value that only a newer version knows.</summary>
    public static string Of(Compression compression) =>
        Names.ElementAtOrDefault((int)compression) ?? $"{(int)compression}";

    /// <summary>The value of a word; null if there is none.</summary>
    public static Compression? Parse(string name) =>
        Array.IndexOf(Names, name) is >= 0 and int number ? (Compression)number : null;
}
