using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The intervals of an archive's work.</summary>
internal sealed record ArchivePace
{
    /// <summary>Between rounds, in which it takes outcomes and begins new work.</summary>
    public long RoundMicros { get; init; } = 200_000;

    /// <summary>Between flushes, and before a file that could not be written is tried again.</summary>
    public long CheckMicros { get; init; } = 5_000_000;

    /// <summary>The pause after the scrub has read all files.</summary>
    public long ScrubPauseMicros { get; init; } = 3_600_000_000;

    /// <summary>The longest pause between attempts to open the stream at one source.</summary>
    public long StreamRetryMicros { get; init; } = 10_000_000;
}

/// <summary>What the classes that fill one archive share.</summary>
internal sealed record ArchiveParts(
    string Name, TopicArchive Archive, TopicTransferClient Client, ArchivePace Pace, IClock Clock, ILogger Logger)
{
    public CopyQueue Queue { get; } = new(Archive, Client, Clock);

    /// <summary>Finds what wakes the readers; null while no port serves them.</summary>
    public Func<ArchiveSignal?> Signal { get; init; } = () => null;

    /// <summary>Resolves references; null if there is no log, so that all batches must come as bytes.</summary>
    public WaitingChunks? Waiting { get; init; }
}

/// <summary>
/// The one loop that fills, checks, repairs and flushes an archive. It never waits for a source. Used by one thread. A
/// full disk or an error of a file only delays it. It throws if a sync has failed, and must not be called again then.
/// </summary>
/// <remarks>
/// Each call serves the stream, and then takes one step of other work. During a flush that is the next file, and
/// nothing else happens: a flush covers the archive as it was at its beginning, and the stream only appends. At other
/// times it continues the search for a source and the queue of fetches. A <em>round</em> takes their outcomes, and
/// begins new work. Only a new gap, new damage and an erased topic make it flush all files in one step.
/// </remarks>
internal sealed class ArchiveWorker
{
    // A large index is stored less often: it takes 100 kB a second, or a sixteenth of what is trimmed.
    private const long MicrosPerIndexByte = 10;
    private const long GarbagePerIndexByte = 16;
    private const long CountMicros = 1_000_000;

    // On a disk that is short of space, copying pauses while this much awaits its upload. The replicas keep the rest.
    private const long BacklogBytesMax = 32 << 20;

    private readonly ArchiveParts _parts;
    private readonly TopicArchive _archive;
    private readonly ExtentScrub _scrub;
    private readonly ArchiveRefill _refill;
    private readonly ArchiveStream _stream;
    private readonly SourceFitness _fitness;
    private IEnumerator<bool>? _flush;
    private Exception? _flushError;
    private long _flushBeganAtMicros;
    private long _flushPauseEndMicros;
    private bool _owesSignal;
    private long _congestionAtBytes;
    private long _noTopics;
    private long _roundAtMicros;
    private long _countAtMicros;
    private long _flushAtMicros;
    private long _saveAtMicros;
    private long _rewriteAtMicros;
    private volatile string _trouble = "";

    /// <summary>Does nothing yet.</summary>
    /// <param name="parts">Its archive is loaded.</param>
    /// <param name="stream">Carries the message stream, and nothing else.</param>
    /// <param name="clusterId">The cluster that the sources must belong to.</param>
    public ArchiveWorker(ArchiveParts parts, ITransferClientTransport stream, Guid clusterId)
    {
        _parts = parts;
        _archive = parts.Archive;
        Catalogs = new ArchiveCatalogs(parts.Name, _archive, parts.Clock, parts.Logger);
        Losses = new ArchiveLosses(_archive);
        _stream = new ArchiveStream(parts, Catalogs, stream, clusterId);
        _refill = new ArchiveRefill(parts, Losses);
        Mirror = new ArchiveMirror(parts, Catalogs, _stream);
        _fitness = new SourceFitness(_archive, parts.Clock);
        Catalogs.Taken = _fitness.Note;
        Choice = new ArchiveChoice(parts, Catalogs, _stream, Mirror, _fitness);
        Repair = new ArchiveRepair(parts);
        _scrub = new ExtentScrub(
            _archive, ExtentFetch.RunHere, parts.Clock, parts.Pace.RoundMicros, parts.Pace.ScrubPauseMicros)
        {
            FilesPerStep = 16,
        };
    }

    /// <summary>Knows what the sources have said.</summary>
    public ArchiveCatalogs Catalogs { get; }

    /// <summary>Chooses the source of the messages.</summary>
    public ArchiveChoice Choice { get; }

    /// <summary>The transfer address from which the stream is open; null if it is closed. Any thread.</summary>
    public string? StreamSource => _stream.Source;

    /// <summary>Copies the messages that the stream does not bring.</summary>
    public ArchiveMirror Mirror { get; }

    /// <summary>Counts the missing messages.</summary>
    public ArchiveLosses Losses { get; }

    /// <summary>Other work of the thread.</summary>
    public Action? BeforeRound { get; init; }

    /// <summary>The space to free by removing the oldest files; with a bucket, only those that it has.</summary>
    public Func<long> ShortageBytes { get; init; } = () => 0;

    /// <summary>What the archive had and lacked before the last flush. Any thread.</summary>
    public CopyReport Copied { get; private set; } = CopyReport.Nothing;

    /// <summary>The index of <see cref="Copied"/>.</summary>
    public ulong DurableIndex => Copied.Index.Value;

    /// <summary>Fetches damaged files.</summary>
    public ArchiveRepair Repair { get; }

    /// <summary>Why nothing is archived, with the cure; empty if there is no reason. Any thread.</summary>
    public string Trouble => _trouble;

    private long NowMicros => _parts.Clock.MonotonicMicros;

    /// <summary>The <see cref="Trouble"/> that an error of a file means.</summary>
    public static string TroubleOf(Exception error) => error switch
    {
        DiskFullException =>
            "cannot archive messages, because the disk is full. Make room or lower -keep, and it resumes",
        UnauthorizedAccessException => $"cannot archive messages: {error.Message.TrimEnd('.')}. Make the Logger's "
            + "user the owner of that file and its folder, with permission to read and write, and it resumes",
        _ => $"cannot archive messages: {error.Message.TrimEnd('.')}. Check the file and the disk, and it resumes",
    };

    /// <summary>What the archive lacks, for operators. Any thread.</summary>
    public IEnumerable<string> Notices()
    {
        if (Repair.Files is { Length: > 0 } files)
            yield return $"it is trying to fetch the damaged or missing {files}";
        if (Losses.Notice is { Length: > 0 } losses)
            yield return losses;
        else if (Mirror.LostTotal is > 0 and var lost)
            yield return $"it has missed {Plural.Grouped(lost, "message")} since its start, which its log names";
        if (Catalogs.MissedTopicsTotal > 0)
            yield return "it may have missed messages of deleted topics since its start, as its log says";
    }

    /// <summary>Does some of what is due.</summary>
    /// <param name="sources">Whom it may ask.</param>
    /// <param name="recorded">The last index of the Logger's log.</param>
    /// <returns>When to call it again, unless a message arrives earlier.</returns>
    public long Work(ArchiveSources sources, LogIndex recorded)
    {
        if (_stream.BytesTotal >= _congestionAtBytes)
            Try(CheckCongestion);
        _stream.Serve();
        if (_flush is not null)
        {
            ContinueFlush(_flush);
            return NowMicros;
        }
        ulong version = _archive.Version;
        bool wasFetching = !_parts.Queue.IsEmpty;
        _parts.Queue.Work();
        bool hasNews = Choice.Work(sources, recorded) || (wasFetching && _parts.Queue.IsEmpty);
        bool runsRound = hasNews || NowMicros >= _roundAtMicros;
        if (runsRound)
            RunRound(sources);
        // This wakes the readers of all topics, so it happens at most once a round.
        _owesSignal |= _archive.Version != version;
        if (runsRound && _owesSignal)
            _parts.Signal()?.NoteChange();
        _owesSignal &= !runsRound;
        if (_flush is not null || _parts.Queue.HasWork)
            return NowMicros;
        long nextMicros = Math.Min(_stream.NextWorkMicros, _parts.Client.NextWorkMicros);
        return Math.Min(nextMicros, Math.Min(_roundAtMicros, Choice.NextWorkMicros));
    }

    /// <summary>Makes everything durable, before the process ends.</summary>
    public void Finish()
    {
        _stream.Close();
        Mirror.NoteIfComplete();
        // The age of the copy alone never makes a round store the index.
        lock (_archive.Lock)
            _archive.NoteChange();
        Try(_archive.Save);
    }

    private Exception? Try(Action work)
    {
        try
        {
            work();
            return null;
        }
        catch (Exception error) when (_archive.MayRetry(error))
        {
            return error;
        }
    }

    private void RunRound(ArchiveSources sources)
    {
        _roundAtMicros = NowMicros + _parts.Pace.RoundMicros;
        BeforeRound?.Invoke();
        // A source that has never had a topic sends no catalog. If the archive knows of one, that source is behind.
        if (_parts.Client.NoTopicsTotal > _noTopics && _archive.LastId == 0)
            Catalogs.NoteHeard();
        _noTopics = _parts.Client.NoTopicsTotal;
        long lost = Mirror.LostTotal;
        Mirror.Review();
        // The limit comes first, since it may cover files that are missing.
        _archive.Trim();
        if (Mirror.LostTotal > lost || NowMicros >= _countAtMicros)
        {
            Losses.Update();
            _countAtMicros = NowMicros + CountMicros;
        }
        Exception?[] errors =
        [
            // Only with an index may a start cut off all that a power failure has torn.
            _archive.IndexBytes == 0 ? Try(_archive.Save) : null,
            Try(_archive.Erase),
            Try(_scrub.Work),
            Try(() => Repair.Work(sources)),
            Try(() => Fetch(sources)),
            Mirror.Error, _flushError, Repair.Error,
        ];
        bool isDiskFull = errors.Any(error => error is DiskFullException);
        Report(errors.Append(Try(() => BeginFlushIfDue(isDiskFull))).FirstOrDefault(error => error is not null));
    }

    private void Fetch(ArchiveSources sources)
    {
        _archive.SaveTopics();
        CheckCongestion();
        if (_stream.IsPaused || sources.Near.Length == 0)
            return;
        if (Choice.Source is { } source)
            Mirror.Fetch(source, sources, _fitness.IsCatchingUp(source));
        _refill.Work(sources);
    }

    private void Report(Exception? error)
    {
        (string before, _trouble) = (_trouble, error is null ? "" : TroubleOf(error));
        if (error is not null && before.Length == 0)
            _parts.Logger.ArchiveStops(_parts.Name, _trouble);
        else if (error is null && before.Length > 0)
            _parts.Logger.ArchiveResumes(_parts.Name);
        // Only fetches report the errors of files, so they do the copying until those are over.
        Choice.MayStream = error is null;
    }

    private void BeginFlushIfDue(bool isDiskFull)
    {
        long shortage = ShortageBytes();
        long garbageBytesMax = isDiskFull || shortage > 0 ? 0 : GarbagePerIndexByte * _archive.IndexBytes;
        bool savesIndex = _archive.Trim(shortage) > garbageBytesMax || NowMicros >= _saveAtMicros;
        if (NowMicros < _flushPauseEndMicros || !(savesIndex || NowMicros >= _flushAtMicros))
            return;
        _flush = FlushInSteps(savesIndex).GetEnumerator();
        _flushBeganAtMicros = NowMicros;
    }

    private void ContinueFlush(IEnumerator<bool> flush)
    {
        _flush = null;
        _flushError = Try(() => _flush = flush.MoveNext() ? flush : null);
        // At its limit, a busy archive always has trimmed files to delete. Fetches must still get their time.
        _flushPauseEndMicros = NowMicros + Math.Min(NowMicros - _flushBeganAtMicros, _parts.Pace.CheckMicros);
    }

    private IEnumerable<bool> FlushInSteps(bool savesIndex)
    {
        // Nothing reads the index and the catalog before the next start, so they are written again from time to time.
        _archive.Refresh(onlyIfMissing: NowMicros < _rewriteAtMicros);
        if (NowMicros >= _rewriteAtMicros)
            _rewriteAtMicros = NowMicros + _parts.Pace.ScrubPauseMicros;
        CopyReport copied = Losses.Report(_archive.CopiedIndex) ?? Copied;
        foreach (bool step in _archive.FlushInSteps(savesIndex))
            yield return step;
        Copied = copied;
        _flushAtMicros = NowMicros + _parts.Pace.CheckMicros;
        if (savesIndex)
            _saveAtMicros = NowMicros + Math.Max(_parts.Pace.CheckMicros, MicrosPerIndexByte * _archive.IndexBytes);
    }

    private void CheckCongestion()
    {
        _congestionAtBytes = _stream.BytesTotal + (BacklogBytesMax / 4);
        _stream.IsPaused = IsCongested();
    }

    // Otherwise messages could take the space without which the log and the next base cannot be uploaded.
    private bool IsCongested()
    {
        if (!_archive.WaitsForUpload || ShortageBytes() == 0)
            return false;
        lock (_archive.Lock)
        {
            return _archive.Partitions.SelectMany(partition => partition.Extents.SkipLast(1))
                .Where(extent => extent.UploadedBytes < extent.Bytes && !_archive.Damaged.Contains(extent))
                .Sum(extent => (long)extent.Bytes) > BacklogBytesMax;
        }
    }
}
