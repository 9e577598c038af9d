using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// The replicated log of one node: in memory at its end, in segment files on disk; hard state beside it. Owned by the
/// loop's thread; disk work goes to the executor in the order in which it is asked for here.
/// </summary>
internal sealed class RecordLog : ILogSizes, IDisposable
{
    // What the mark of a batch takes.
    private const long NothingReserved = BatchMark.SizeBytes;

    private readonly LogOptions _options;
    private readonly IDiskExecutor _executor;
    private readonly SegmentCatalog _catalog;
    private readonly SegmentPreparer _preparer;
    private readonly SegmentRemover _remover;
    private readonly SegmentWriter _writer;
    private readonly HardStateFile _hardState;
    private readonly BatchPlanner _planner;
    private readonly DiskBatch _batch;
    private readonly MemoryTail _tail;
    private readonly ColdReader _cold;
    private readonly PendingQueue _queue = new();
    private RecordHeader _last;
    private RecordHeader _durable;
    private HardState _queuedState;
    private long _hardStatesQueued;
    private long _hardStatesDurable;
    private RecordHeader? _cut;
    private bool _underWay;
    private bool _failed;
    private LogExtent? _extent;
    private long _extentVersion = -1;
    private ulong _extentPlacesUntil;

    private RecordLog(
        SegmentCatalog catalog, IDiskExecutor executor, LogOptions options, HardStateFile hardState,
        LogRecovery recovery)
    {
        _catalog = catalog;
        _executor = executor;
        _options = options;
        _hardState = hardState;
        Base = recovery.Base;
        _last = _durable = recovery.Last;
        _preparer = new SegmentPreparer(catalog.Storage, executor, options);
        _remover = new SegmentRemover(catalog.Storage, executor, options);
        _writer = new SegmentWriter(catalog.Storage);
        _planner = new BatchPlanner(catalog, _preparer);
        _planner.ContinueBehind(catalog.Segments.Count > 0 ? catalog.Segments[^1] : null, recovery.Last);
        _batch = new DiskBatch(_writer, hardState);
        _tail = new MemoryTail(options, recovery.Last.Index.Next);
        _cold = new ColdReader(catalog, options.ChunkBytes);
        Skipped = new SegmentCheck(catalog);
        Recovered = new RecoveredState(hardState.Recovered, recovery.Entries, Before: recovery.Base.Term);
        HardStateNumber = DurableHardStateNumber = hardState.Sequence;
        (_queuedState, DurableStarts) = (hardState.Recovered, hardState.Starts);
        RecoveryNotes = recovery.Notes;
    }

    /// <summary>Opens a log that may begin anywhere and is not repaired.</summary>
    /// <exception cref="LogCorruptionException">A record that was acknowledged is damaged.</exception>
    public static RecordLog Open(
        IStorage storage, IDiskExecutor executor, LogOptions options, Guid clusterId,
        RecordHeader startAfter = default, RecordHeader? snapshot = null) => TryOpen(
            storage, executor, options,
            new LogOpening { ClusterId = clusterId, StartAfter = startAfter, Snapshot = snapshot },
            out DamagedLog? damaged) ?? throw damaged!.Holes[0].Damage;

    /// <summary>Recovers a log from a directory, or starts one in an empty directory.</summary>
    /// <param name="storage">The directory.</param>
    /// <param name="executor">Runs the disk work; stopped before the log is disposed.</param>
    /// <param name="options">Settings.</param>
    /// <param name="opening">What is expected of it.</param>
    /// <param name="damaged">What is to be repaired before it can be opened, where the answer is null.</param>
    /// <exception cref="LogCorruptionException">It is damaged, and no other node can help.</exception>
    public static RecordLog? TryOpen(
        IStorage storage, IDiskExecutor executor, LogOptions options, LogOpening opening, out DamagedLog? damaged)
    {
        options.Validate();
        HardStateFile hardState = LogStart.OpenHardState(storage, opening, out string? note);
        var catalog = new SegmentCatalog(storage, opening.ClusterId);
        RecordLog? log = null;
        try
        {
            LogRecovery recovery = LogStart.Recover(catalog, opening, hardState);
            if ((damaged = recovery.Damaged) is not null)
                return null;
            if (note is not null)
                recovery.Notes.Add(note);
            recovery.Notes.AddRange(storage.Notes);
            log = new RecordLog(catalog, executor, options, hardState, recovery);
            log._preparer.Adopt();
            log._preparer.Work(urgent: false);
            return log;
        }
        finally
        {
            if (log is null)
                hardState.Dispose();
        }
    }

    /// <summary>What the disk held, for the core.</summary>
    public RecoveredState Recovered { get; }

    /// <summary>
    /// Number of the hard state that was there when the log was opened. It rises with each write of the hard
    /// state.
    /// </summary>
    public ulong HardStateNumber { get; }

    /// <summary>Number of the newest hard state that is durable. Each new segment raises it, too.</summary>
    internal ulong DurableHardStateNumber { get; private set; }

    /// <summary>What is stored about starts with that hard state; null: nothing.</summary>
    internal StartRecord? DurableStarts { get; private set; }

    /// <summary>What the previous process has stored with its hard state; null: nothing.</summary>
    internal RunRecord? PreviousRun => _hardState.PreviousRun;

    /// <summary>See <see cref="LagSkip"/>; 0 if none is known.</summary>
    internal long LagSkippedAtMicros => _hardState.LagSkippedAtMicros;

    /// <summary>The jumps over pauses that this node has made or heard of.</summary>
    internal PauseJumps Jumps => _hardState.Jumps;

    /// <summary>The mark that was stored last; null if there is none.</summary>
    internal BootMark? Boot => _hardState.Boot;

    /// <summary>Verifies the segments that the start has skipped. The log is not cut before that is complete.</summary>
    internal SegmentCheck Skipped { get; }

    /// <summary>
    /// Reads old records for <see cref="TryLoad(LogIndex, LogIndex)"/>, and measures the free space. By default the
    /// calling thread does, and waits.
    /// </summary>
    internal IDiskExecutor Reader { get; set; } = new InlineDiskExecutor();

    /// <summary>Where the directory is, for messages.</summary>
    internal string Location => _catalog.Storage.Location;

    /// <summary>Sentences about what recovery found, such as a torn last write, for the node's log of events.</summary>
    public IReadOnlyList<string> RecoveryNotes { get; }

    /// <summary>First index that is kept; one behind the last while the log is empty.</summary>
    public LogIndex FirstIndex => Base.Index.Next;

    /// <summary>
    /// The record before the first one: of it only index, term, chain and time are known. Index 0 and nothing else
    /// where the log begins at the beginning.
    /// </summary>
    public RecordHeader Base { get; private set; }

    /// <summary>Last index, durable or not.</summary>
    public LogIndex LastIndex => _last.Index;

    /// <summary>Chain value of the last record; 0 before the first.</summary>
    public ulong LastChain => _last.Chain;

    /// <summary>Time of the last record; 0 before the first.</summary>
    public long LastTimeMicros => _last.TimeMicros;

    /// <summary>Last index that is durable.</summary>
    public LogIndex DurableIndex => _durable.Index;

    /// <summary>Bytes of records that are not durable yet.</summary>
    public long PendingBytes => _queue.Bytes + (_underWay ? _batch.Bytes : 0);

    /// <summary>The bytes of all batches that were handed to the disk since the log was opened.</summary>
    internal long WrittenBytes { get; private set; }

    /// <summary>The memory that it holds for the newest records.</summary>
    internal long HeldBytes => _tail.HeldBytes;

    /// <summary>Has flushes measured from the next one on.</summary>
    /// <param name="clock">Monotonic time in microseconds; called by the disk's thread.</param>
    public void MeasureBy(Func<long> clock) => _batch.Clock = clock;

    /// <summary>How long the disk took for the last batch that it has finished.</summary>
    public long LastFlushMicros { get; private set; }

    /// <summary>Whether the disk's thread has a batch of records or votes.</summary>
    public bool IsWriting => _underWay;

    /// <summary>For how long that batch has made no progress; 0 without one.</summary>
    internal long StalledMicros => _underWay && !_batch.IsFinished ? _batch.StepMicros : 0;

    /// <summary>Whether the disk has work of ours.</summary>
    public bool IsBusy => _underWay || _remover.IsBusy;

    /// <summary>Whether entries can be appended now; false while the disk is full or too much waits for it.</summary>
    public bool HasRoom(long bytes) => HasRoom(bytes, _options.ReservedBytes);

    /// <summary>
    /// Whether entries of a leader can be appended now. A full disk takes somewhat more of them than <see
    /// cref="HasRoom(long)"/> lets a leader accept, so that others of its size can follow; and to the very last those
    /// without which no leader answers reads: the empty one of its term, and configurations.
    /// </summary>
    /// <param name="records">Whole records, verified.</param>
    public bool HasRoomFor(ReadOnlySpan<byte> records) => HasRoom(
        records.Length, IsDiskFull && !HoldsCommand(records) ? NothingReserved : _options.ReservedBytes / 2);

    /// <summary>Whether the device has no room for another segment.</summary>
    public bool IsDiskFull => _preparer.IsFull;

    /// <summary>Bytes of proposals that a full disk still takes; unlimited while it is not full.</summary>
    internal long RoomBytes => !IsDiskFull ? long.MaxValue
        : _catalog.Storage.KeepsRoom ? _planner.RoomBytes - _queue.Bytes - _options.ReservedBytes : 0;

    /// <summary>Whether a record without a payload fits, leaving half of the reserve of a full disk.</summary>
    internal bool HasRoomForEmptyEntry => HasRoom(RecordHeader.SizeBytes, _options.ReservedBytes / 2);

    /// <summary>Whether files of segments that were cut off are still on the disk.</summary>
    internal bool IsRemoving => _remover.HasWork;

    /// <summary>
    /// What the disk's work waits for until others give it back, in words; null: nothing. It is no failure.
    /// </summary>
    public string? WaitsFor => _executor.WaitsFor;

    /// <summary>Most bytes of a payload.</summary>
    public int PayloadBytesMax => _options.PayloadBytesMax;

    /// <summary>Size of a segment, reserved before it is written to.</summary>
    public long SegmentBytes => _options.SegmentSizeBytes;

    /// <summary>To be called now and then: prepares the next segment, and looks for room on a full disk.</summary>
    /// <param name="nowMicros">Any clock that does not fall.</param>
    public void MaintainRoom(long nowMicros)
    {
        if (_failed)
            return;
        _preparer.Tick(nowMicros, _underWay, LastFlushMicros);
        _preparer.Retry(nowMicros, Reader);
        _remover.Work(nowMicros, IsDiskFull);
        Pump();
    }

    /// <summary>Queues a hard state; durable before anything queued later.</summary>
    /// <returns>How many hard states have been queued since the start, this one included.</returns>
    public long SaveHardState(HardState state)
    {
        _queue.AddHardState(_queuedState = state);
        return ++_hardStatesQueued;
    }

    /// <summary>Queues the last hard state again, to store what was passed to <see cref="Note"/>.</summary>
    internal long SaveHardStateAgain() => SaveHardState(_queuedState);

    /// <summary>Sets what hard states store about starts from now on.</summary>
    internal void Note(StartNotes notes) => _hardState.Note(notes);

    /// <summary>Sets what hard states store for the next process from now on.</summary>
    internal void NoteRun(RunRecord run) => _hardState.NoteRun(run);

    /// <summary>Stores a <see cref="LagSkip"/> if it is new; durable before anything queued later.</summary>
    internal void NoteLagSkip(long atMicros)
    {
        if (atMicros <= LagSkippedAtMicros)
            return;
        _hardState.LagSkippedAtMicros = atMicros;
        SaveHardStateAgain();
    }

    /// <summary>Replaces <see cref="Boot"/>; durable before anything queued later.</summary>
    internal void NoteBoot(BootMark boot)
    {
        _hardState.Boot = boot;
        SaveHardStateAgain();
    }

    /// <summary>Stores the jumps that are new; durable before anything queued later.</summary>
    internal void NoteJumps(IReadOnlyList<TimeJump> jumps)
    {
        PauseJumps all = Jumps.With(jumps);
        if (all == Jumps)
            return;
        _hardState.Jumps = all;
        SaveHardStateAgain();
    }

    /// <summary>Drops entries from an index on, in memory at once, on disk in order.</summary>
    public void Truncate(LogIndex from)
    {
        Check.That(from >= FirstIndex, "nothing is kept before the first index");
        if (from > _last.Index)
            return;
        RecordHeader kept = HeaderAt(from.Previous);
        _tail.Truncate(from.Value);
        _cold.Clear();
        _last = kept;
        // What is under way may be of entries just dropped: its completion must not speak for others that will stand
        // at the same place.
        if (_durable.Index >= from)
            _durable = kept;
        if (_underWay && (_cut is not { } cut || cut.Index > kept.Index))
            _cut = kept;
        _queue.AddTruncate(kept);
    }

    /// <summary>Encodes and appends one entry of the leader.</summary>
    /// <param name="term">Its term.</param>
    /// <param name="kind">What the payload is.</param>
    /// <param name="timeMicros">Leader's clock; raised to the previous record's time where it is behind.</param>
    /// <param name="payload">Copied.</param>
    public LogIndex Append(Term term, RecordKind kind, long timeMicros, ReadOnlySpan<byte> payload) =>
        Append(term, kind, 0, timeMicros, payload);

    /// <summary>Appends a command of some version, see <see cref="RecordHeader.CommandVersion"/>.</summary>
    /// <remarks>Its payload is the envelope, if there is one, followed by the body.</remarks>
    internal LogIndex Append(
        Term term, RecordKind kind, byte commandVersion, long timeMicros, ReadOnlySpan<byte> body,
        ReadOnlySpan<byte> envelope = default)
    {
        int payloadBytes = envelope.Length + body.Length;
        Check.That(payloadBytes <= _options.PayloadBytesMax, "a payload is larger than the log takes");
        Check.That(term >= _last.Term, "terms never fall along the log");
        int length = RecordHeader.SizeBytes + payloadBytes;
        long time = Math.Max(timeMicros, _last.TimeMicros);
        LogIndex index = _last.Index.Next;
        TailChunk chunk = _tail.Allocate(length);
        int start = chunk.Used;
        ulong chain = RecordCodec.Encode(
            chunk.Bytes.AsSpan(start, length), index, term, _last.Chain, time, kind, commandVersion, envelope, body);
        Added(chunk, start, new RecordHeader(payloadBytes, index, term, chain, time, kind)
        {
            CommandVersion = commandVersion,
        });
        return index;
    }

    /// <summary>Appends records received from a leader, already verified by <see cref="RecordReader"/>.</summary>
    /// <param name="records">
    /// Whole records; the first has index <see cref="LastIndex"/> + 1 and continues its chain. Copied.
    /// </param>
    /// <exception cref="LogCorruptionException">
    /// The chain does not continue: the logs differ where Raft says they match.
    /// </exception>
    public void AppendRecords(ReadOnlySpan<byte> records)
    {
        bool isFirst = true;
        while (records.Length > 0)
        {
            string? error = RecordCheck.Shape(records, _last.Index.Next);
            Check.That(error is null, "records are appended that were not verified or do not follow");
            ReadOnlySpan<byte> record = records[..(int)RecordCodec.Length(records)];
            TailChunk chunk = _tail.Allocate(record.Length);
            int start = chunk.Used;
            Span<byte> copy = chunk.Bytes.AsSpan(start, record.Length);
            if (!isFirst)
                record.CopyTo(copy);
            else if (RecordCheck.Continues(record, _last, RecordCodec.CopyAndChain(_last.Chain, record, copy))
                is string wrong)
                throw new LogCorruptionException(
                    $"Record {_last.Index.Next} from the leader does not fit the log in {_catalog.Storage.Location}: "
                    + $"{wrong}. The two logs differ where they must be equal, so one of them is damaged or comes from "
                    + "an older copy. Keep this data directory: it may hold the only copy of acknowledged writes. Then "
                    + "replace the node and start it with an empty one.");
            isFirst = false;
            RecordHeader header = RecordCodec.Header(record);
            if (TimeNote.Read(header.Kind, record[RecordHeader.SizeBytes..]) is { } note)
            {
                NoteLagSkip(note.LagSkippedAtMicros);
                NoteJumps(note.Jumps.All);
            }
            Added(chunk, start, header);
            records = records[record.Length..];
        }
    }

    /// <summary>Hands everything queued to the disk as one batch, unless one is under way (group commit).</summary>
    public void Flush()
    {
        if (_underWay || _failed || _queue.Count == 0)
            return;
        _batch.Clear();
        _planner.Plan(_queue, _batch, _tail);
        // A plan without an operation still counts: a truncation alone is final on disk with the next append.
        if (_batch.Operations.Count == 0 && _planner.IsBlocked)
        {
            if (_preparer.Work(urgent: true))
                Flush(); // that the file has become ready is said once
            return;
        }
        _underWay = true;
        WrittenBytes += _batch.Bytes;
        _executor.Post(_batch);
        _preparer.Work(_planner.IsBlocked);
    }

    /// <summary>Takes the next finished batch. After the last one of a busy disk, call <see cref="Flush"/>.</summary>
    public bool TryTakeCompletion(out LogCompletion completion)
    {
        completion = default;
        if (_failed)
            return false;
        Pump();
        _cold.TakeFinished();
        Exception? error = _preparer.Error ?? _remover.Error;
        if (_underWay && _batch.IsFinished)
        {
            error ??= _batch.Error;
            LastFlushMicros = _batch.Micros;
            _underWay = false;
            _batch.ReleaseMemory(_tail);
            if (error is null)
            {
                _durable = _cut is { } cut && cut.Index < _batch.Last.Index ? cut : _batch.Last;
                _hardStatesDurable = _batch.HardStates;
                DurableHardStateNumber = _batch.HardStateNumber;
                DurableStarts = _hardState.Starts;
            }
            _cut = null;
        }
        else if (error is null)
        {
            return false;
        }
        _failed = error is not null;
        completion = new LogCompletion(_durable.Index, _durable.Term, _hardStatesDurable, error);
        return true;
    }

    /// <inheritdoc/>
    public LogIndex Fit(LogIndex from, LogIndex until, long bytesMax, out long bytes)
    {
        CheckRange(from, until);
        if (from.Value >= _tail.First)
        {
            TailChunk chunk = _tail.Find(from.Value);
            int position = (int)(from.Value - chunk.First);
            int end = (int)(Math.Min(until.Value, chunk.Until) - chunk.First);
            int count = chunk.Fit(position, end, bytesMax);
            bytes = chunk.StartOf(position + count) - chunk.StartOf(position);
            return from + (ulong)count;
        }

        ColdBlock block = _cold.Get(from.Value, from.Value + 1, _tail.First);
        ulong reached = block.Fit(from.Value, Math.Min(until.Value, block.Until), bytesMax);
        bytes = block.StartOf(reached) - block.StartOf(from.Value);
        return new LogIndex(reached);
    }

    /// <inheritdoc/>
    public bool IsAtHand(LogIndex from) => from.Value >= _tail.First && from >= FirstIndex;

    /// <inheritdoc/>
    bool ILogSizes.TryLoad(LogIndex from) => TryLoad(from);

    /// <summary>
    /// Whether <see cref="Read"/> of a range, and <see cref="Fit"/> from its first index, need no file if they are
    /// called next. If they do, <see cref="Reader"/> reads the records and wakes the loop, which asks again after
    /// <see cref="TryTakeCompletion"/>.
    /// </summary>
    internal bool TryLoad(LogIndex from, LogIndex until)
    {
        CheckRange(from, until);
        return from.Value >= _tail.First || _cold.TryLoad(from.Value, until.Value, _tail.First, Reader);
    }

    /// <summary>The same for one record, and for whatever <see cref="Fit"/> adds to it.</summary>
    internal bool TryLoad(LogIndex from) => TryLoad(from, from.Next);

    /// <summary>The same for <see cref="HeaderAt"/>.</summary>
    internal bool TryLoadHeader(LogIndex index) => index == _last.Index || index == Base.Index || TryLoad(index);

    /// <summary>
    /// Reads records, from memory or else from the disk. A range that <see cref="Fit"/> answered comes whole; a longer
    /// one may end earlier, after at least one record.
    /// </summary>
    /// <param name="from">First index.</param>
    /// <param name="until">Index behind the last one wanted.</param>
    /// <param name="readUntil">Index behind the last one returned.</param>
    /// <returns>Whole records, contiguous; valid until the next call of any method.</returns>
    public ReadOnlySpan<byte> Read(LogIndex from, LogIndex until, out LogIndex readUntil)
    {
        CheckRange(from, until);
        if (from.Value >= _tail.First)
        {
            TailChunk chunk = _tail.Find(from.Value);
            readUntil = LogIndex.Min(until, new LogIndex(chunk.Until));
            int start = chunk.StartOf((int)(from.Value - chunk.First));
            return chunk.Bytes.AsSpan(start..chunk.StartOf((int)(readUntil.Value - chunk.First)));
        }

        ColdBlock block = _cold.Get(from.Value, until.Value, _tail.First);
        readUntil = LogIndex.Min(until, new LogIndex(block.Until));
        return block.Slice(from.Value, readUntil.Value);
    }

    /// <summary>Header of a record of the log, or <see cref="Base"/> for the index before the first.</summary>
    public RecordHeader HeaderAt(LogIndex index)
    {
        if (index == _last.Index)
            return _last;
        return index == Base.Index ? Base : RecordCodec.Header(Read(index, index.Next, out _));
    }

    /// <summary>
    /// Keeps nothing that lies in whole segments before an index: they are taken out at once, and their files removed,
    /// the oldest first, by the disk in its own time. After an end in between the log begins at one of them.
    /// </summary>
    /// <param name="index">At most the one behind <see cref="DurableIndex"/>.</param>
    /// <returns>Whether <see cref="FirstIndex"/> has risen; not beyond <paramref name="index"/>.</returns>
    public bool CutBefore(LogIndex index)
    {
        Check.That(index <= _durable.Index.Next, "only what is durable is cut off");
        Check.That(Skipped.IsComplete, "no file is removed while it is verified");
        // The segment that stays holds a durable record, so its file is there whatever happens.
        IReadOnlyList<string> names = _catalog.CutBefore(Math.Min(index.Value, _durable.Index.Value));
        if (names.Count == 0)
            return false;
        Base = _catalog.Segments[0].Header.Previous;
        _cold.Clear();
        _remover.Remove(names);
        return true;
    }

    /// <summary>
    /// The largest index for <see cref="CutBefore"/> that leaves a number of bytes on the disk, as far as there are so
    /// many; at least <see cref="FirstIndex"/>.
    /// </summary>
    public LogIndex CutToKeep(long bytes) =>
        LogIndex.Max(FirstIndex, LogIndex.Min(new LogIndex(_catalog.FirstOfLast(bytes)), _durable.Index.Next));

    /// <summary>First index of the oldest segment that holds a record of a time or a later one.</summary>
    public LogIndex FirstSince(long timeMicros) => new(_catalog.FirstSince(timeMicros, FirstIndex.Value));

    /// <summary>
    /// What other threads may read: what is committed and durable. The same object as before when nothing has changed.
    /// </summary>
    /// <param name="commit">Last index that is committed.</param>
    public LogExtent ExtentUpTo(LogIndex commit)
    {
        LogIndex last = LogIndex.Min(commit, _durable.Index);
        bool isSameCatalog = _extentVersion == _catalog.Version;
        if (isSameCatalog && _extent?.Limit.Index == last)
            return _extent;
        RecordHeader limit = last > Base.Index && TryLoadHeader(last) ? HeaderAt(last) : EarlierLimit(last);
        if (isSameCatalog && _extent?.Limit.Index == limit.Index)
            return _extent;
        // The places are written down anew only where the limit has entered another segment, or the segments changed.
        IReadOnlyList<SegmentPlace> places =
            isSameCatalog && limit.Index.Value < _extentPlacesUntil && limit.Index >= _extent!.Limit.Index
                ? _extent.Segments
                : PlacesUpTo(limit.Index.Value);
        _extentVersion = _catalog.Version;
        _extent = new LogExtent(_catalog.ClusterId, FirstIndex, limit, places)
        {
            LagSkippedAtMicros = LagSkippedAtMicros,
        };
        return _extent;
    }

    /// <summary>
    /// Bytes of the records <c>[from, until)</c>, as far as there are any: exact where memory holds them, otherwise to
    /// about 64 KiB. Never reads the disk.
    /// </summary>
    public long BytesBetween(LogIndex from, LogIndex until)
    {
        ulong first = Math.Max(FirstIndex.Value, from.Value);
        ulong end = Math.Min(until.Value, _tail.Next);
        if (first >= end)
            return 0;
        return _catalog.BytesBetween(first, Math.Min(end, _tail.First))
            + _tail.BytesBetween(Math.Max(first, _tail.First), end);
    }

    /// <summary>
    /// Time of a record, or of the last one for an index behind it; where memory does not hold it, of the last record
    /// before its segment. 0 where nothing is known. Never reads the disk.
    /// </summary>
    public long TimeAt(LogIndex index)
    {
        if (index >= _last.Index)
            return _last.TimeMicros;
        if (index <= Base.Index)
            return Base.TimeMicros;
        if (index.Value >= _tail.First)
            return HeaderAt(index).TimeMicros;
        return _catalog.Segments.Count > 0
            ? _catalog.Find(index.Value + 1).Header.PreviousTimeMicros
            : Base.TimeMicros;
    }

    /// <summary>Where a large record ends on the disk; null if it is not durable, not kept, or not large.</summary>
    internal LogPosition? FindEnd(LogIndex index) =>
        index >= FirstIndex && index <= _durable.Index && _catalog.Find(index.Value) is var segment
        && segment.EndOf(index.Value) is { } end
            ? new LogPosition(_catalog.Storage, segment.Header.Name, new LogIndex(segment.Header.First), end)
            : null;

    /// <inheritdoc cref="MemoryTail.TryLend"/>
    internal LogLoan? TryLend(LogIndex index, ReadOnlySpan<byte> part) => _tail.TryLend(index.Value, part);

    /// <summary>The first index of the segment that has a record, or else the newest durable one.</summary>
    internal LogIndex SegmentStartOf(LogIndex index) =>
        LogIndex.Min(index, _durable.Index) is var durable && durable >= FirstIndex
            ? new LogIndex(_catalog.Find(durable.Value).Header.First)
            : FirstIndex;

    /// <summary>Waits for nothing; closes files. Call after the executor has stopped.</summary>
    public void Dispose()
    {
        _writer.Dispose();
        _hardState.Dispose();
        _preparer.Dispose();
    }

    private bool HasRoom(long bytes, long reserved)
    {
        if (_failed || PendingBytes + bytes > _options.PendingBytesMax)
            return false;
        if (!IsDiskFull)
            return true;
        // Where the file system keeps no room for a file that is there, a segment that is ready promises nothing.
        return (_catalog.Storage.KeepsRoom || reserved == NothingReserved)
            && _queue.Bytes + bytes + reserved <= _planner.RoomBytes;
    }

    // While the header of the newest record is being read, other threads go on with what they were shown.
    private RecordHeader EarlierLimit(LogIndex last) =>
        _extent?.Limit is { } shown && shown.Index > Base.Index && shown.Index <= last ? shown : Base;

    // A segment that was planned but is not renamed yet holds nothing durable, and one that a truncation takes away
    // held nothing committed: neither begins at or before the limit, so neither is ever named.
    private SegmentPlace[] PlacesUpTo(ulong limit)
    {
        IReadOnlyList<Segment> segments = _catalog.Segments;
        int count = segments.Count;
        _extentPlacesUntil = ulong.MaxValue;
        while (count > 0 && segments[count - 1].Header.First > limit)
        {
            count--;
            _extentPlacesUntil = segments[count].Header.First;
        }

        var places = new SegmentPlace[count];
        for (int i = 0; i < count; i++)
            places[i] = new SegmentPlace(segments[i].Header.Sequence, segments[i].Header.First);
        return places;
    }

    private static bool HoldsCommand(ReadOnlySpan<byte> records)
    {
        while (records.Length >= RecordHeader.SizeBytes)
        {
            if (RecordCodec.Header(records).Kind is not (RecordKind.NoOp or RecordKind.Configuration))
                return true;
            records = records[(int)RecordCodec.Length(records)..];
        }
        return false;
    }

    private void Added(TailChunk chunk, int start, in RecordHeader header)
    {
        _tail.Added(chunk, header.RecordLength);
        _queue.AddAppend(chunk, start, header.RecordLength);
        _last = header;
    }

    private void Pump()
    {
        _remover.Finish();
        if (_preparer.Work(_planner.IsBlocked) && _planner.IsBlocked)
            Flush();
    }

    private void CheckRange(LogIndex from, LogIndex until) => Check.That(
        from >= FirstIndex && until > from && until <= _last.Index.Next, "entries are asked for that are not kept");
}

/// <summary>A batch of disk work has become durable, or has failed.</summary>
/// <param name="LastIndex">Last entry written by the batch or before it; 0 when there is none.</param>
/// <param name="LastTerm">Term of that entry as written.</param>
/// <param name="HardStates">How many hard states, of all handed over since the start, are durable now.</param>
/// <param name="Error">Null, or why the node must stop.</param>
internal readonly record struct LogCompletion(LogIndex LastIndex, Term LastTerm, long HardStates, Exception? Error);
