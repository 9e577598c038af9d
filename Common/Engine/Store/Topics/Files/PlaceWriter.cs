using System.Buffers;
using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>A batch whose record is durable.</summary>
/// <param name="Position">Where it begins in its extent.</param>
/// <param name="Header">See <see cref="BatchFrame"/>.</param>
/// <param name="Source">Where the log has its messages.</param>
internal sealed record LoggedBatch(int Position, byte[] Header, LogPosition Source);

/// <summary>Writes the lists of the batches that stay in their segments of the log. One thread.</summary>
/// <remarks>
/// A list may reach the disk at any time. So a place is added only when its record and its link are durable, and it
/// is dropped only when the message file durably has its batch.
/// </remarks>
/// <param name="files">The open files of the folder.</param>
/// <param name="use">Gets each change of a list.</param>
/// <param name="firstNumber">
/// Of links. It differs between replicas, or a copy of another's folder would write through a link into this log.
/// </param>
internal sealed class PlaceWriter(UnsyncedFiles files, SegmentUse use, uint firstNumber)
{
    private volatile bool _hasLinkFailed;

    /// <summary>Whether the last attempt to link a segment has failed. Any thread may ask.</summary>
    public bool HasLinkFailed => _hasLinkFailed;

    /// <summary>Which segments the lists name.</summary>
    public SegmentUse Use => use;

    private IStorage Storage => files.Storage;

    /// <summary>The places of an extent, ordered by position.</summary>
    public List<BatchPlace> Of(ExtentKey key) => (use.HasList(key) ? BatchPlace.ReadList(Storage, key) : null) ?? [];

    /// <summary>Whether another process has removed the list of an extent.</summary>
    public bool IsListLost(ExtentKey key) => use.HasPlaces(key) && ExtentBytes.LengthOf(Storage, key.ListName) == 0;

    /// <summary>Lists batches instead of writing them.</summary>
    /// <param name="key">The extent.</param>
    /// <param name="batches">In their order.</param>
    /// <param name="isContinued">False if the extent ended before one of those that were listed.</param>
    /// <returns>How many were listed. The next one must be written to the message file after all.</returns>
    public int Add(ExtentKey key, IEnumerable<LoggedBatch> batches, out bool isContinued)
    {
        isContinued = true;
        if (BatchPlace.ReadList(Storage, key) is not { } places)
            return 0;
        long fileBytes = ExtentBytes.LengthOf(Storage, key.FileName);
        string name = key.ListName;
        SegmentLink? link = null;
        int count = 0;
        try
        {
            foreach ((int position, byte[] header, LogPosition source) in batches)
            {
                int? slot = FindSlot(places, fileBytes, position, new BatchFrame(header).Length);
                if (slot is null || source.Position > uint.MaxValue)
                    break;
                link = link?.First == source.SegmentFirst ? link : TryLink(source);
                if (link is null)
                    break;
                isContinued &= BatchPlace.Reach(fileBytes, places) >= position;
                var added = new BatchPlace(slot.Value, position, link.Value, (uint)source.Position, header);
                files.Open(name).Write((long)added.Slot * BatchPlace.SlotBytes, added.Encode());
                places.RemoveAll(place => place.Slot == added.Slot);
                places.Insert(places.FindLastIndex(place => place.Position < position) + 1, added);
                count++;
            }
        }
        finally
        {
            // Also on a full disk, where the list may have been created and stayed empty.
            if (count > 0 || link is not null)
                use.Count(key, places);
        }
        return count;
    }

    /// <summary>Leaves a batch at its place, if it has one that holds exactly these bytes.</summary>
    /// <remarks>A start applies stored batches again, and must need no room for them, even if it cannot link.</remarks>
    /// <param name="key">The extent.</param>
    /// <param name="position">Where the batch begins in it.</param>
    /// <param name="batch">With its header.</param>
    public bool TryKeep(ExtentKey key, int position, ReadOnlySpan<byte> batch)
    {
        List<BatchPlace> places = Of(key);
        if (places.Find(place => place.Position == position) is not { } stored || stored.Length != batch.Length
            || BatchPlace.Reach(ExtentBytes.LengthOf(Storage, key.FileName), places) < position)
            return false;
        using var bytes = new ExtentBytes(Storage, key, isCold: true);
        byte[] buffer = ArrayPool<byte>.Shared.Rent(batch.Length);
        Span<byte> found = buffer.AsSpan(0, batch.Length);
        bool isEqual = bytes.TryRead(stored, 0, found) && found.SequenceEqual(batch);
        ArrayPool<byte>.Shared.Return(buffer);
        // The earlier process may not have synced the list.
        if (isEqual)
            files.Open(key.ListName).Write((long)stored.Slot * BatchPlace.SlotBytes, stored.Encode());
        return isEqual;
    }

    /// <summary>Takes places out of a list, after their batches were written to the message file.</summary>
    public void Drop(ExtentKey key, List<BatchPlace> written)
    {
        if (written.Count == 0)
            return;
        // The copies must be durable before the places of their originals are erased.
        files.Sync(key.FileName);
        files.SyncNames();
        byte[] empty = new byte[BatchPlace.SlotBytes];
        foreach (BatchPlace place in written)
            files.Open(key.ListName).Write((long)place.Slot * BatchPlace.SlotBytes, empty);
        Recount(key);
    }

    /// <summary>Copies the batches that an extent has in a segment to its message file.</summary>
    /// <returns>False if the list is lost, or if some are damaged or unreadable. Those keep their places.
    /// </returns>
    public bool TryCopyOut(ExtentKey key, SegmentLink link)
    {
        // The recount forgets a lost list, and the scrub could then no longer tell from the lengths.
        bool isLost = IsListLost(key);
        if (Recount(key) is not { } places || isLost)
            return false;
        places.RemoveAll(place => place.Link != link);
        using var bytes = new ExtentBytes(Storage, key, isCold: true);
        return Move(key, places, (place, into) => bytes.TryRead(place, 0, into)) == places.Count;
    }

    /// <summary>
    /// Drops the places whose batches the message file has, too, as after a copy from a backup. A damaged segment would
    /// otherwise hide them. A list that cannot be read is deleted if the file has the whole extent.
    /// </summary>
    public void PreferFile(ExtentPrefix whole)
    {
        ExtentKey key = whole.Key;
        if (!use.HasList(key) || !Storage.Exists(key.FileName))
            return;
        using var bytes = new ExtentBytes(Storage, key, isCold: true);
        if (BatchPlace.ReadList(Storage, key) is { } places)
        {
            Move(key, places, (place, into) => bytes.ReadFile(place.Position, into) == into.Length);
            return;
        }
        byte[] content = new byte[whole.Bytes];
        if (ExtentPrefix.Empty(key).Extend(content.AsSpan(0, bytes.ReadFile(0, content))) != whole)
            return;
        files.Sync(key.FileName);
        files.SyncNames();
        Delete(key);
    }

    /// <summary>See <see cref="ExtentWriter.Adopt"/>.</summary>
    public void Adopt(ExtentKey key)
    {
        files.Close(key.ListName);
        if (!Storage.Exists(key.ListName))
        {
            use.Forget(key);
            return;
        }
        IStorageFile file = files.Open(key.ListName);
        if (BatchPlace.ReadSlots(Storage, key) is not { } slots)
            return;
        use.Count(key, BatchPlace.Parse(slots));
        // After a failed sync the page cache may show slots that the disk lacks, and no later sync would write them.
        file.Write(0, slots);
    }

    /// <summary>Counts the places of a list again, and deletes it if all were dropped.</summary>
    /// <returns>Null if it cannot be read. Its segments then stay.</returns>
    public List<BatchPlace>? Recount(ExtentKey key)
    {
        if (BatchPlace.ReadSlots(Storage, key) is not { } slots)
            return null;
        List<BatchPlace> places = BatchPlace.Parse(slots);
        if (slots.ContainsAnyExcept((byte)0))
            use.Count(key, places);
        else
            Delete(key);
        return places;
    }

    /// <summary>Deletes the list of an extent, if it has one.</summary>
    public void Delete(ExtentKey key)
    {
        if (use.HasList(key))
            files.Delete(key.ListName);
        use.Forget(key);
    }

    /// <summary>Deletes a link that no list names.</summary>
    public void Delete(SegmentLink link)
    {
        // Otherwise a power failure could bring back a deleted list without its segment.
        files.SyncNames();
        Storage.DeleteIfExists(link.FileName);
        use.Remove(link);
    }

    // A start applies batches again that are stored already. Each is then written where it was.
    private static int? FindSlot(List<BatchPlace> places, long fileBytes, int position, int length) =>
        places.FindAll(place => place.Overlaps(position, length)) switch
        {
            [] when fileBytes <= position => places.Count == 0 ? 0 : places.Max(place => place.Slot) + 1,
            [{ } earlier] when earlier.Position == position && earlier.Length == length => earlier.Slot,
            _ => null,
        };

    // Returns how many of the batches were valid, and are in the message file now.
    private int Move(ExtentKey key, List<BatchPlace> places, Func<BatchPlace, Span<byte>, bool> tryRead)
    {
        List<BatchPlace> written = [];
        foreach (BatchPlace place in places)
        {
            byte[] buffer = ArrayPool<byte>.Shared.Rent(place.Length);
            Span<byte> batch = buffer.AsSpan(0, place.Length);
            if (tryRead(place, batch) && batch.StartsWith(place.Header)
                && new BatchFrame(batch).IsValid(key, new BatchFrame(place.Header).First))
            {
                files.Open(key.FileName).Write(place.Position, batch);
                written.Add(place);
            }
            ArrayPool<byte>.Shared.Return(buffer);
        }
        Drop(key, written);
        return written.Count;
    }

    // Asks the file system each time, because the link may have been removed, or replaced by a copy.
    private SegmentLink? TryLink(LogPosition source)
    {
        var link = new SegmentLink(source.SegmentFirst, firstNumber);
        LinkOutcome outcome;
        while ((outcome = Storage.Link(source.Storage, source.SegmentName, link.FileName)) == LinkOutcome.NameTaken)
            link = link with { Number = link.Number + 1 };
        _hasLinkFailed = outcome == LinkOutcome.Failed;
        if (_hasLinkFailed)
            return null;
        LinkedSegment segment = use.Of(link);
        if (outcome == LinkOutcome.Created || !segment.IsSynced)
            files.SyncNames();
        segment.IsSynced = true;
        return link;
    }
}
