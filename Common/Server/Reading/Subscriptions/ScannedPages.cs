using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// The pages that subscribers behind the window have just fetched. Those that resume after the same outage scan nearly
/// the same range, so each page is read and decoded about once. Needs the lock of its dispatcher.
/// </summary>
internal sealed class ScannedPages(TopicInfo topic, PageWindow window, DispatchOptions options)
{
    private const int CountMax = 4_096;

    private readonly PageAccount _account = new(options.Budget);
    private readonly Queue<Entry> _byAge = [];

    // For each partition, in the order of their ends. They may overlap.
    private readonly List<Entry>[] _byEnd = [.. topic.Partitions.Select(_ => new List<Entry>())];
    private readonly ulong[] _firsts = new ulong[topic.Partitions.Count];

    // After a restart the window is empty, and these pages take its room.
    private long BytesMax => Math.Max(options.WindowBytesMax / 4, options.WindowBytesMax - window.Bytes);

    private bool IsOverfull => _byAge.Count > CountMax || _account.Bytes > BytesMax
        || options.Budget.UsedBytes > options.Budget.BytesMax / 2;

    /// <summary>A group whose only page has an offset; null if none is found.</summary>
    public PageGroup? GroupAt(int partition, ulong offset)
    {
        List<Entry> entries = _byEnd[partition];
        int index = entries.CountWhile(offset, static (entry, wanted) => entry.Page.Until <= wanted);
        bool isFound = offset >= _firsts[partition] && index < entries.Count && entries[index].Page.From <= offset;
        return isFound ? entries[index].Group : null;
    }

    public void Add(WindowPage page)
    {
        var added = new Entry(page, new PageGroup(_account, options));
        added.Group.Add(page);
        List<Entry> entries = _byEnd[page.Partition];
        // A shorter page within the new one would hide that from those who look for an earlier offset.
        entries.RemoveAll(entry => entry.Page.From >= page.From && entry.Page.Until <= page.Until);
        entries.Insert(entries.CountWhile(page.Until, static (entry, until) => entry.Page.Until <= until), added);
        _byAge.Enqueue(added);
        Evict(page.ReadAtMs);
    }

    /// <inheritdoc cref="PageWindow.Note"/>
    public void Note(TopicInfo newer)
    {
        for (int partition = 0; partition < _firsts.Length; partition++)
            _firsts[partition] = Math.Max(_firsts[partition], newer.Partitions[partition].First);
    }

    public void Evict(long nowMs)
    {
        while (_byAge.TryPeek(out Entry? oldest)
            && (IsOverfull || nowMs - oldest.Page.ReadAtMs >= PageWindow.CompactedAgeMsMax))
            RemoveOldest();
    }

    public void Clear()
    {
        while (_byAge.Count > 0)
            RemoveOldest();
    }

    private void RemoveOldest()
    {
        Entry oldest = _byAge.Dequeue();
        _byEnd[oldest.Page.Partition].Remove(oldest);
        oldest.Group.RemoveOldest();
    }

    private sealed record Entry(WindowPage Page, PageGroup Group);
}
