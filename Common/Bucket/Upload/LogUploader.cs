using System.Buffers;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Bucket;

/// <summary>Records without a hole, which a Logger has seen in the bucket or has put there.</summary>
/// <param name="After">The index before the first.</param>
/// <param name="Last">The last.</param>
/// <param name="Listing">The number of the listing on which it rests.</param>
internal sealed record UploadedRun(ulong After, RestorePoint Last, int Listing)
{
    /// <summary>What that listing had after a hole. The run will pass over it without an upload.</summary>
    public IReadOnlyList<LogObject> Ahead { get; init; } = [];
}

/// <summary>
/// Uploads the records of a Logger that the bucket lacks. One thread calls <see cref="Work"/>, which blocks and may be
/// called again after any failure. The properties are for any thread.
/// </summary>
/// <remarks>
/// It keeps nothing on the disk. It lists the bucket's log, compares the end of that with its own, and fills what is
/// missing. Another Logger may upload the same records in other objects.
/// </remarks>
/// <param name="folder">The cluster's folder.</param>
/// <param name="directory">The Logger's folder.</param>
/// <param name="view">Its log, which is open.</param>
/// <param name="options">Intervals and sizes.</param>
/// <param name="clock">Time.</param>
internal sealed class LogUploader(IBucket folder, IStorage directory, LogView view, UploadOptions options, IClock clock)
{
    private const int ReadBytes = 1 << 20;

    private readonly ArrayBufferWriter<byte> _records = new();
    private Queue<LogObject> _listed = new();
    private (ulong Index, ulong Chain) _bucketEnd;
    private ulong _oldestBase;
    private ulong _listedUntil;
    private ulong _next = 1;
    private ulong _baseNeededFrom;
    private long _uploadedBytes;
    private long _dueMicros = long.MinValue;
    private int _wantedListing;
    private int _listing;
    private volatile UploadedRun? _run;
    private volatile bool _isListed;
    private volatile bool _isCompared;
    private volatile ChorusException? _otherHistory;

    /// <summary>The first record that the Logger must keep: the bucket has all before it that it ever will.</summary>
    public LogIndex FirstNeeded => new((Run?.Last.Index ?? (IsBucketAhead ? Uploaded : 0)) + 1);

    /// <summary>The last index that needs no upload.</summary>
    public ulong Uploaded => Next - 1;

    /// <summary>Whether the bucket is known to hold no other history. Nothing may be written to it before.</summary>
    public bool IsCompared => _isCompared && _otherHistory is null;

    /// <summary>Whether the bucket's log ends after the Logger's, so that the two cannot be compared yet.</summary>
    public bool IsBucketAhead => _isListed && !_isCompared && view.Extent!.Limit.Index.Value < _bucketEnd.Index;

    /// <summary>Whether the bucket covers the Logger's log. One that is ahead may have a hole there.</summary>
    public bool IsCovered => !HasOtherHistory
        && (IsBucketAhead ? Volatile.Read(ref _listedUntil) : Run?.Last.Index) >= view.Extent!.Limit.Index.Value;

    /// <summary>What is uploaded now can be restored only from a base of at least this index.</summary>
    public ulong BaseNeededFrom => Volatile.Read(ref _baseNeededFrom);

    /// <summary>The length of what it has uploaded.</summary>
    public long UploadedBytes => Volatile.Read(ref _uploadedBytes);

    /// <summary>What the bucket has of the Logger's log; null while that is not known.</summary>
    public UploadedRun? Run =>
        _run is { } run && run.Listing == Volatile.Read(ref _wantedListing) && IsCompared ? run : null;

    /// <summary>Whether the bucket holds another history.</summary>
    public bool HasOtherHistory => _otherHistory is not null;

    private ulong Next
    {
        get => Volatile.Read(ref _next);
        set => Volatile.Write(ref _next, value);
    }

    /// <summary>Makes the next round list the bucket again, because objects have vanished from it.</summary>
    public void ListAgain() => Interlocked.Increment(ref _wantedListing);

    /// <summary>Ends the uploads, because the bucket holds another history. Any thread.</summary>
    /// <returns>The error that <see cref="Work"/> throws from now on.</returns>
    public ChorusException StopAtOtherHistory(ulong index) =>
        _otherHistory = BucketErrors.OtherHistory(folder.Location, index);

    /// <summary>The same if the other history is only in the Logger's archive.</summary>
    public ChorusException StopAtAbandonedArchive(ulong index) => _otherHistory = BucketErrors.AbandonedArchive(index);

    /// <summary>Uploads one object, if one is due.</summary>
    /// <param name="isLast">Whether the Logger stops, so that nothing waits for its time.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(bool isLast = false)
    {
        if (_otherHistory is { } error)
            throw error;
        long now = clock.MonotonicMicros;
        LogExtent extent = view.Extent!;
        ulong limit = extent.Limit.Index.Value;
        // The recorder may have begun anew after a gap, so no file stays open from one round to the next.
        using var reader = new LogReader(directory);
        if (!_isListed || _listing != Volatile.Read(ref _wantedListing) || Next < extent.First.Value)
            List(extent);
        if (!_isCompared && !TryCompare(reader, extent, now))
            return false;
        SkipListed();
        if (Next <= limit)
        {
            if (now < _dueMicros && !isLast)
                return false;
            Upload(reader, extent, _listed.TryPeek(out LogObject ahead) ? Math.Min(ahead.First - 1, limit) : limit);
            if (Next <= limit)
                return true;
            _dueMicros = now + options.EveryMicros;
        }
        return false;
    }

    /// <summary>Checks that the Logger's log has a chain at an index, if it has that index.</summary>
    /// <exception cref="ChorusException">It has another.</exception>
    public void Compare(ulong index, ulong chain)
    {
        using var reader = new LogReader(directory);
        Compare(reader, view.Extent!, index, chain);
    }

    /// <summary>The content of an object, from the Logger's log; null if that lacks some of it. Any thread.</summary>
    public byte[]? Copy(LogObject records)
    {
        LogExtent extent = view.Extent!;
        if (records.First < extent.First.Value || records.Last > extent.Limit.Index.Value)
            return null;
        using var reader = new LogReader(directory);
        var copy = new ArrayBufferWriter<byte>();
        Read(reader, extent, records.First, records.Last, records.Bytes, copy);
        return LogObject.Of(copy.WrittenSpan, records.First) == records ? copy.WrittenSpan.ToArray() : null;
    }

    private void List(LogExtent extent)
    {
        _isListed = false;
        _isCompared = false;
        _listing = Volatile.Read(ref _wantedListing);
        ulong first = extent.First.Value;
        Next = first;
        List<BaseObject> bases = BaseObject.List(folder);
        BaseObject newest = bases.LastOrDefault();
        List<LogObject> log =
            FolderListing.ListLog(folder, Math.Min(first - 1, newest.Index), joinsBefore: extent.Limit.Index.Value);
        if (bases.Count == 0 && first == 1)
            folder.PutMessage(BaseObject.Empty.Key, new ExtentList());
        ulong reached = FolderListing.Reach(log, newest.Point).Index;
        _bucketEnd = (newest.Index, newest.Chain);
        foreach (LogObject records in log.Where(records => records.Last > _bucketEnd.Index))
            _bucketEnd = (records.Last, records.Chain);
        bool hasGap = bases.Count == 0 || reached + 1 < first;
        Volatile.Write(ref _baseNeededFrom, hasGap ? first - 1 : 0);
        _oldestBase = bases.FirstOrDefault().Index;
        Volatile.Write(ref _listedUntil, FolderListing.Reach(log, new RestorePoint(first - 1, 0)).Index);
        _listed = new Queue<LogObject>(log);
        _isListed = true;
    }

    // A chain covers all records before it, so one comparison is enough.
    private bool TryCompare(LogReader reader, LogExtent extent, long nowMicros)
    {
        RecordHeader limit = extent.Limit;
        if (limit.Index.Value < _bucketEnd.Index)
        {
            if (nowMicros < _dueMicros)
                return false;
            CompareLast(limit, nowMicros);
            // With a full disk it catches up only by removing what another Logger has uploaded.
            ulong reached = FolderListing.Reach(_listed, new RestorePoint(Math.Max(Uploaded, _oldestBase), 0)).Index;
            Next = Math.Min(reached, limit.Index.Value) + 1;
            return false;
        }
        Compare(reader, extent, _bucketEnd.Index, _bucketEnd.Chain);
        // Retention has deleted the log before the oldest base, or no restore could use it.
        Next = Math.Max(Next, _oldestBase + 1);
        _run =
            new UploadedRun(Math.Max(extent.First.Value - 1, _oldestBase), new RestorePoint(Uploaded, 0), _listing);
        SkipListed();
        _listed.TrimExcess();
        _run = _run with { Ahead = [.. _listed] };
        _isCompared = true;
        return true;
    }

    // A cluster that was set back may never reach the end of the bucket.
    private void CompareLast(RecordHeader limit, long nowMicros)
    {
        _dueMicros = nowMicros + options.EveryMicros;
        ulong index = limit.Index.Value;
        LogObject records = _listed.FirstOrDefault(one => one.First <= index && index <= one.Last);
        if (records == default || records.Read(folder) is not { } bytes)
            return;
        if (RecordCodec.Header(records.From(bytes, index)).Chain != limit.Chain)
            throw StopAtOtherHistory(index);
    }

    private void Compare(LogReader reader, LogExtent extent, ulong index, ulong chain)
    {
        if (index == 0 || index + 1 < extent.First.Value || index > extent.Limit.Index.Value)
            return;
        RecordHeader own = reader.HeaderAt(extent, new LogIndex(index)) ?? throw Moved();
        if (own.Chain != chain)
            throw StopAtOtherHistory(index);
    }

    private void SkipListed()
    {
        while (_listed.TryPeek(out LogObject records) && records.First <= Next)
            Pass(_listed.Dequeue());
    }

    private void Pass(LogObject records)
    {
        if (records.Last < Next)
            return;
        Next = records.Last + 1;
        _run = _run! with { Last = new RestorePoint(records.Last, records.TimeMicros) };
    }

    private void Upload(LogReader reader, LogExtent extent, ulong last)
    {
        _records.ResetWrittenCount();
        Read(reader, extent, Next, last, options.ObjectBytes, _records);
        LogObject records = LogObject.Of(_records.WrittenSpan, Next) ?? throw new IOException(
            $"the records from index {Next} on in {directory.Location} do not continue each other");
        folder.PutVerified(records.Key, _records.WrittenMemory);
        Interlocked.Add(ref _uploadedBytes, records.Bytes);
        Pass(records);
    }

    // It stops at the last index, or soon after a length.
    private void Read(
        LogReader reader, LogExtent extent, ulong first, ulong last, int bytes, ArrayBufferWriter<byte> into)
    {
        var until = new LogIndex(last + 1);
        for (var from = new LogIndex(first); from < until && into.WrittenCount < bytes;)
        {
            ReadOnlySpan<byte> read = reader.Read(extent, from, until, Math.Min(ReadBytes, bytes), out from);
            if (read.IsEmpty)
                throw Moved();
            into.Write(read);
        }
    }

    private IOException Moved() => new($"a file of the log in {directory.Location} was moved while it was read");
}
