namespace Chorus.Common.Hosting;

/// <summary>Knows which partitions of an archive need attention.</summary>
/// <remarks>
/// An archive keeps the partitions of deleted topics too, so their number has no limit. Work that runs every second
/// must therefore look only at these sets. Needs <see cref="TopicArchive.Lock"/>, except that the thread which fills
/// the archive may read <see cref="Lagging"/> without it.
/// </remarks>
internal sealed class PartitionChanges
{
    private readonly HashSet<ArchivedPartition> _lagging = [];
    private HashSet<ArchivedPartition> _uncounted = [];
    private HashSet<ArchivedPartition> _deleted = [];

    /// <summary>Exactly the partitions whose <see cref="ArchivedPartition.Lag"/> is not 0.</summary>
    public IReadOnlyCollection<ArchivedPartition> Lagging => _lagging;

    /// <summary>The offsets, the files or the losses of a partition have changed.</summary>
    public void Note(ArchivedPartition partition)
    {
        if (partition.Lag > 0)
            _lagging.Add(partition);
        else
            _lagging.Remove(partition);
        _uncounted.Add(partition);
        if (partition.IsDeleted)
            _deleted.Add(partition);
    }

    /// <summary>The partitions that have changed since the last call.</summary>
    public HashSet<ArchivedPartition> TakeUncounted()
    {
        // To enumerate a set takes as long as it did when the set was largest.
        if (_uncounted.Count == 0)
            _lagging.TrimExcess();
        HashSet<ArchivedPartition> taken = _uncounted;
        _uncounted = [];
        return taken;
    }

    /// <summary>The partitions of deleted topics that have changed since the last call.</summary>
    public HashSet<ArchivedPartition> TakeDeleted()
    {
        HashSet<ArchivedPartition> taken = _deleted;
        _deleted = [];
        return taken;
    }
}
