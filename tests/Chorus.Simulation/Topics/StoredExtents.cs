using Chorus.Common.KeyValue;
using Chorus.Simulation.Disk;

namespace Chorus.Simulation.Topics;

/// <summary>
/// What a simulated folder holds of each extent, in its message file and in linked segments. Extents go by the names of
/// their message files. It does not use the product's reader, and makes no call to the disk.
/// </summary>
internal static class StoredExtents
{
    /// <summary>The extents that have a message file or a list.</summary>
    public static IEnumerable<string> In(SimulatedStorage folder) => folder.Names
        .Select(name => ExtentKey.TryParseList(name, out ExtentKey key) ? key.FileName : name)
        .Where(name => ExtentKey.TryParse(name, out _))
        .Distinct();

    /// <summary>The places of an extent, as the page cache shows them.</summary>
    public static List<BatchPlace> PlacesOf(SimulatedStorage folder, string name) =>
        folder.Find(ListOf(name), isDurable: false) is { } list ? BatchPlace.Parse(list.Cached) : [];

    /// <summary>The files that hold parts of an extent.</summary>
    public static string[] FilesOf(SimulatedStorage folder, string name) =>
    [
        .. PlacesOf(folder, name).Select(place => place.Link.FileName).Prepend(ListOf(name)).Prepend(name).Distinct()
            .Where(file => folder.Find(file, isDurable: false) is not null),
    ];

    /// <summary>Where the last batch ends.</summary>
    public static int LengthOf(SimulatedStorage folder, string name) => (int)PlacesOf(folder, name)
        .Select(place => place.End).Append(folder.Find(name, isDurable: false)?.Length ?? 0).Max();

    /// <summary>Its bytes on the disk; null if it has neither file.</summary>
    /// <param name="folder">The folder.</param>
    /// <param name="name">The extent.</param>
    /// <param name="isDurable">Whether only that counts which was synced.</param>
    public static byte[]? Read(SimulatedStorage folder, string name, bool isDurable)
    {
        byte[]? ContentOf(string file) =>
            folder.Find(file, isDurable) is { } image ? (isDurable ? image.Durable.ToArray() : image.Cold()) : null;

        byte[]? bytes = ContentOf(name);
        if (ContentOf(ListOf(name)) is not { } list)
            return bytes;
        bytes ??= [];
        foreach (IGrouping<SegmentLink, BatchPlace> linked in BatchPlace.Parse(list).GroupBy(place => place.Link))
        {
            // The log has synced whatever a list may name.
            if (folder.Find(linked.Key.FileName, isDurable) is not { } segment)
                continue;
            foreach (BatchPlace place in linked.Where(place => place.SegmentEnd <= segment.Durable.Length))
            {
                Array.Resize(ref bytes, Math.Max(bytes.Length, (int)place.End));
                place.Header.CopyTo(bytes, place.Position);
                segment.Durable[(int)place.SegmentPosition..(int)place.SegmentEnd]
                    .CopyTo(bytes.AsSpan(place.Position + place.Header.Length));
            }
        }
        return bytes;
    }

    private static string ListOf(string name) => Path.ChangeExtension(name, "places");
}
