using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>The last deleted topics of which an archive has no file any more. Guarded by the archive's lock.</summary>
/// <remarks>
/// Only the Loggers that follow this one are told of them. Such a Logger takes this one's word for what the cluster has
/// trimmed. If it was away while a topic was filled, deleted and removed here, it would otherwise report messages as
/// copied of which it has never heard, and the replicas would delete the last copy.
/// </remarks>
internal sealed class ForgottenTopics
{
    // Every new stream gets all of them. Beyond this, the topics that were forgotten first are dropped.
    private const int PartitionsMax = 4_096;

    private readonly OrderedDictionary<ulong, TopicInfo> _topics = [];
    private int _partitions;

    /// <summary>As a catalog lists them, in the order in which they were forgotten.</summary>
    public IEnumerable<TopicInfo> All => _topics.Values;

    /// <summary>Whether a source lists one of them, and has no file of it either.</summary>
    public bool Covers(TopicInfo listed) =>
        listed.Deleted && _topics.ContainsKey(listed.Files) && listed.Partitions.All(range => range.Bytes == 0);

    /// <summary>Adds a topic, with the ends of its partitions, unless it has never had a message.</summary>
    public void Add(TopicInfo topic, IEnumerable<ulong> ends)
    {
        TopicInfo listed = topic.Clone();
        listed.Deleted = true;
        listed.Partitions.Add(ends.Select(end => new PartitionInfo { First = end, End = end }));
        if (listed.Partitions.Any(range => range.End > 0))
            Add(listed);
    }

    /// <summary>Adds one of <see cref="All"/>.</summary>
    public void Add(TopicInfo listed)
    {
        Remove(listed.Files);
        _topics.Add(listed.Files, listed);
        _partitions += listed.Partitions.Count;
        while (_partitions > PartitionsMax)
            Remove(_topics.GetAt(0).Key);
    }

    /// <summary>The archive has this topic again.</summary>
    public void Remove(ulong files)
    {
        if (_topics.Remove(files, out TopicInfo? topic))
            _partitions -= topic.Partitions.Count;
    }
}
