using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// The pages that subscribers behind the window have just fetched. Those that resume after the same outage scan nearly
/// the same range, and their turns keep them in step, so each page is read and decoded about once. Needs the lock of
/// its dispatcher.
/// </summary>
internal sealed class ScannedPages(DispatchOptions options)
{
    private const int CountMax = 128;
    private const long AgeMsMax = 3_000;

    private readonly List<WindowPage> _pages = [];
    private long _bytes;

    private bool IsOverfull => _pages.Count > CountMax || _bytes > options.WindowBytesMax / 4
        || options.Budget.UsedBytes > options.Budget.BytesMax / 2;

    /// <summary>The page that has an offset; null if none has.</summary>
    public WindowPage? Find(int partition, ulong offset) =>
        _pages.FindLast(page => page.Partition == partition && page.From <= offset && offset < page.Until);

    public void Add(WindowPage page)
    {
        _pages.Add(page);
        _bytes += page.Bytes;
        options.Budget.Take(page.Bytes);
        while (_pages.Count > 0 && IsOverfull)
            RemoveAt(0);
    }

    /// <inheritdoc cref="PageWindow.Note"/>
    public void Note(TopicInfo newer) => RemoveAll(page => page.From < newer.Partitions[page.Partition].First);

    public void Evict(long nowMs)
    {
        while (_pages.Count > 0 && nowMs - _pages[0].ReadAtMs >= AgeMsMax)
            RemoveAt(0);
    }

    public void Clear() => RemoveAll(_ => true);

    private void RemoveAll(Predicate<WindowPage> condition)
    {
        for (int i = _pages.Count - 1; i >= 0; i--)
        {
            if (condition(_pages[i]))
                RemoveAt(i);
        }
    }

    private void RemoveAt(int index)
    {
        _bytes -= _pages[index].Bytes;
        options.Budget.Release(_pages[index].Bytes);
        _pages.RemoveAt(index);
    }
}
