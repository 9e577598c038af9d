using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The topics as one message stream has described them so far.</summary>
/// <remarks>
/// A catalog of a thousand topics takes seconds on a thin link, and a stream needs one whenever a topic is created.
/// So both ends keep this copy, and update it from the same chunks. The source leaves the topics out that equal those
/// in its copy, and the Logger puts them in again. All other code sees only whole catalogs, so none can mistake an
/// omitted topic for a deleted one. See "The message stream" in docs/design/copying.md.
/// </remarks>
internal sealed class StreamCatalog
{
    private readonly Dictionary<ulong, TopicInfo> _topics = [];

    /// <summary>At the source: turns the catalog of a chunk, if it has one, into a difference.</summary>
    public void Shorten(MessageChunk chunk)
    {
        if (!chunk.Catalog.Unchanged)
        {
            TopicInfo[] all = [.. chunk.Catalog.Topics];
            chunk.IsDifference = true;
            chunk.Dropped.Add(_topics.Keys.Except(all.Select(topic => topic.Files)));
            chunk.Catalog.Topics.Clear();
            chunk.Catalog.Topics.Add(all.Where(topic => !topic.Equals(_topics.GetValueOrDefault(topic.Files))));
        }
        Update(chunk);
    }

    /// <summary>At the Logger: makes the catalog of a chunk whole again, if it is a difference.</summary>
    public void Expand(MessageChunk chunk)
    {
        Update(chunk);
        if (!chunk.IsDifference)
            return;
        chunk.Catalog.Topics.Clear();
        chunk.Catalog.Topics.Add(_topics.Values);
    }

    private void Update(MessageChunk chunk)
    {
        if (chunk.IsDifference)
        {
            foreach (ulong files in chunk.Dropped)
                _topics.Remove(files);
            foreach (TopicInfo topic in chunk.Catalog.Topics)
                _topics[topic.Files] = topic;
        }
        foreach (ChangedRange changed in chunk.Ranges)
        {
            if (_topics.TryGetValue(changed.Files, out TopicInfo? topic) && changed.Partition < topic.Partitions.Count)
                topic.Partitions[(int)changed.Partition] = changed.Range;
        }
    }
}
