using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>
/// Divides the messages of a cluster by a restored state. <em>Older</em> ones were published before it, and are trimmed
/// or deleted in it. <em>Newer</em> ones were published after it, and the new cluster reuses their offsets.
/// </summary>
internal sealed class RestoredOffsets
{
    private readonly Dictionary<(ulong Files, int Number), (ulong First, ulong End)> _kept = [];
    private readonly ulong _lastId;

    /// <summary>Notes the offsets of a state. Call it before the topics get the ids of the new cluster.</summary>
    public RestoredOffsets(TopicState state)
    {
        _lastId = state.LastId;
        Deletions = state.Deleted.After(0).Topics.ToDictionary(topic => topic.Files);
        foreach (Partition partition in state.StoredTopics.SelectMany(topic => topic.Partitions))
            _kept[(partition.Topic.Files, partition.Number)] = (partition.FirstOriginal, partition.End);
    }

    /// <summary>The last topics that the replayed log has deleted, as they were at their end, by their files.</summary>
    public IReadOnlyDictionary<ulong, TopicInfo> Deletions { get; }

    /// <summary>Whether a topic was deleted before the state.</summary>
    public bool IsDeleted(ulong files) => files <= _lastId && !_kept.ContainsKey((files, 0));

    /// <summary>The offset at which the older messages of a partition end.</summary>
    public ulong FirstOf(ulong files, int number) => RangeOf(files, number).First;

    /// <summary>The offset at which the newer messages of a partition begin.</summary>
    public ulong EndOf(ulong files, int number) => RangeOf(files, number).End;

    // A partition that the state lacks is either gone with its topic, or was created later.
    private (ulong First, ulong End) RangeOf(ulong files, int number) =>
        IsDeleted(files) ? (ulong.MaxValue, ulong.MaxValue) : _kept.GetValueOrDefault((files, number));
}
