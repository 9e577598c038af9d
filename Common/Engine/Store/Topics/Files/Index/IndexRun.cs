using System.Globalization;

namespace Chorus.Common.KeyValue;

/// <summary>
/// An immutable file of the index, for consecutive extents of one partition. Its name only says where to look. What it
/// really covers is in its <see cref="RunRoot"/>.
/// </summary>
internal sealed class IndexRun(ExtentKey start, ulong end, int extentCount, long bytes)
{
    public const string Suffix = ".keys";

    private volatile bool _isDamaged;

    /// <summary>Its first extent.</summary>
    public ExtentKey Start => start;

    /// <summary>The offset after the last message that it covers.</summary>
    public ulong End => end;

    public int ExtentCount => extentCount;

    /// <summary>The length of the file.</summary>
    public long Bytes => bytes;

    public string Name { get; } = string.Create(
        CultureInfo.InvariantCulture,
        $"{start.Files:x16}-{start.Partition:x2}-{start.First:x16}-{end:x16}-{extentCount:x2}{Suffix}");

    /// <summary>Whether a read has failed. Nothing uses the run then, and the builder deletes it.</summary>
    public bool IsDamaged => _isDamaged;

    /// <summary>When the builder first saw that some of its extents are gone; null if none is.</summary>
    public long? StaleSinceMicros { get; set; }

    /// <summary>Reads <see cref="Name"/>; null for any other name.</summary>
    public static IndexRun? Parse(string name, long bytes)
    {
        ulong?[] numbers = [.. Path.GetFileNameWithoutExtension(name).Split('-').Select(ParseHex)];
        if (numbers is not [{ } files, { } partition, { } first, { } end, { } count])
            return null;
        var run = new IndexRun(new ExtentKey(files, (byte)partition, first), end, (byte)count, bytes);
        return run.Name == name && first < end ? run : null;
    }

    public void MarkDamaged() => _isDamaged = true;

    private static ulong? ParseHex(string text) =>
        ulong.TryParse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong number)
            ? number
            : null;
}
