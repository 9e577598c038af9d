using System.Globalization;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Identifies an extent, and names its file. No two extents in the history of a cluster share one.</summary>
/// <param name="Files">See <see cref="Topic.Files"/>.</param>
/// <param name="Partition">The partition.</param>
/// <param name="First">The offset of its first message.</param>
internal readonly record struct ExtentKey(ulong Files, int Partition, ulong First)
{
    private const string Suffix = ".messages";
    private const string ListSuffix = ".places";

    /// <summary>The name of the file. Names sort by topic, partition and offset.</summary>
    public string FileName =>
        string.Create(CultureInfo.InvariantCulture, $"{Files:x16}-{Partition:x2}-{First:x16}{Suffix}");

    /// <summary>The name of its list of the batches that stay in the log; see <see cref="BatchPlace"/>.</summary>
    public string ListName => string.Concat(FileName.AsSpan()[..^Suffix.Length], ListSuffix);

    /// <summary>The key of a description.</summary>
    public static ExtentKey Of(ExtentInfo info) => new(info.Files, (int)info.Partition, info.First);

    /// <summary>The extents that have files in a folder, in the order of their names.</summary>
    public static IEnumerable<ExtentKey> In(IStorage folder)
    {
        ExtentKey? last = null;
        foreach (string name in folder.List())
        {
            if (!(TryParse(name, out ExtentKey key) || TryParseList(name, out key)) || key == last)
                continue;
            last = key;
            yield return key;
        }
    }

    /// <summary>Reads <see cref="ListName"/>; false for any other name.</summary>
    public static bool TryParseList(string name, out ExtentKey key)
    {
        key = default;
        return name.EndsWith(ListSuffix, StringComparison.Ordinal)
            && TryParse(name[..^ListSuffix.Length] + Suffix, out key);
    }

    /// <summary>Reads <see cref="FileName"/>; false for any other name.</summary>
    public static bool TryParse(string name, out ExtentKey key)
    {
        key = default;
        if (name.Length != 36 + Suffix.Length || !TryParseHex(name.AsSpan(0, 16), out ulong files)
            || !TryParseHex(name.AsSpan(17, 2), out ulong partition)
            || !TryParseHex(name.AsSpan(20, 16), out ulong first))
            return false;
        key = new ExtentKey(files, (int)partition, first);
        return key.FileName == name;
    }

    /// <summary>A description that has only the key.</summary>
    public ExtentInfo Describe() => new() { Files = Files, Partition = (uint)Partition, First = First };

    private static bool TryParseHex(ReadOnlySpan<char> text, out ulong number) =>
        ulong.TryParse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out number);
}
