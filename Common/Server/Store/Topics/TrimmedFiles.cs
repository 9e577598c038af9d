using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Store;

/// <summary>
/// The trimmed extents whose files a replica still has. Each stays for a short grace, and then until every Logger has
/// copied it, but only while the disk has room to spare: a Logger never holds up a write. A file that a Logger has gone
/// on without is set aside, so that it does not keep the later ones.
/// </summary>
/// <param name="port">The folder and its limits.</param>
/// <param name="members">The present members.</param>
/// <param name="reports">What the Loggers have reported; null if none can.</param>
internal sealed class TrimmedFiles(TopicPort port, Func<Configuration> members, ObserverReports? reports)
{
    /// <summary>The <see cref="CompleteFrom"/> of a replica that lacks nothing which a Logger needs.</summary>
    public static readonly LogIndex Complete = new(1);

    // Requests of Loggers search them under the lock of the state. At the limit, the oldest file goes.
    private const int CountMax = 50_000;

    // Files that wait for a Logger leave this multiple of the reserve free, and as much again as they take.
    private const int ReservesFree = 4;

    // A file system that discards what is freed delays all flushes meanwhile, so deletions are paced. They may make up
    // for this much time at once, and even a small file costs the disk something.
    private const long BurstMicros = 20_000;
    private const int DeletedBytesMin = 64 << 10;

    private const long ReviewMicros = 1_000_000;

    // Files that lie in a Logger's gap. They are older than all of _files, durably trimmed, and past their grace.
    private readonly LinkedList<(Extent Extent, LogIndex Index)> _lacked = [];
    private readonly Queue<(Extent Extent, LogIndex Index, long UntilMicros)> _files = new();
    private readonly Dictionary<ExtentKey, Extent> _byKey = [];
    private long _bytes;

    // The next of _lacked to compare with the reports; null between two such passes.
    private LinkedListNode<(Extent Extent, LogIndex Index)>? _unreviewed;
    private long _reviewAtMicros = long.MinValue;
    private double _pauseUntilMicros = double.NegativeInfinity;

    // What may be deleted without a pause. Files are deleted between writes, so it must cover the largest write.
    private long _creditBytes;

    // The index that the files of an earlier process carry. They were trimmed at any time before it.
    private LogIndex _recovered;

    /// <summary>In the order of their removal.</summary>
    public IEnumerable<Extent> Extents =>
        _lacked.Select(file => file.Extent).Concat(_files.Select(file => file.Extent));

    /// <summary>How many there are.</summary>
    public int Count => _lacked.Count + _files.Count;

    /// <summary>Their length.</summary>
    public long Bytes => _bytes;

    /// <summary>Whether files that could be deleted only wait for their turn.</summary>
    public bool IsPacing { get; private set; }

    /// <summary>Of the files that Loggers wait for, all that were trimmed from this index on are here.</summary>
    public LogIndex CompleteFrom { get; private set; } = Complete;

    /// <summary>The first index whose trimmed files a Logger may lack, by its last report if there is one.</summary>
    public static LogIndex NeededFrom(ObserverReport? report) =>
        report is { ArchivedUntil.Value: > 0 } known ? known.ArchivedUntil : (report?.DurableIndex ?? default).Next;

    /// <summary>The command at an index has trimmed an extent, whose grace ends at a time.</summary>
    public void Add(Extent extent, LogIndex index, long untilMicros)
    {
        _files.Enqueue((extent, index, untilMicros));
        _byKey[extent.Key] = extent;
        _bytes += extent.Bytes;
    }

    /// <summary>Finds one of the <see cref="Extents"/>.</summary>
    public Extent? Find(ExtentKey key) => _byKey.GetValueOrDefault(key);

    /// <summary>Lets as much more be deleted as was appended, so that deletions keep up with any load.</summary>
    public void NoteAppend(int bytes)
    {
        long usualBytesMax = port.CacheBytes + TransactionRules.Version7BytesMax;
        if (_creditBytes < usualBytesMax)
            _creditBytes = Math.Min(_creditBytes + bytes, usualBytesMax);
    }

    /// <summary>The same for a Kafka transaction, which is one write of any size.</summary>
    public void NoteCommit(long bytes) => _creditBytes = Math.Max(_creditBytes, bytes);

    /// <summary>A file that was trimmed at an index is not here.</summary>
    public void NoteLacking(LogIndex index) => CompleteFrom = LogIndex.Max(CompleteFrom, index.Next);

    /// <summary>The command at an index has trimmed an extent whose file was not whole.</summary>
    public void NoteIncomplete(LogIndex index)
    {
        // A start applies trims again whose files it had deleted, rightly or with a note.
        if (index > _recovered)
            NoteLacking(index);
    }

    /// <summary>Forgets what is lacking once no Logger waits for it.</summary>
    public void ForgetCopied()
    {
        if (!IsAwaited(CompleteFrom.Previous))
            CompleteFrom = Complete;
    }

    /// <summary>Says what is kept, for a leader that is asked to remove a member.</summary>
    /// <param name="applied">The files that later commands trim are still here, too.</param>
    public KeptFiles Describe(LogIndex applied)
    {
        var kept = new KeptFiles
        {
            CompleteFrom = CompleteFrom.Value,
            Applied = applied.Value,
            FillsGap = _lacked.Count > 0 || _files.Any(file => IsLacked(file.Extent, file.Index)),
        };
        foreach (Member logger in members().Members.Where(member => member.Kind == MemberKind.Observer))
        {
            LogIndex needed = NeededFrom(reports?.Find(logger));
            LogIndex oldest =
                _files.Select(file => file.Index).Where(index => index >= needed).DefaultIfEmpty(applied.Next).Min();
            kept.AwaitedFrom[logger.Id.Value] = (oldest <= _recovered ? needed : oldest).Value;
        }
        return kept;
    }

    /// <summary>Takes over the files that an earlier process has kept. Loggers verify what they copy.</summary>
    /// <param name="state">That of the snapshot.</param>
    /// <param name="index">At least that of the snapshot.</param>
    public void Recover(TopicState state, LogIndex index)
    {
        _recovered = index;
        ExtentKey[] keys = [.. ExtentKey.In(port.Storage).Where(state.IsTrimmed)];
        foreach ((int at, ExtentKey key) in keys.Index())
        {
            // No snapshot describes the file, so the next one bounds its end.
            ExtentKey next = keys.ElementAtOrDefault(at + 1);
            bool hasNext = next with { First = key.First } == key;
            var extent = new Extent(key)
            {
                End = hasNext ? next.First : state.PartitionOf(key)?.FirstOriginal ?? key.First + 1,
                Bytes = (int)Math.Min(ExtentReader.LengthOf(port.Storage, key), int.MaxValue),
            };
            Add(extent, index, untilMicros: long.MinValue);
        }
    }

    /// <summary>By how much the free space may fall before files go that a Logger waits for.</summary>
    public long SpareOf(long freeBytes) => freeBytes - _bytes - (ReservesFree * port.ReserveBytes);

    /// <summary>Takes out the oldest file, if it may be deleted.</summary>
    /// <param name="durable">The last index that a restart applies again.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="freeBytes">Free space of the disk.</param>
    /// <param name="isShortOfSpace">Whether publishes wait for space.</param>
    public ExtentKey? TakeDeletable(LogIndex durable, long nowMicros, long freeBytes, bool isShortOfSpace)
    {
        IsPacing = false;
        bool hasRoom = Count <= CountMax && SpareOf(freeBytes) > 0;
        bool mayKeep = hasRoom && !isShortOfSpace;
        SetAsideLacked(durable, nowMicros);
        // Room is first made by the files that every Logger has. Publishes cannot wait for their trim to be durable.
        bool hasCopiedFile = _files.TryPeek(out var oldest) && !IsAwaited(oldest.Index)
            && (oldest.Index <= durable || !isShortOfSpace);
        if ((FindReleased(nowMicros) ?? (mayKeep || hasCopiedFile ? null : _lacked.First)) is { } released)
        {
            IsPacing = mayKeep && !TryPace(released.Value.Extent, nowMicros);
            if (IsPacing)
                return null;
            _unreviewed = released.Next;
            _lacked.Remove(released);
            return Forget(released.Value.Extent, released.Value.Index);
        }
        if (_files.Count == 0)
            return null;
        (Extent extent, LogIndex index, long untilMicros) = _files.Peek();
        // Until the trim is durable, a restart can bring back a state that needs the file.
        if (index > durable)
            return null;
        // The report may have changed since the files were set aside.
        if (!isShortOfSpace && (nowMicros < untilMicros || (hasRoom && (IsAwaited(index) || IsLacked(extent, index)))))
            return null;
        IsPacing = mayKeep && !TryPace(extent, nowMicros);
        if (IsPacing)
            return null;
        _files.Dequeue();
        return Forget(extent, index);
    }

    private void SetAsideLacked(LogIndex durable, long nowMicros)
    {
        while (_files.TryPeek(out var file) && file.Index <= durable && nowMicros >= file.UntilMicros
            && !IsAwaited(file.Index) && IsLacked(file.Extent, file.Index))
        {
            _files.Dequeue();
            _lacked.AddLast((file.Extent, file.Index));
        }
    }

    // A Logger that has restarted reports neither an index nor gaps at first, so its index is checked again.
    private LinkedListNode<(Extent Extent, LogIndex Index)>? FindReleased(long nowMicros)
    {
        if (_unreviewed is null && nowMicros >= _reviewAtMicros)
        {
            _unreviewed = _lacked.First;
            _reviewAtMicros = nowMicros + ReviewMicros;
        }
        while (_unreviewed is { Value: var file } && (IsLacked(file.Extent, file.Index) || IsAwaited(file.Index)))
            _unreviewed = _unreviewed.Next;
        return _unreviewed;
    }

    private ExtentKey Forget(Extent extent, LogIndex index)
    {
        _byKey.Remove(extent.Key);
        _bytes -= extent.Bytes;
        if (IsAwaited(index))
            NoteLacking(index);
        return extent.Key;
    }

    private bool TryPace(Extent extent, long nowMicros)
    {
        int costBytes = Math.Max(extent.Bytes, DeletedBytesMin);
        if (_creditBytes >= costBytes)
        {
            _creditBytes -= costBytes;
            return true;
        }
        if (nowMicros < _pauseUntilMicros)
            return false;
        _pauseUntilMicros = Math.Max(_pauseUntilMicros, nowMicros - BurstMicros) + MicrosToDelete(costBytes);
        return true;
    }

    private double MicrosToDelete(int bytes) => 1e6 * bytes / port.DeletedBytesPerSecond;

    private bool IsLacked(Extent extent, LogIndex trim)
    {
        // Recover cannot tell where the last file of a deleted partition ends.
        ulong end = trim <= _recovered && extent.End == extent.Key.First + 1 ? ulong.MaxValue : extent.End;
        var range = new ReportedGap(extent.Key.Files, extent.Key.Partition, extent.Key.First, end);
        foreach (Member member in members().Members)
        {
            if (member.Kind == MemberKind.Observer && reports?.Find(member)?.Gaps is { } gaps
                && Array.Exists(gaps, range.Overlaps))
                return true;
        }
        return false;
    }

    private bool IsAwaited(LogIndex trim)
    {
        if (reports is null)
            return false;
        foreach (Member member in members().Members)
        {
            if (member.Kind == MemberKind.Observer && trim >= NeededFrom(reports.Find(member)))
                return true;
        }
        return false;
    }
}
