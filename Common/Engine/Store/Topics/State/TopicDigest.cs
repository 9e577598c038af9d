namespace Chorus.Common.KeyValue;

/// <summary>The sum of the hashes of all entries. One is hashed when the sum is needed, not at each change.</summary>
internal sealed class TopicDigest
{
    // Bounds the work of one question, and the memory of entries that were removed meanwhile.
    private const int ChangedMax = 4096;

    private readonly List<TopicEntry> _changed = [];
    private ulong _sum;

    /// <summary>The digest.</summary>
    public ulong Value
    {
        get
        {
            Settle();
            return _sum;
        }
    }

    /// <summary>An entry is new or different. Called after the change.</summary>
    public void Change(TopicEntry entry)
    {
        if (entry.IsChanged)
            return;
        entry.IsChanged = true;
        _changed.Add(entry);
        if (_changed.Count >= ChangedMax)
            Settle();
    }

    /// <summary>Hashes a new entry at once. It may be large, so it must neither pile up nor outlive its removal.
    /// </summary>
    public void AddImmutable(TopicEntry entry, ReadOnlySpan<byte> record)
    {
        entry.DigestTerm = KvDigest.OfEntry(default, record);
        _sum += entry.DigestTerm;
    }

    /// <summary>An entry is gone.</summary>
    public void Remove(TopicEntry entry)
    {
        _sum -= entry.DigestTerm;
        (entry.DigestTerm, entry.IsRemoved) = (0, true);
    }

    /// <summary>All entries are gone.</summary>
    public void Clear()
    {
        _changed.Clear();
        _sum = 0;
    }

    private void Settle()
    {
        foreach (TopicEntry entry in _changed)
        {
            entry.IsChanged = false;
            if (entry.IsRemoved)
                continue;
            _sum -= entry.DigestTerm;
            _sum += entry.DigestTerm = KvDigest.OfEntry(default, entry.Encode());
        }
        _changed.Clear();
    }
}
