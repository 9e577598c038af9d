using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>
/// The message files of a replica: writes what is applied, deletes what is trimmed, and knows which extents it holds.
/// Every call needs the lock of the state.
/// </summary>
internal sealed class MessageStore : IMessageSink, IScrubbedFiles
{
    private const long LookMicros = 250_000;

    // A write costs about the same whether it has one message or fifty. So the delay grows with the number of files, up
    // to a limit.
    private const int FilesPerDelay = 10;
    private const int DelaysMax = 20;

    private readonly ReplicaOptions _options;
    private readonly TopicPort _port;
    private readonly TopicState _state;
    private readonly RecordLog _log;
    private readonly TopicDisk _disk;
    private readonly MessageFlush _flush;
    private readonly MessageWriteBack _writeBack;
    private readonly PieceWriter _pieces;
    private readonly LargeBatches _large;
    private readonly FreeSpaceProbe _freeSpace;
    private readonly IDiskExecutor _reader;
    private readonly IClock _clock;
    private readonly ILogger _logger;

    // How much of each extent is here without a hole, in its file or on the way there. It may be more than the state
    // describes: after a restart, or before a fetched snapshot is installed.
    private readonly Dictionary<ExtentKey, int> _held;
    private readonly TrimmedFiles _trimmed;
    private List<ExtentKey> _garbage = [];
    private List<Action> _afterWrite = [];
    private bool _isWriting;
    private bool _isDiskFull;
    private bool _hasToldOfLinks;
    private long _unwrittenSinceMicros;
    private long _retryAtMicros;
    private long _lookAtMicros;
    private long _freeBytes;

    /// <summary>Finds out which files are there. The state is that of the snapshot.</summary>
    public MessageStore(
        ReplicaContext replica, TopicPort port, TopicState state, TopicDisk disk, TrimmedFiles trimmed)
    {
        (ReplicaOptions options, IClock clock, ILogger logger) = (replica.Options, replica.Clock, replica.Logger);
        (_trimmed, _reader) = (trimmed, replica.Ports.Reader ?? replica.Log.Reader);
        (_freeSpace, _freeBytes) = (new FreeSpaceProbe(port.Storage), port.Storage.FreeBytes);
        (_options, _port, _state, _disk, _clock, _logger) = (options, port, state, disk, clock, logger);
        _log = replica.Log;
        Cache = new BatchCache(port.BlockBytes, port.CacheBytes);
        Limits = new BacklogLimits(port.CacheBytes);
        Writer = port.Files.Add(new ExtentWriter(port.Storage, port.OpenFilesMax, options.Incarnation));
        Reclaimer = new SegmentReclaimer(replica, port, Writer.Places, trimmed, disk) { Damaged = NoteDamaged };
        _large = new LargeBatches(replica, port, this);
        _pieces = new PieceWriter(Writer);
        _writeBack = new MessageWriteBack(Writer.Files, disk, port.WriteBackBytes);
        _flush = new MessageFlush(options.ClusterId, port.Storage, Writer.Files, disk);
        Dictionary<ExtentKey, int> flushed = HeldFile.Load(port.Storage, options.ClusterId);
        _held = [];
        foreach (ExtentKey key in ExtentKey.In(port.Storage).Where(key => !state.IsTrimmed(key)))
        {
            if (flushed.TryGetValue(key, out int bytes))
                _held[key] = bytes;
        }
        // Reading all places would delay the start, so the scrub compares the lengths of their extents.
        HashSet<ExtentKey> withPlaces = [.. Writer.Places.Use.Unread];
        foreach ((ExtentKey key, int bytes) in flushed.Where(listed => !state.IsTrimmed(listed.Key)))
        {
            // A missing file is no cause for a warning yet: a trim after the snapshot may have deleted it.
            if (!_held.ContainsKey(key))
                _flush.Forget(key);
            else if (!withPlaces.Contains(key) && ExtentReader.LengthOf(port.Storage, key) < bytes)
                NoteDamaged(key);
        }
        MayLack = state.LastId != 0;
    }

    /// <summary>The newest batches.</summary>
    public BatchCache Cache { get; }

    /// <summary>How much of them may wait for the disk.</summary>
    public BacklogLimits Limits { get; }

    /// <summary>Only for work that <see cref="TopicDisk"/> runs.</summary>
    public ExtentWriter Writer { get; }

    /// <summary>Knows and bounds the space of linked segments.</summary>
    public SegmentReclaimer Reclaimer { get; }

    /// <summary>Extents that no source could complete. Their valid batches are served all the same.</summary>
    public HashSet<ExtentKey> Incomplete { get; } = [];

    /// <summary>Tells the streams to Loggers what has changed.</summary>
    public MarkSets Marks { get; } = new();

    /// <summary>Lets those streams refer to records. It stays empty while the cluster has no Logger.</summary>
    public BatchOrigins Origins { get; } = new();

    /// <summary>Called for each batch that is appended, with its length.</summary>
    public Action<ExtentKey, int>? Appended { get; set; }

    /// <summary>False when all extents of the state are known to be held.</summary>
    public bool MayLack { get; set; }

    /// <summary>How much of the extents of the state is not here.</summary>
    public ulong MissingBytes =>
        MayLack ? (ulong)_state.Extents.Sum(extent => Math.Max(0L, extent.Bytes - HeldOf(extent.Key))) : 0;

    /// <summary>Whether more may be applied.</summary>
    public bool HasRoom => Cache.UnwrittenBytes < Limits.ApplyBytes;

    /// <summary>Whether the disk is so far behind that more publishes would soon pause applying.</summary>
    public bool IsBehind => Cache.UnwrittenBytes > Limits.PublishBytes;

    /// <summary>Whether it <see cref="IsBehind"/>, or is still writing a large commit.</summary>
    public bool IsBusy => Cache.UnwrittenBytes > Limits.BulkBytes;

    /// <summary>The extents that were trimmed, and whose files are still here.</summary>
    public IEnumerable<Extent> Trimmed => _trimmed.Extents;

    /// <summary>Free space of the disk, a moment ago.</summary>
    public long FreeBytes
    {
        get
        {
            MeasureFreeSpace();
            return _freeBytes;
        }
    }

    /// <summary>Whether the last write has failed for lack of space.</summary>
    public bool IsDiskFull => _isDiskFull;

    /// <summary>Whether publishes would take space that the log needs.</summary>
    public bool IsShortOfSpace => !HasFree(_port.ReserveBytes);

    /// <summary>The room for messages. What the replica gives up when the disk fills counts as free.</summary>
    public Headroom Headroom
    {
        get
        {
            long freeBytes = Math.Min(FreeBytes, long.MaxValue / 2) - Cache.UnwrittenBytes
                - _state.Transactions.StagedBytes;
            long yieldingBytes = _trimmed.Bytes + IndexBytes + YieldingLogBytes;
            return new Headroom(_port.HeadroomBytes, freeBytes + yieldingBytes - _port.ReserveBytes);
        }
    }

    /// <summary>Whether large batches are written twice because the file system refuses hard links.</summary>
    public bool IsLinkRefused => Writer.Places.HasLinkFailed && !_isDiskFull;

    /// <summary>Whether files are about to be deleted.</summary>
    public bool IsFreeingSpace => _trimmed.Count + _garbage.Count > 0 || Reclaimer.IsFreeing || IndexBytes > 0;

    /// <summary>The space that the index of keys gives up before anything else is refused or dropped.</summary>
    public long IndexBytes
    {
        private get;
        set
        {
            // Until the next measurement, what the index has just freed would count neither as its own nor as free.
            if (value < field)
            {
                _freeBytes += Math.Min(field - value, long.MaxValue - Math.Max(0, _freeBytes));
                _freeSpace.Invalidate();
            }
            field = value;
        }
    }

    /// <summary>How far the free space may fall before publishes are refused, or a Logger misses files.</summary>
    public long SpareBytes
    {
        get
        {
            if (_isDiskFull)
                return 0;
            long freeBytes = FreeBytes - Cache.UnwrittenBytes - _state.Transactions.StagedBytes;
            return _state.IsArchived ? _trimmed.SpareOf(freeBytes) : freeBytes - _port.ReserveBytes;
        }
    }

    /// <summary>Whether it has no files, and nothing to do.</summary>
    public bool IsUnused => _state.LastId == 0 && _held.Count == 0 && _garbage.Count == 0;

    // A cut leaves the newest segments, and frees none that large batches keep.
    private long YieldingLogBytes => !_port.SharesDisk ? 0 : Math.Max(
        0, _log.BytesBetween(_log.FirstIndex, _log.LastIndex.Next) - (2 * _log.SegmentBytes) - Reclaimer.UsedBytes);

    /// <summary>Whether publishes to a topic are refused for lack of space.</summary>
    public bool LacksSpaceFor(Topic topic) => IsShortOfSpace || Headroom.Refuses(topic);

    /// <summary>How much of an extent is here.</summary>
    public int HeldOf(ExtentKey key) => _held.GetValueOrDefault(key);

    /// <summary>Whether some space is free once all batches are written, also those of open transactions.</summary>
    public bool HasFree(long bytes) =>
        !_isDiskFull && FreeBytes - Cache.UnwrittenBytes - _state.Transactions.StagedBytes >= bytes;

    /// <summary>A transaction has committed. It may exceed the cache, and has freed as much memory as it takes.
    /// </summary>
    public void NoteCommit(long bytes)
    {
        Limits.NoteCommit(bytes);
        _trimmed.NoteCommit(bytes);
    }

    /// <summary>How much of a file a reader at an offset needs; null if it must go to another node.</summary>
    public int? ReadableBytes(Extent extent, ulong offset)
    {
        int bytes = Cache.PositionAfter(extent.Key, offset) ?? extent.Bytes;
        return HeldOf(extent.Key) >= bytes || Incomplete.Contains(extent.Key) ? bytes : null;
    }

    /// <summary>How much of an extent must be in its file.</summary>
    public int WrittenOf(Extent extent) =>
        Math.Min(Math.Min(extent.Bytes, HeldOf(extent.Key)), Cache.UnwrittenFrom(extent.Key) ?? int.MaxValue);

    /// <inheritdoc/>
    public IEnumerable<(ExtentKey Key, int Bytes)> ListExtents() => _state.Extents.Select(one => (one.Key, one.Bytes));

    /// <inheritdoc/>
    public ExtentPrefix ContentOf(ExtentKey key)
    {
        // What is not written yet is in the log, and what is known to be damaged is being repaired.
        Extent? extent = _state.Find(key);
        int bytes = extent is null ? 0 : WrittenOf(extent);
        return bytes == extent?.Bytes
            ? ExtentPrefix.Of(extent.Describe())
            : ExtentPrefix.Empty(key) with { Bytes = bytes };
    }

    /// <summary>The file of an extent was verified up to a length.</summary>
    public void NoteHeld(ExtentKey key, int bytes)
    {
        Incomplete.Remove(key);
        if (_state.IsTrimmed(key))
            NoteWritten(key);
        else
            _held[key] = Math.Max(bytes, HeldOf(key));
    }

    /// <summary>A repair has written to a file, which must go again if its extent was trimmed meanwhile.</summary>
    public void NoteWritten(ExtentKey key)
    {
        if (_state.IsTrimmed(key) && !Trimmed.Any(extent => extent.Key == key))
            _garbage.Add(key);
    }

    /// <summary>The file of an extent is not what it should be.</summary>
    public void NoteDamaged(ExtentKey key)
    {
        if (!_held.Remove(key))
            return;
        _flush.Forget(key);
        // At once: a repair covers what was appended so far, and later batches must not go into a removed file.
        _disk.Run(() => Writer.Adopt(key), _ => { });
        MayLack = true;
        _logger.ExtentDamaged(_options.Id, PathOf(key));
    }

    /// <summary>Where the file of an extent is, for people.</summary>
    public string PathOf(ExtentKey key) => Path.Combine(_port.Storage.Location, key.FileName);

    /// <inheritdoc/>
    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        _state.CheckLocked();
        (int held, int end) = (HeldOf(key), position + header.Length + messages.Length);
        BatchSource source = _large.IsLarge(messages.Length) ? copies.InLog : default;
        Appended?.Invoke(key, end - position);
        Marks.MarkPartition(key.Files, key.Partition);
        if (_state.IsArchived && copies.Origin.IsKnown)
            Origins.Add(key, position, copies.Origin);
        if (end <= held)
            return;
        if (position == held)
            _held[key] = end;
        else
            MayLack = true;
        if (!Cache.HasUnwritten)
            _unwrittenSinceMicros = _clock.MonotonicMicros;
        Cache.Add(key, position, header, messages, copies.InMemory, source, _large.TryBorrow(source, messages));
        _trimmed.NoteAppend(end - position);
    }

    /// <inheritdoc/>
    public void Remove(Extent extent, LogIndex index)
    {
        if (HeldOf(extent.Key) < extent.Bytes)
            _trimmed.NoteIncomplete(index);
        _held.Remove(extent.Key);
        Incomplete.Remove(extent.Key);
        _trimmed.Add(extent, index, _clock.MonotonicMicros + _port.GraceMicros);
    }

    /// <inheritdoc/>
    public void NoteTrim(Partition partition) => Marks.MarkPartition(partition.Topic.Files, partition.Number);

    /// <inheritdoc/>
    public void NoteTopicChange() => Marks.MarkCatalog();

    /// <summary>Calls back when all batches that were appended so far are in their files.</summary>
    public void AfterWrite(Action done) => _afterWrite.Add(done);

    /// <summary>Calls back when they are durable, too, and a start will know that.</summary>
    public void AfterFlush(Action done) => _flush.After(done);

    /// <summary>Hands the disk what is due.</summary>
    /// <param name="durable">The last index that is durable in this node's log, and stored as committed.</param>
    /// <param name="applied">The last index that was applied.</param>
    public void Work(LogIndex durable, LogIndex applied)
    {
        _state.CheckLocked();
        // A result that waited for the next question could be hours old by then.
        if (_freeSpace.IsUnderWay)
            MeasureFreeSpace();
        Limits.NoteBacklog(Cache.UnwrittenBytes);
        if (_flush.TryBegin(_held))
            AfterWrite(_flush.Run);
        if (_isWriting)
            return;
        long now = _clock.MonotonicMicros;
        _writeBack.Work(now);
        // A file that a Logger waits for must not go for space that linked segments waste, or that the index takes.
        while (_trimmed.Count > 0
            && _trimmed.TakeDeletable(durable, now, ReachableFreeBytes(), IsShortOfSpace) is { } key)
            _garbage.Add(key);
        if (_garbage.Count > 0 || IsWriteDue(now))
            Write();
        if (Reclaimer.IsDue(now))
        {
            LogIndex current = Cache.FirstUnwritten is { IsKnown: true } waiting ? waiting.Index : applied;
            Reclaimer.Begin(current, FreeBytes, IsShortOfSpace);
        }
    }

    private long ReachableFreeBytes() =>
        Math.Min(Reclaimer.ReachableOf(FreeBytes), long.MaxValue - IndexBytes) + IndexBytes;

    private void MeasureFreeSpace()
    {
        if (_clock.MonotonicMicros >= _lookAtMicros && _freeSpace.TryMeasure(_reader, out long freeBytes))
            (_freeBytes, _lookAtMicros) = (freeBytes, _clock.MonotonicMicros + LookMicros);
    }

    private bool IsWriteDue(long now)
    {
        if (_isDiskFull)
            return (_afterWrite.Count > 0 || Cache.HasUnwritten) && now >= _retryAtMicros;
        if (_afterWrite.Count == 0 && _large.AwaitsLog(Cache.FirstUnwritten))
            return false;
        int files = Cache.UnwrittenExtents;
        long bytesMax = Math.Clamp(2L * files * _port.BlockBytes, _port.CacheBytes / 16, _port.CacheBytes / 4);
        long delayMicros = _port.WriteMicros * Math.Clamp(files / FilesPerDelay, 1, DelaysMax);
        return _afterWrite.Count > 0 || Cache.UnwrittenBytes >= bytesMax
            || (Cache.HasUnwritten && now - _unwrittenSinceMicros >= delayMicros);
    }

    private void Write()
    {
        (List<ExtentKey> garbage, List<Action> written) = (_garbage, _afterWrite);
        (_garbage, _afterWrite, _isWriting) = ([], [], true);
        BatchCache.Piece[] pieces = TakePieces(garbage, mayWait: written.Count == 0);
        _unwrittenSinceMicros = _clock.MonotonicMicros;
        List<ExtentKey> cut = [];
        _disk.Run(() => WriteFiles(garbage, pieces, cut), hasRoom =>
        {
            _isWriting = false;
            if (!hasRoom && !_isDiskFull)
                _logger.MessagesWithoutRoom(_options.Id);
            _isDiskFull = !hasRoom;
            if (IsLinkRefused && !_hasToldOfLinks)
            {
                _hasToldOfLinks = true;
                _logger.LinkRefused(_options.Id, _port.Storage.Location);
            }
            if (garbage.Count > 0)
            {
                _lookAtMicros = 0;
                _freeSpace.Invalidate();
            }
            cut.ForEach(NoteDamaged);
            if (Array.Exists(pieces, piece => piece.InLog is not null))
                Reclaimer.NoteUse();
            if (hasRoom)
            {
                long backlogBytes = Cache.UnwrittenBytes;
                Cache.NoteWritten(pieces);
                Limits.NoteWritten(backlogBytes - Cache.UnwrittenBytes);
                written.ForEach(done => done());
                return;
            }
            // The next attempt must not create the deleted files again.
            HashSet<ExtentKey> gone = [.. garbage];
            Cache.NoteWritten([.. pieces.Where(piece => gone.Contains(piece.Block.Key))]);
            _retryAtMicros = _clock.MonotonicMicros + LookMicros;
            _afterWrite.AddRange(written);
        });
    }

    // The pieces of files that are deleted now must not wait, or they would create those files again.
    private BatchCache.Piece[] TakePieces(List<ExtentKey> garbage, bool mayWait)
    {
        BatchCache.Piece[] all = Cache.TakeUnwritten();
        int ready = all.TakeWhile(piece => !(mayWait && _large.AwaitsLog(piece.Block.Source))).Count();
        HashSet<ExtentKey> gone = [.. garbage];
        return [.. all.Where((piece, at) => at < ready || gone.Contains(piece.Block.Key)).Select(_large.Locate)];
    }

    // Files are deleted first, since that may be what makes room.
    private void WriteFiles(List<ExtentKey> garbage, BatchCache.Piece[] pieces, List<ExtentKey> cut)
    {
        garbage.ForEach(Writer.Delete);
        HashSet<ExtentKey> gone = [.. garbage];
        foreach (IGrouping<ExtentKey, BatchCache.Piece> file in pieces.GroupBy(piece => piece.Block.Key))
        {
            if (!gone.Contains(file.Key))
                _pieces.Write(file.Key, [.. file], cut);
        }
        _writeBack.Limit();
    }
}
