using System.Globalization;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Names a hard link to a segment of the log, in the folder of message files. The log may delete or replace its own
/// name at any time, and the batches in the segment stay.
/// </summary>
/// <param name="First">The first index of the segment.</param>
/// <param name="Number">Tells apart files with that first index, as after a repair of the log.</param>
internal readonly record struct SegmentLink(LogIndex First, uint Number)
{
    private const string Suffix = ".segment";

    /// <summary>The name of the link.</summary>
    public string FileName => string.Create(CultureInfo.InvariantCulture, $"{First.Value:x16}-{Number:x}{Suffix}");

    /// <summary>Reads <see cref="FileName"/>; false for any other name.</summary>
    public static bool TryParse(string name, out SegmentLink link)
    {
        link = default;
        if (!name.EndsWith(Suffix, StringComparison.Ordinal)
            || name[..^Suffix.Length].Split('-') is not [var firstText, var numberText]
            || !ulong.TryParse(firstText, NumberStyles.AllowHexSpecifier, null, out ulong first)
            || !uint.TryParse(numberText, NumberStyles.AllowHexSpecifier, null, out uint number))
            return false;
        link = new SegmentLink(new LogIndex(first), number);
        return link.FileName == name;
    }
}
