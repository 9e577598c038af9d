using System.Runtime.InteropServices;
using Chorus.Common.Log;
using Chorus.Common.Storage;

namespace Chorus.Common.Reading;

/// <summary>Counts the memory of some groups of pages, and charges a budget for it. Thread-safe.</summary>
internal sealed class PageAccount(MemoryBudget budget)
{
    private long _bytes;

    public long Bytes => Volatile.Read(ref _bytes);

    public void Take(long bytes)
    {
        Interlocked.Add(ref _bytes, bytes);
        budget.Take(bytes);
    }

    public void Release(long bytes)
    {
        Interlocked.Add(ref _bytes, -bytes);
        budget.Release(bytes);
    }
}

/// <summary>
/// Consecutive pages of one partition, whose keys are sorted once for all subscribers that read them. Pages are added
/// and removed under the lock of the dispatcher. Subscribers read without that lock, so the group has its own.
/// </summary>
internal sealed class PageGroup(PageAccount account, DispatchOptions options)
{
    private const int UnsortedMessagesMax = 64;

    private readonly List<WindowPage> _pages = [];
    private SortedKeys? _sorted;
    private int _addedMessages;

    // How many keys subscribers have compared one by one since the last sort began.
    private long _comparisons;

    /// <summary>The offset after its pages.</summary>
    public ulong Until { get; private set; }

    public bool IsFull => _addedMessages >= options.StepMessages;

    public bool IsEmpty => _pages.Count == 0;

    public void Add(WindowPage page)
    {
        lock (_pages)
        {
            _pages.Add(page);
            Until = page.Until;
            _addedMessages += page.Keys.Length;
            account.Take(page.Bytes);
        }
    }

    public void RemoveOldest()
    {
        lock (_pages)
        {
            account.Release(_pages[0].Bytes);
            if (_sorted?.Until <= _pages[0].Until)
                Replace(null);
            _pages.RemoveAt(0);
        }
    }

    /// <summary>The page that has an offset; null if that has left.</summary>
    public WindowPage? PageAt(ulong offset)
    {
        lock (_pages)
            return IndexOf(offset) is { } index ? _pages[index] : null;
    }

    /// <summary>The pages from an offset on; none if that has left.</summary>
    public WindowPage[] PagesFrom(ulong offset)
    {
        lock (_pages)
            return IndexOf(offset) is { } index ? CollectionsMarshal.AsSpan(_pages)[index..].ToArray() : [];
    }

    /// <summary>The sorted keys from an offset on; null if the caller must compare each key.</summary>
    /// <remarks>
    /// A sort costs as much as several scans, so it waits until subscribers have spent that much. A topic with few
    /// subscribers then never pays for one. The caller that reaches the limit sorts, and the others scan meanwhile.
    /// </remarks>
    public SortedKeys? SortedFrom(ulong offset)
    {
        WindowPage[] pages;
        lock (_pages)
        {
            if (IndexOf(offset) is null)
                return null;
            if (offset < _sorted?.Until)
                return _sorted;
            long unsorted = Math.Min((long)(Until - offset), _addedMessages);
            if (unsorted < Math.Min(UnsortedMessagesMax, options.StepMessages))
                return null;
            _comparisons += unsorted;
            if (_comparisons <= (long)options.ScansBeforeSort * _addedMessages)
                return null;
            _comparisons = 0;
            pages = [.. _pages];
        }
        var sorted = new SortedKeys(pages);
        lock (_pages)
        {
            // Its pages may have left meanwhile, and then nothing would release its memory.
            if (IndexOf(sorted.Until - 1) is not null && sorted.Until > (_sorted?.Until ?? 0))
                Replace(sorted);
        }
        return sorted;
    }

    private int? IndexOf(ulong offset) => IsEmpty || offset < _pages[0].From || offset >= Until
        ? null
        : _pages.CountWhile(offset, static (page, wanted) => page.Until <= wanted);

    private void Replace(SortedKeys? sorted)
    {
        account.Release(_sorted?.Bytes ?? 0);
        account.Take(sorted?.Bytes ?? 0);
        _sorted = sorted;
    }
}
