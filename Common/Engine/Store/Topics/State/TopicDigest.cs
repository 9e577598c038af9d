using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>The sum of the hashes of all parts. A part is hashed when the sum is needed, not at each change.</summary>
internal sealed class TopicDigest
{
    // Bounds the work of one question, and the memory of parts that were removed meanwhile.
    private const int ChangedMax = 4096;

    private readonly List<TopicPart> _changed = [];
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

    /// <summary>A part is new or different. Called after the change.</summary>
    public void Change(TopicPart part)
    {
        if (part.IsChanged)
            return;
        part.IsChanged = true;
        _changed.Add(part);
        if (_changed.Count >= ChangedMax)
            Settle();
    }

    /// <summary>A part is gone.</summary>
    public void Remove(TopicPart part)
    {
        _sum -= part.DigestTerm;
        (part.DigestTerm, part.IsRemoved) = (0, true);
    }

    /// <summary>All parts are gone.</summary>
    public void Clear()
    {
        _changed.Clear();
        _sum = 0;
    }

    private void Settle()
    {
        foreach (TopicPart part in _changed)
        {
            part.IsChanged = false;
            if (part.IsRemoved)
                continue;
            _sum -= part.DigestTerm;
            _sum += part.DigestTerm = KvDigest.OfEntry(default, part.ToRecord().ToByteArray());
        }
        _changed.Clear();
    }
}
