using Chorus.Common.Client;

namespace Chorus.Common.Reading;

/// <summary>Collects the matches of one subscriber in consecutive pages of one partition.</summary>
/// <param name="filter">Decides what matches, also among the candidates that sorted keys give.</param>
/// <param name="from">The first offset to examine.</param>
/// <param name="pageBytes">The step is full once the pages of its matches have this size.</param>
internal sealed class MatchStep(MessageFilter filter, ulong from, uint pageBytes)
{
    private const int ComparisonsPerSearch = 12;

    private WindowPage? _lastHeld;

    public List<StoredMessage> Matches { get; } = [];

    /// <summary>All matches before this offset are collected.</summary>
    public ulong Next { get; private set; } = from;

    /// <summary>The memory of the pages in which the matches lie.</summary>
    public int HeldBytes { get; private set; }

    /// <summary>The highest horizon of compaction among the pages that it has passed.</summary>
    public ulong Horizon { get; private set; }

    /// <summary>About how many keys it has compared.</summary>
    public int Comparisons { get; private set; }

    public bool IsFull => HeldBytes >= pageBytes;

    /// <summary>Advances within a group, unless the next page has just left it.</summary>
    /// <param name="group">Has the offset <see cref="Next"/>.</param>
    /// <param name="patterns">See <see cref="MessageFilter.NarrowestPatterns"/>.</param>
    public void Read(PageGroup group, IReadOnlyList<KeyPattern> patterns)
    {
        if (group.SortedFrom(Next) is { } sorted && sorted.FindCandidates(patterns) is { } candidates)
        {
            Comparisons += ComparisonsPerSearch * patterns.Count;
            Horizon = Math.Max(Horizon, sorted.Horizon);
            ReadCandidates(group, candidates, sorted.Until);
            return;
        }
        foreach (WindowPage page in group.PagesFrom(Next))
        {
            Scan(page);
            if (IsFull)
                return;
        }
    }

    /// <summary>Examines each message of the page that has the offset <see cref="Next"/>, from there on.</summary>
    public void Scan(WindowPage page)
    {
        for (int i = page.CountBefore(Next); i < page.Keys.Length; i++)
            Examine(page, i);
        Next = page.Until;
        Horizon = Math.Max(Horizon, page.Horizon);
    }

    private void ReadCandidates(PageGroup group, List<ulong> offsets, ulong until)
    {
        foreach (ulong offset in offsets)
        {
            // It lies before the cursor, or fits several patterns.
            if (offset < Next)
                continue;
            Next = offset;
            if (group.PageAt(offset) is not { } page || (IsFull && page != _lastHeld))
                return;
            Examine(page, page.CountBefore(offset));
            Next = offset + 1;
        }
        Next = until;
    }

    private void Examine(WindowPage page, int index)
    {
        Comparisons++;
        if (!filter.Matches(page.Messages[index], page.Keys[index]))
            return;
        Matches.Add(page.Messages[index]);
        if (page != _lastHeld)
            HeldBytes += page.Bytes;
        _lastHeld = page;
    }
}
