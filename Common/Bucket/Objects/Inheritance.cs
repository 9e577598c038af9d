using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>
/// The old messages that a restored cluster reads from the folder of its parent: those that end within the restored
/// state. From there on, the two clusters may have different messages at the same offsets.
/// </summary>
/// <remarks>
/// The same list stands in the folder of each. That of the parent keeps its retention from deleting the messages.
/// </remarks>
internal sealed class Inheritance
{
    private const string ParentFolder = "parent/";
    private const string HeirsFolder = "heirs/";

    private readonly Dictionary<(ulong Files, int Partition), ulong> _ends = [];

    private Inheritance(Guid clusterId, ExtentList ends)
    {
        ClusterId = clusterId;
        foreach (ExtentInfo end in ends.Extents)
            _ends[(end.Files, (int)end.Partition)] = end.First;
    }

    /// <summary>The cluster at the other end: the parent of an heir, or the heir of a parent.</summary>
    public Guid ClusterId { get; }

    /// <summary>Where each partition of the restored state ends.</summary>
    public IEnumerable<ExtentKey> Ends =>
        _ends.Select(end => new ExtentKey(end.Key.Files, end.Key.Partition, end.Value));

    /// <summary>What a cluster that is restored with some topics can inherit from a parent.</summary>
    public static Inheritance Of(Guid parent, TopicState restored)
    {
        IEnumerable<ExtentKey> ends =
            from topic in restored.Topics
            from partition in topic.Partitions
            select new ExtentKey(topic.Files, partition.Number, partition.End);
        return new Inheritance(parent, new ExtentList { Extents = { ends.Select(end => end.Describe()) } });
    }

    /// <summary>The parent that the folder of a cluster names; null if it names none.</summary>
    public static Inheritance? ParentOf(IBucket root, Guid heir) =>
        Read(root, heir, ParentFolder, HeirsFolder).FirstOrDefault();

    /// <summary>The cluster whose folder names an heir; null if there is none. It asks every folder.</summary>
    public static Inheritance? SearchParentOf(IBucket root, Guid heir)
    {
        List<ClusterEntry> clusters = ClusterEntry.List(root);
        string? group = clusters.Find(one => one.Id == heir)?.Group;
        foreach (ClusterEntry other in clusters.Where(one => one.Id != heir && one.Group == (group ?? one.Group)))
        {
            if (ReadLink(root, other.Id, HeirsFolder, heir) is { } ends)
                return new Inheritance(other.Id, ends);
        }
        return null;
    }

    /// <summary>The clusters that read messages of the folder of a cluster.</summary>
    public static List<Inheritance> HeirsOf(IBucket root, Guid parent) =>
        [.. Read(root, parent, HeirsFolder, ParentFolder)];

    /// <summary>Undoes <see cref="GiveTo"/>, and empties the folder of an heir that has never run.</summary>
    public static void Revoke(IBucket root, Guid parent, Guid heir)
    {
        BucketFolder.Of(root, parent).Delete($"{HeirsFolder}{heir}");
        var folder = BucketFolder.Of(root, heir);
        foreach ((string key, _) in folder.List("").ToArray())
            folder.Delete(key);
    }

    /// <summary>Whether an object of the parent is inherited.</summary>
    public bool Includes(ExtentObject extent) =>
        extent.End <= _ends.GetValueOrDefault((extent.Extent.Files, extent.Extent.Partition));

    /// <summary>Whether the folders of the parent and of an heir both have a sound link to the other.</summary>
    public bool IsLinkedWith(IBucket root, Guid heir) =>
        ReadLink(root, ClusterId, HeirsFolder, heir) is not null
        && ReadLink(root, heir, ParentFolder, ClusterId) is not null;

    /// <summary>Makes a new cluster the heir.</summary>
    public void GiveTo(IBucket root, Guid heir)
    {
        var ends = new ExtentList { Extents = { Ends.Select(end => end.Describe()) } };
        BucketFolder.Of(root, ClusterId).PutMessage($"{HeirsFolder}{heir}", ends);
        BucketFolder.Of(root, heir).PutMessage($"{ParentFolder}{ClusterId}", ends);
    }

    // The link from the other end stands in for a damaged one.
    private static IEnumerable<Inheritance> Read(IBucket root, Guid owner, string prefix, string otherPrefix)
    {
        var folder = BucketFolder.Of(root, owner);
        foreach ((string key, _) in folder.List(prefix))
        {
            if (!Guid.TryParseExact(key[prefix.Length..], "D", out Guid other))
                continue;
            ExtentList ends = ReadLink(root, owner, prefix, other) ?? ReadLink(root, other, otherPrefix, owner)
                ?? throw BucketErrors.Damaged(folder.Location, key, "is damaged");
            yield return new Inheritance(other, ends);
        }
    }

    private static ExtentList? ReadLink(IBucket root, Guid owner, string prefix, Guid other) =>
        BucketFolder.Of(root, owner).GetMessage($"{prefix}{other}", ExtentList.Parser);
}
