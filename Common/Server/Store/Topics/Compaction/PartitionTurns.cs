using Chorus.Common.KeyValue;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>Offers the compacted partitions in turn, so that a busy one cannot displace the others.</summary>
internal sealed class PartitionTurns(TopicState state, SizeRounds rounds, CompactionOptions options, IClock clock)
{
    private readonly Queue<Partition> _left = [];
    private long _searchAtMicros;
    private long _seenRounds;

    /// <summary>Begins with the first partition again, if all have had their turn and it is time.</summary>
    public bool TryBeginSearch()
    {
        if (_left.Count > 0 || (clock.MonotonicMicros < _searchAtMicros && _seenRounds == rounds.BegunCount))
            return false;
        _searchAtMicros = clock.MonotonicMicros + options.SearchMicros;
        _seenRounds = rounds.BegunCount;
        foreach (Topic topic in state.Topics.Where(topic => topic.Settings.Compact))
            Array.ForEach(topic.Partitions, _left.Enqueue);
        return true;
    }

    /// <summary>The next partition of this search; null at its end.</summary>
    public Partition? Next()
    {
        while (_left.TryDequeue(out Partition? partition))
        {
            if (partition is { IsRemoved: false, Topic.Settings.Compact: true })
                return partition;
        }
        return null;
    }

    /// <summary>Ends the search.</summary>
    public void Clear() => _left.Clear();
}
