using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The intervals of an archive's work.</summary>
internal sealed record ArchivePace
{
    /// <summary>Between flushes, and between checks of the lengths of files.</summary>
    public long CheckMicros { get; init; } = 5_000_000;

    /// <summary>The pause after the scrub has read all files.</summary>
    public long ScrubPauseMicros { get; init; } = 3_600_000_000;

    /// <summary>The longest pause between attempts to open the stream at one source.</summary>
    public long StreamRetryMicros { get; init; } = 10_000_000;
}

/// <summary>
/// Decides when an archive is filled, checked, repaired and flushed. Used by one thread; blocks. A full disk or an
/// error of a file only delays it. It throws if a sync has failed, and must not be called again then.
/// </summary>
/// <remarks>
/// The stream must not wait for a round. So <see cref="Serve"/> also runs while a round waits for a source or flushes,
/// and across such a call the archive may get new topics, ranges and batches. Only a round removes anything.
/// </remarks>
internal sealed class ArchiveWorker
{
    // Sources are asked in every round for this long after the record has grown, or at this interval without topics.
    private const long ActiveMicros = 1_000_000;

    // Otherwise they are asked rarely: a record that stands still may have a gap.
    private const long IdleMicros = 5_000_000;

    // A large index is stored less often: it takes 100 kB a second, or a sixteenth of what is trimmed.
    private const long MicrosPerIndexByte = 10;
    private const long GarbagePerIndexByte = 16;
    private const long CountMicros = 1_000_000;

    // On a disk that is short of space, copying pauses while this much awaits its upload. The replicas keep the rest.
    private const long BacklogBytesMax = 32 << 20;

    private readonly string _name;
    private readonly TopicArchive _archive;
    private readonly ArchivePace _pace;
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly ArchiveScrub _scrub;
    private readonly ArchiveRefill _refill;
    private readonly ArchiveStream? _stream;
    private long _congestionAtBytes;
    private long _countAtMicros = long.MinValue;
    private (LogIndex Index, long AtMicros) _recorded;
    private long _askedAtMicros = long.MinValue / 2;
    private long _flushAtMicros;
    private long _saveAtMicros;
    private bool _isDiskFull;
    private volatile string _trouble = "";

    /// <summary>Does nothing yet.</summary>
    /// <param name="name">The name of the Logger.</param>
    /// <param name="archive">Loaded.</param>
    /// <param name="call">Reaches the sources.</param>
    /// <param name="pace">Intervals.</param>
    /// <param name="clock">Time.</param>
    /// <param name="logger">Where lines go.</param>
    /// <param name="links">Null: it makes one request at a time, and opens no stream.</param>
    public ArchiveWorker(
        string name, TopicArchive archive, TopicCall call, ArchivePace pace, IClock clock, ILogger logger,
        ArchiveLinks? links = null)
    {
        (_name, _archive, _pace, _clock, _logger) = (name, archive, pace, clock, logger);
        var copier = new ExtentCopier(archive.Writer, call, links?.Expect);
        Catalogs = new ArchiveCatalogs(name, archive, clock, logger);
        _stream = links is null ? null : new ArchiveStream(archive, Catalogs, links, pace, clock);
        archive.BetweenSyncs = () => Serve();
        Choice = new ArchiveChoice(archive, copier, Catalogs, _stream, clock);
        _refill = new ArchiveRefill(name, archive, copier, clock, logger);
        Mirror = new ArchiveMirror(name, archive, copier, Catalogs, Choice, _refill, _stream, clock, logger);
        Repair = new ArchiveRepair(name, archive, copier, clock, logger);
        _scrub = new ArchiveScrub(archive, _refill, pace, clock);
        Losses = new ArchiveLosses(archive);
    }

    /// <summary>Knows what the sources have said.</summary>
    public ArchiveCatalogs Catalogs { get; }

    /// <summary>Chooses the source of the messages.</summary>
    public ArchiveChoice Choice { get; }

    /// <summary>Whether an open stream goes on while no source is named.</summary>
    /// <remarks>
    /// The recorder names none while its feeds are silent, since the cluster may be set back meanwhile. But that would
    /// end the process at the other end of the stream. And on a link that loses packets, feeds are silent so often that
    /// a large batch would never arrive.
    /// </remarks>
    public bool KeepsStream { get; set; }

    /// <summary>Whether a source streams its messages to the archive. Any thread.</summary>
    public bool IsStreaming => _stream?.Source is not null;

    /// <summary>The transfer address of that source; null if there is none. Any thread.</summary>
    public string? StreamSource => _stream?.Source;

    /// <summary>Copies new messages.</summary>
    public ArchiveMirror Mirror { get; }

    /// <summary>Counts the missing messages.</summary>
    public ArchiveLosses Losses { get; }

    /// <summary>The space to free by removing the oldest files; with a bucket, only those that it has.</summary>
    public Func<long> ShortageBytes { get; init; } = () => 0;

    /// <summary>The <see cref="TopicArchive.CopiedIndex"/> before the last flush. Any thread.</summary>
    public ulong DurableIndex { get; private set; }

    /// <summary>Fetches damaged files.</summary>
    public ArchiveRepair Repair { get; }

    /// <summary>Why nothing is archived, with the cure; empty if there is no reason. Any thread.</summary>
    public string Trouble => _trouble;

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

    /// <summary>One round.</summary>
    /// <param name="near">Transfer addresses of the replicas, the preferred first. That one may be a Logger's.</param>
    /// <param name="loggers">Those of the other Loggers.</param>
    /// <param name="recorded">The last index of the Logger's record.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(IReadOnlyList<string> near, IReadOnlyList<string> loggers, LogIndex recorded)
    {
        string[] all = [.. near, .. loggers];
        bool hasMore = false;
        long lost = Mirror.LostTotal;
        // Only rounds report the errors of files, so they do the copying until those are over.
        bool mayStream = _trouble.Length == 0;
        // Its readers count it as cut off until it has asked again.
        if (near.Count == 0)
            _askedAtMicros = long.MinValue / 2;
        if (near.Count == 0 && !KeepsStream)
            _stream?.Close();
        // The limit comes first, since it may cover files that are missing.
        _archive.Trim();
        Exception?[] errors =
        [
            // Only with an index may a start cut off all that a power failure has torn.
            _archive.IndexBytes == 0 ? Try(_archive.Save) : null,
            Try(_archive.Erase),
            Try(_scrub.Work),
            Try(() => hasMore = Repair.Work(all)),
            Try(() => _stream?.IsPaused = IsCongested()),
            Try(() => hasMore |= near.Count > 0 && IsDue(recorded) && Mirror.Work(near, loggers, mayStream)),
            Try(() => hasMore |= near.Count > 0 && !IsCongested() && _refill.Work(Losses, all, loggers)),
            Try(Store),
        ];
        if (Mirror.LostTotal > lost || _clock.MonotonicMicros >= _countAtMicros)
        {
            Losses.Update();
            _countAtMicros = _clock.MonotonicMicros + CountMicros;
        }
        _isDiskFull = errors.Any(error => error is DiskFullException);
        Exception? first = errors.FirstOrDefault(error => error is not null);
        (string before, _trouble) = (_trouble, (first ?? Repair.Error) is { } cause ? TroubleOf(cause) : "");
        if (_trouble.Length > 0 && before.Length == 0)
            _logger.ArchiveStops(_name, _trouble);
        else if (_trouble.Length == 0 && before.Length > 0)
            _logger.ArchiveResumes(_name);
        return hasMore && first is null;
    }

    /// <summary>Takes some of what the stream has brought. The owner calls it whenever it waits.</summary>
    /// <returns>When to call it again, unless a message waits or arrives earlier.</returns>
    public long Serve()
    {
        if (_stream is null)
            return long.MaxValue;
        if (_stream.BytesTotal >= _congestionAtBytes)
        {
            _congestionAtBytes = _stream.BytesTotal + (BacklogBytesMax / 4);
            Try(() => _stream.IsPaused = IsCongested());
        }
        _stream.Serve();
        return _stream.NextWorkMicros;
    }

    /// <summary>Makes everything durable, before the process ends.</summary>
    public void Finish()
    {
        _stream?.Close();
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

    private void Store()
    {
        long now = _clock.MonotonicMicros;
        ulong copiedIndex = _archive.CopiedIndex;
        long shortage = ShortageBytes();
        long garbageBytesMax = _isDiskFull || shortage > 0 ? 0 : GarbagePerIndexByte * _archive.IndexBytes;
        if (_archive.Trim(shortage) > garbageBytesMax || now >= _saveAtMicros)
        {
            _archive.Save();
            _saveAtMicros = now + Math.Max(_pace.CheckMicros, MicrosPerIndexByte * _archive.IndexBytes);
        }
        else if (now >= _flushAtMicros)
            _archive.Flush();
        else
            return;
        _flushAtMicros = now + _pace.CheckMicros;
        DurableIndex = copiedIndex;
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

    private bool IsDue(LogIndex recorded)
    {
        long now = _clock.MonotonicMicros;
        if (recorded != _recorded.Index)
            _recorded = (recorded, now);
        bool isActive = _askedAtMicros - _recorded.AtMicros < ActiveMicros || Mirror.Lag > 0 || _isDiskFull
            || _stream is { HasNews: true };
        if (now - _askedAtMicros < (!isActive ? IdleMicros : _archive.LastId == 0 ? ActiveMicros : 0) || IsCongested())
            return false;
        _askedAtMicros = now;
        _stream?.HasNews = false;
        return true;
    }
}
