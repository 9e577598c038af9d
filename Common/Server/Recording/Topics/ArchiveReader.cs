using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Hosting;

/// <summary>Builds pages from plans, without the archive's lock. Used by one thread; blocks.</summary>
/// <param name="storage">The folder of message files.</param>
/// <param name="files">
/// Reads that folder. All readers share it, since it knows where the last pages ended, and the next page of a replay
/// may run in another lane.
/// </param>
/// <param name="old">Has messages that the archive lacks; null: nothing has.</param>
/// <param name="index">The index of keys; null: reads by key always scan.</param>
internal sealed class ArchiveReader(IStorage storage, ExtentReader files, IOldMessages? old, KeyIndex? index)
{
    private readonly PageBuilder _page = new();

    /// <summary>Memory in which its thread may collect several pages for one response.</summary>
    public ArrayBufferWriter<byte> Frame { get; } = new();

    public ArchivePage Run(ArchivePlan plan)
    {
        var result = new ArchivePage();
        TopicPage header = plan.Header.Clone();
        _page.Begin(plan.Fetch);
        if (plan.Start is { } start)
        {
            if (plan.Fetch.Offset == TopicLimits.RangeOffset)
                result.Download = FindOldFirst(start, header);
            else
                ReadMessages(plan, header, result);
        }
        _page.Finish(header);
        result.Payload = _page.Payload;
        result.SearchCostBytes = _page.SearchCostBytes;
        return result;
    }

    private Task? FindOldFirst(ExtentKey start, TopicPage header)
    {
        if (old is null || start.First == 0)
            return null;
        OldPage found = old.FindFirst(start.Files, start.Partition, start.First);
        if (found.State == PageState.Unavailable)
        {
            header.State = PageState.Unavailable;
            header.Lagging = true;
        }
        else
        {
            header.First = found.First;
        }
        return found.Download;
    }

    private void ReadMessages(ArchivePlan plan, TopicPage header, ArchivePage result)
    {
        if (plan.Fetch.SearchTimeMs == 0 || !TrySkipEarlierFiles(plan, result))
            Fill(plan, header, result);
        if (old is not null && header.State != PageState.Ok)
            result.Download = FillOld(old, plan, header);
        header.Lagging |= plan.IsCutOff && header.State == PageState.Ok && _page.Next >= header.End;
    }

    // It reads at most one file whose times are not known yet, so that the lane is soon free. The client asks again.
    private bool TrySkipEarlierFiles(ArchivePlan plan, ArchivePage result)
    {
        foreach (PlannedExtent extent in plan.Extents)
        {
            if (_page.Next < extent.Content.Key.First || _page.Next >= extent.Content.End || result.Dated is not null)
                break;
            long? highestTimeMs = extent.HighestTimeMs;
            if (highestTimeMs is null)
            {
                highestTimeMs = ArchivedExtent.ReadHighestTimeMs(storage, extent.Content);
                result.Dated = extent with { HighestTimeMs = highestTimeMs };
            }
            if (highestTimeMs is null || highestTimeMs >= plan.Fetch.SearchTimeMs)
                break;
            _page.Next = extent.Content.End;
        }
        return _page.Next > plan.Fetch.Offset;
    }

    private void Fill(ArchivePlan plan, TopicPage header, ArchivePage result)
    {
        ulong offset = plan.Fetch.Offset;
        IEnumerable<PlannedExtent> extents = plan.Extents.Skip(SkipOlderFiles(plan));
        if (HintedKeys.AreIn(plan.Fetch) && TrySearch(plan, extents))
            return;
        foreach (PlannedExtent extent in extents)
        {
            if (extent.Content.Key.First > _page.Next)
                break;
            if (!files.TryFill(extent.Content.Key, extent.Content.Bytes, _page))
            {
                result.Unreadable = extent;
                header.State = _page.Next > offset ? PageState.Ok : PageState.Unavailable;
                return;
            }
            if (_page.IsFull)
                return;
        }
        if (_page.Next == offset && offset < header.End)
        {
            header.State = PageState.Trimmed;
            header.First = plan.GapEnd;
        }
    }

    private bool TrySearch(ArchivePlan plan, IEnumerable<PlannedExtent> extents)
    {
        Func<FolderPin?> pin = () => new FolderPin(storage);
        IEnumerable<SearchedExtent> searched = extents.Select(
            extent => new SearchedExtent(extent.Content, pin) { IsOpen = extent.Content.End == plan.Header.End });
        return new HintedSearch(index, new HintedKeys(plan.Fetch), _page).TryFill(searched);
    }

    // Moves the page to the last file that begins before the time of the fetch, and returns the index of that file.
    private int SkipOlderFiles(ArchivePlan plan)
    {
        if (plan.Fetch.NotBeforeMicros <= 0)
            return 0;
        int older = plan.Extents.CountWhile(
            plan.Fetch.NotBeforeMicros, (extent, time) => extent.File.FirstMicros(storage) < time);
        if (older == 0)
            return 0;
        _page.Next = Math.Max(plan.Fetch.Offset, plan.Extents[older - 1].Content.Key.First);
        return older - 1;
    }

    // For messages that the archive has removed, never had, or has damaged.
    private Task? FillOld(IOldMessages source, ArchivePlan plan, TopicPage header)
    {
        TopicFetch fetch = plan.Fetch;
        bool isTrimmed = header.State == PageState.Trimmed;
        _page.Begin(fetch);
        ulong until = isTrimmed ? header.First : fetch.Offset;
        OldPage found = source.Fill(plan.Start!.Value.Files, fetch, until, _page, index);
        if (found.State != PageState.Trimmed)
        {
            header.State = found.State;
            header.First = plan.Header.First;
            // Tells readers that the messages will come, so that they wait and report no gap.
            header.Lagging |= found.State == PageState.Unavailable;
            header.Damaged = found.IsDamaged;
        }
        else if (isTrimmed)
        {
            header.First = Math.Min(header.First, found.First);
        }
        return found.Download;
    }
}
