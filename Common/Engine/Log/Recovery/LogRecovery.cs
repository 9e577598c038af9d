using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// Reads everything that a directory holds. A segment supersedes older ones from its first index on; what remains
/// must be complete from the first segment, wherever it begins, up to the last one, whose end may be torn. What is not
/// is a hole, and reading goes on behind it.
/// </summary>
/// <param name="catalog">Gets the segments.</param>
/// <param name="opening">What is expected of the log.</param>
/// <param name="commit">What stands behind this index may not be shown to others as it is.</param>
internal sealed class LogRecovery(SegmentCatalog catalog, LogOpening opening, LogIndex commit)
{
    private readonly FileCursor _cursor = new(1 << 20);
    private readonly List<TermRun> _terms = [];
    private readonly List<ConfigurationEntry> _configurations = [];
    private readonly List<LogHole> _holes = [];
    private readonly IStorage _storage = catalog.Storage;
    private RecordHeader _shown = opening.StartAfter;
    private RecordSums _sums;
    private bool _isChainKnown = true;
    private bool _mayBeStale;
    private bool _hasSkipped;
    private bool _holdsCovered;

    /// <summary>What is known when a log was removed for a snapshot: it begins behind that, empty.</summary>
    public LogRecovery(SegmentCatalog catalog, in RecordHeader snapshot, LogIndex commit, LogRecovery removed)
        : this(catalog, new LogOpening { ClusterId = catalog.ClusterId, StartAfter = snapshot }, commit)
    {
        Notes.AddRange(removed.Notes);
        // A directory that was restored from a backup has a snapshot and never had a log.
        if (removed.Last.Index > LogIndex.Zero)
            Notes.Add(
                $"{catalog.Storage.Location}: the log up to record {removed.Last.Index} does not hold record "
                    + $"{snapshot.Index} of the snapshot; it was removed, and a new log begins after the snapshot.");
    }

    /// <summary>The record before the first one; index 0 where the log begins at the beginning.</summary>
    public RecordHeader Base { get; private set; } = opening.StartAfter;

    /// <summary>Last record; <see cref="Base"/> when there is none.</summary>
    public RecordHeader Last { get; private set; } = opening.StartAfter;

    /// <summary>Sentences for the node's log.</summary>
    public List<string> Notes { get; } = [];

    /// <summary>What was found, for the core.</summary>
    public EntryRange Entries =>
        new(Base.Index.Next, Last.Index.Next, _terms, _configurations);

    /// <summary>What must be repaired first; null when the log is whole.</summary>
    public DamagedLog? Damaged { get; private set; }

    /// <summary>Whether segments were skipped that are needed after all: the log must be read again, whole.</summary>
    public bool HasSkippedInVain => _hasSkipped && (!_holdsCovered || Damaged is not null);

    /// <summary>Reads one segment that a start has skipped, and checks that the next one continues it.</summary>
    /// <exception cref="LogCorruptionException">It is damaged.</exception>
    public static void Verify(SegmentCatalog catalog, Segment segment, Segment next)
    {
        var opening = new LogOpening { ClusterId = catalog.ClusterId, StartAfter = segment.Header.Previous };
        var recovery = new LogRecovery(catalog, opening, new LogIndex(ulong.MaxValue));
        recovery.Scan(segment, next);
        recovery.CheckStart(next, segment);
        if (recovery._holes is [var hole, ..])
            throw hole.Damage;
    }

    /// <summary>Reads all segments into the catalog.</summary>
    public void Run(IReadOnlyList<Segment> segments)
    {
        // What stood before was cut off, whole segments at a time, or was never here.
        if (segments.Count > 0)
            Base = Last = _shown = segments[0].Header.Previous;
        LogIndex needed = opening.Snapshot?.Index.Next ?? opening.CompleteFrom;
        if (segments.Count > 0 && needed > LogIndex.Zero && Base.Index >= needed)
            AddHole(MissingBefore(segments[0].Header, needed));
        for (int i = 0; i < segments.Count; i++)
        {
            if (i > 0)
                CheckStart(segments[i], segments[i - 1]);
            catalog.Add(segments[i]);
            Segment? next = i + 1 < segments.Count ? segments[i + 1] : null;
            if (next is null || !TrySkip(segments[i], next.Header))
                Scan(segments[i], next);
        }
        if (_holes.Count > 0)
        {
            Configuration newest = _configurations.Count > 0 ? _configurations[^1].Configuration : Configuration.Empty;
            Damaged = new DamagedLog(_storage, _holes, newest, Last.Index, Intact());
        }
    }

    /// <summary>Stops where the hard state is older than the log.</summary>
    public void CheckTerm(Term term)
    {
        if (Entries.Count > 0 && Last.Term > term)
            throw LogDamage.HardState(
                _storage,
                $"its term {term} is older than term {Last.Term} of the log's end, so a vote may have been forgotten");
    }

    private LogExtent Intact()
    {
        // A file that is missing may have superseded what is left.
        RecordHeader shown = _mayBeStale || _shown.Index < Base.Index ? Base : _shown;
        ulong limit = shown.Index.Value;
        return new LogExtent(
            catalog.ClusterId, Base.Index.Next, shown,
            [
                .. catalog.Segments.Where(segment => segment.Header.First <= limit)
                    .Select(segment => new SegmentPlace(segment.Header.Sequence, segment.Header.First)),
            ]);
    }

    private LogHole MissingBefore(in SegmentHeader first, LogIndex needed)
    {
        RecordHeader before = opening.Snapshot ?? default;
        var missing = new SegmentHeader(
            catalog.ClusterId, first.Sequence - 1, needed.Value, before.Chain, before.Term.Value, before.TimeMicros);
        return new LogHole
        {
            From = needed,
            Until = new LogIndex(first.First),
            IsBeginning = true,
            Before = missing.Previous,
            Segment = missing,
            ResumesAt = 0,
            LastMissing = first.Previous,
            Damage = LogDamage.Missing(
                _storage, first.Name,
                $"it begins with record {first.First}, and records from {needed} on are missing"),
        };
    }

    private void CheckStart(Segment segment, Segment before)
    {
        SegmentHeader header = segment.Header;
        RecordHeader previous = header.Previous;
        if (previous.Index == Last.Index && previous.Chain == Last.Chain && previous.Term == Last.Term
            && previous.TimeMicros == Last.TimeMicros)
            return;
        // Which of the two is not what the other one knew cannot be told from here: all of the older one may be stale.
        _mayBeStale = true;
        RecordHeader start = before.Header.Previous;
        AddHole(new LogHole
        {
            From = start.Index.Next,
            Until = new LogIndex(header.First),
            Before = start,
            Segment = before.Header,
            ResumesAt = 0,
            LastMissing = previous,
            Damage = LogDamage.Missing(
                _storage, header.Name, $"it does not continue record {Last.Index} of this log"),
        });
        Last = previous;
        _isChainKnown = true;
    }

    private void AddHole(LogHole hole)
    {
        // Two that meet in one segment are one.
        while (_holes.Count > 0 && _holes[^1] is { } last && last.Segment == hole.Segment && last.Until >= hole.From)
        {
            LogHole first = last.From <= hole.From ? last : hole;
            hole = hole with { From = first.From, Before = first.Before, Damage = last.Damage };
            _holes.RemoveAt(_holes.Count - 1);
        }
        _holes.Add(hole);
        if (_shown.Index > hole.Before.Index)
            _shown = hole.Before;
    }

    // The core needs the term of every entry, and the configuration in force. Terms never fall, so two headers with the
    // same term tell those of all entries between them.
    private bool TrySkip(Segment segment, in SegmentHeader next)
    {
        SegmentHeader header = segment.Header;
        if (opening.Covered is not { } covered || next.First > covered.Last.Index.Value
            || next.Sequence != header.Sequence + 1 || next.PreviousTerm != header.PreviousTerm
            || (covered.Configuration.Value >= header.First && covered.Configuration.Value < next.First))
            return false;
        if (_terms.Count == 0)
            _terms.Add(new TermRun(new LogIndex(header.First), Last.Term));
        (segment.Until, segment.IsSkipped) = (next.First, true);
        Last = next.Previous;
        return _hasSkipped = true;
    }

    private void Scan(Segment segment, Segment? next)
    {
        ulong limit = next?.Header.First ?? ulong.MaxValue;
        string name = segment.Header.Name;
        if (next is null)
        {
            using IStorageFile written = _storage.Open(name, writable: true);
            written.Sync(); // what a killed process wrote may not be durable yet
        }
        using IStorageFile file = _storage.OpenSequential(name);
        _cursor.Begin(file, SegmentHeader.BlockBytes, file.Length);
        _sums.Forget();
        segment.End = 0;
        while (Last.Index.Value + 1 < limit)
        {
            string? error = ReadNext(segment);
            if (error is not null && !TryPass(segment, file, next, error))
                break;
        }
        if (segment.End == 0)
            segment.End = _cursor.Position;
        segment.Until = Last.Index.Value + 1;
    }

    /// <summary>Goes behind what cannot be read. False where the segment ends.</summary>
    private bool TryPass(Segment segment, IStorageFile file, Segment? next, string error)
    {
        string name = segment.Header.Name;
        string what = error.Length > 0 ? error : "nothing is written there";
        LogIndex expected = Last.Index.Next;
        long position = _cursor.Position;
        segment.End = position;
        ulong limit = next?.Header.First ?? ulong.MaxValue;
        _cursor.Begin(file, position, file.Length);
        _sums.Forget();
        bool resumes = BatchMark.Find(_cursor, segment.Salt, segment.Header.Sequence, expected.Value, out ulong first)
            && first < limit;
        if (!resumes && next is null)
        {
            if (error.Length > 0)
                Notes.Add(
                    $"{Path.Combine(_storage.Location, name)}, offset {position}: the last write was torn ({what}); "
                    + $"the log continues after record {Last.Index}, and nothing that was acknowledged is lost.");
            return false;
        }
        _mayBeStale |= !resumes && next!.Header.Sequence != segment.Header.Sequence + 1;
        string behind = resumes
            ? $"valid records follow it at offset {_cursor.Position}, from {first} on"
            : "a later segment continues after it";
        AddHole(new LogHole
        {
            From = expected,
            Until = new LogIndex(resumes ? first : limit),
            Before = Last,
            Segment = segment.Header,
            ResumesAt = resumes ? _cursor.Position : 0,
            LastMissing = resumes ? null : next!.Header.Previous,
            Damage = error.Length == 0 && !resumes
                ? LogDamage.Missing(
                    _storage, next!.Header.Name,
                    $"it begins with record {limit}, and records from {expected} on are missing")
                : LogDamage.Record(_storage, name, position, expected, $"{what}, but {behind}"),
        });
        Last = resumes
            ? new RecordHeader(0, new LogIndex(first - 1), Last.Term, 0, Last.TimeMicros, RecordKind.NoOp)
            : next!.Header.Previous;
        _isChainKnown = !resumes;
        if (resumes)
            segment.End = 0;
        return resumes;
    }

    /// <summary>Reads a mark or a record. The answer is null, or why there is none; empty where zeros begin.</summary>
    private string? ReadNext(Segment segment)
    {
        LogIndex expected = Last.Index.Next;
        ReadOnlySpan<byte> bytes = _cursor.Peek(RecordHeader.SizeBytes);
        if (bytes.Length < sizeof(uint) || RecordCodec.Length(bytes) == 0)
            return bytes.IndexOfAnyExcept((byte)0) < 0 ? "" : "there are zeros where a record should begin";
        if (RecordCodec.Length(bytes) == BatchMark.Magic)
        {
            long position = _cursor.Position;
            if (!BatchMark.TryDecode(bytes, segment.Salt, segment.Header.Sequence, position, out ulong first)
                || first != expected.Value)
                return "the mark of a batch is damaged";
            segment.AddPoint(expected.Value, position);
            _cursor.Advance(BatchMark.SizeBytes);
            return null;
        }
        long left = segment.Capacity - _cursor.Position;
        if (RecordCodec.Length(bytes) is >= RecordHeader.SizeBytes and uint length && length <= left)
            bytes = _cursor.Peek((int)length);
        if (RecordCheck.Shape(bytes, expected) is string shape)
            return shape;
        ReadOnlySpan<byte> record = bytes[..(int)RecordCodec.Length(bytes)];
        _sums.Compute(Last.Chain, record, bytes[record.Length..], out uint crc, out ulong chain);
        return RecordCodec.CrcOf(record) == crc ? Accept(segment, record, chain) : "its checksum does not match";
    }

    private Exception Unreadable(Segment segment, LogIndex index, ReadOnlySpan<byte> payload, string why) =>
        ConfigurationCodec.IsNewer(payload)
            ? NewerVersion.Record(_storage, segment.Header.Name, _cursor.Position, index, why)
            : LogDamage.Record(_storage, segment.Header.Name, _cursor.Position, index, why);

    private string? Accept(Segment segment, ReadOnlySpan<byte> record, ulong chain)
    {
        RecordHeader header = RecordCodec.Header(record);
        if (RecordCheck.Kind(record) is string kind)
            throw NewerVersion.Record(_storage, segment.Header.Name, _cursor.Position, header.Index, kind);
        if (_isChainKnown && RecordCheck.Continues(record, Last, chain) is string error)
            return error;
        if (header.Term != Last.Term || _terms.Count == 0)
            _terms.Add(new TermRun(header.Index, header.Term));
        if (header.Kind == RecordKind.Configuration)
        {
            ReadOnlySpan<byte> payload = record[RecordHeader.SizeBytes..];
            if (!ConfigurationCodec.TryDecode(payload, out Configuration? configuration, out string why))
                throw Unreadable(segment, header.Index, payload, why);
            _configurations.Add(new ConfigurationEntry(header.Index, configuration));
            // Damage that is found after the start needs another voter to repair it.
            _holdsCovered &= configuration.Voters.Count > 1;
        }
        segment.AddRecord(header.Index.Value, _cursor.Position, record.Length);
        _cursor.Advance(record.Length);
        segment.SoundEnd = _cursor.Position;
        Last = header;
        _isChainKnown = true;
        if (opening.Covered is { } covered && header.Index == covered.Last.Index)
            _holdsCovered = header.Chain == covered.Last.Chain;
        if (_holes.Count == 0 && header.Index <= commit)
            _shown = header;
        return null;
    }
}
