namespace Chorus.Common.KeyValue;

/// <summary>
/// Tells the open message streams of a node what has changed. This is all that an append does for them, so a stream
/// that stalls costs it neither time nor memory. Needs the lock of its <see cref="IMessageSource"/>.
/// </summary>
internal sealed class MarkSets
{
    private readonly List<MarkSet> _sets = [];

    /// <summary>The number of open streams. May be read without the lock.</summary>
    public int Count => _sets.Count;

    public void Add(MarkSet set) => _sets.Add(set);

    public void Remove(MarkSet set) => _sets.Remove(set);

    /// <summary>A partition has grown, or was trimmed.</summary>
    public void MarkPartition(ulong files, int number)
    {
        foreach (MarkSet set in _sets)
            set.MarkPartition(new PartitionKey(files, (uint)number));
    }

    /// <summary>A topic was created, reconfigured or deleted.</summary>
    public void MarkCatalog()
    {
        foreach (MarkSet set in _sets)
            set.MarkCatalog();
    }
}

/// <summary>The changes that one stream has not reported yet. Only its properties may be read without the lock.
/// </summary>
/// <param name="wake">Wakes the thread that serves the stream.</param>
internal sealed class MarkSet(Action wake)
{
    private readonly HashSet<PartitionKey> _partitions = [];
    private volatile bool _hasPartitions;
    private volatile bool _hasCatalog = true;

    public bool HasPartitions => _hasPartitions;

    public bool HasCatalog => _hasCatalog;

    public void MarkPartition(PartitionKey partition)
    {
        _partitions.Add(partition);
        if (_hasPartitions)
            return;
        _hasPartitions = true;
        wake();
    }

    public void MarkCatalog()
    {
        if (_hasCatalog)
            return;
        _hasCatalog = true;
        wake();
    }

    /// <summary>Returns the marked partitions, and clears their marks.</summary>
    public PartitionKey[] TakePartitions()
    {
        PartitionKey[] marked = [.. _partitions];
        _partitions.Clear();
        _hasPartitions = false;
        return marked;
    }

    /// <summary>Clears all marks, because a full catalog is being sent.</summary>
    public void Clear()
    {
        TakePartitions();
        _hasCatalog = false;
    }
}
