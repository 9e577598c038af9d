using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The last topics whose deletion this node has applied, so that a Logger learns their names and ends however briefly
/// they lived. They are no part of the replicated state, and in no snapshot.
/// </summary>
internal sealed class DeletedTopics
{
    private readonly Queue<(TopicInfo Topic, LogIndex Index)> _topics = new();
    private int _partitions;
    private ulong _forgottenId;

    /// <summary>The command at an index has deleted a topic.</summary>
    public void Add(Topic topic, LogIndex index)
    {
        _topics.Enqueue((topic.Describe(withConsumers: false), index));
        _partitions += topic.Partitions.Length;
        while (_topics.Count > TopicLimits.TopicsMax || _partitions > TopicLimits.AllPartitionsMax)
        {
            TopicInfo oldest = _topics.Dequeue().Topic;
            _partitions -= oldest.Partitions.Count;
            Forget(oldest.Id);
        }
    }

    /// <summary>Topics up to an id may have been deleted without being listed here.</summary>
    public void Forget(ulong id) => _forgottenId = Math.Max(_forgottenId, id);

    /// <summary>Those that were deleted after an index.</summary>
    public TopicDeletions After(ulong index)
    {
        var deletions = new TopicDeletions { ForgottenId = _forgottenId };
        foreach ((TopicInfo topic, LogIndex at) in _topics.Where(deleted => deleted.Index.Value > index))
        {
            deletions.Topics.Add(topic);
            deletions.LastIndex = at.Value;
        }
        return deletions;
    }
}
