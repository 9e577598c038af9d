using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>Keeps the partitions of an archive up to date that the stream does not carry. Used by one thread.</summary>
/// <remarks>
/// A partition is <em>streaming</em>, <em>fetching</em> or <em>waiting</em>. One that lags outside the stream gets a
/// <see cref="PartitionBacklog"/>, and is fetching while an attempt is in the queue. If that advances it, it returns to
/// the stream, or gets the next attempt. Otherwise it waits for a round. Only this class gives messages up, and only it
/// advances the index up to which the replicas may delete trimmed files. See docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveMirror(ArchiveParts parts, ArchiveCatalogs catalogs, ArchiveStream stream)
{
    // How long a partition waits for its nearest sources before the others are asked, too.
    private const long UnwrittenMicrosMax = 2_000_000;
    private const long Never = long.MinValue;

    private readonly TopicArchive _archive = parts.Archive;
    private readonly IClock _clock = parts.Clock;

    // Exactly the partitions that have a backlog.
    private readonly List<ArchivedPartition> _fetched = [];
    private long _caughtUpAtMicros = Never;

    // Under load there may never be a moment without a lag. So progress is measured against the ends that the lagging
    // partitions had at some time: of what was trimmed at an index, and of what a catalog has listed.
    private (ulong Index, Dictionary<ArchivedPartition, ulong> Ends) _trimmed = (0, []);
    private (long? HeardAtMicros, Dictionary<ArchivedPartition, ulong> Ends) _listed = (null, []);

    /// <summary>Messages that the sources had and the archive lacked, in the last round.</summary>
    public long Lag { get; private set; }

    /// <summary>The sum of the ends of its partitions, in the last round.</summary>
    public ulong Copied { get; private set; }

    /// <summary>When the last catalog came of which it has copied all that it can get. Any thread.</summary>
    public long? CaughtUpAtMicros => _caughtUpAtMicros == Never ? null : _caughtUpAtMicros;

    /// <summary>Messages that were given up since the start.</summary>
    public long LostTotal { get; private set; }

    /// <summary>The error of a file that keeps a partition from advancing; null if there is none.</summary>
    public Exception? Error { get; private set; }

    /// <summary>See <see cref="PartitionBacklog.AwaitedLogger"/>, of any partition. Any thread.</summary>
    public string? AwaitedLogger { get; private set; }

    private IReadOnlyCollection<ArchivedPartition> Lagging => _archive.Changes.Lagging;

    /// <summary>Takes the outcomes of the attempts that have ended, and notes how far the archive is.</summary>
    public void Review()
    {
        Error = null;
        foreach (ArchivedPartition partition in _fetched.Where(_archive.Has))
        {
            PartitionBacklog backlog = partition.Backlog!;
            if (backlog.Attempt is { IsOver: true } attempt)
                Conclude(backlog, attempt);
            if (backlog is { Attempt: null, Last: { } last } && partition.Next > last.From
                && partition.Next >= partition.TrimmedUntil)
                partition.Backlog = null;
            if (!stream.Carries(partition))
                Error ??= partition.Backlog?.Last?.Error;
        }
        _fetched.RemoveAll(partition => partition.Backlog is null || !_archive.Has(partition));
        AwaitedLogger = _fetched.Select(one => one.Backlog!.AwaitedLogger).OfType<string>().FirstOrDefault();
        stream.LeaveStuckPartitions();
        Lag = Lagging.Sum(partition => (long)partition.Lag);
        Copied = _archive.EndsTotal;
        AdvanceCopiedIndex();
        AdvanceCaughtUp();
    }

    /// <summary>Begins an attempt for each partition that needs one.</summary>
    /// <param name="source">The source of the last catalog.</param>
    /// <param name="sources">All that may be asked.</param>
    /// <param name="awaitsUpstream">See <see cref="BacklogCopy.AwaitsUpstream"/>.</param>
    public void Fetch(string source, ArchiveSources sources, bool awaitsUpstream)
    {
        string[] near = [source, .. sources.Near.Where(other => other != source)];
        string[] all = [.. near, .. sources.Loggers];
        foreach (ArchivedPartition partition in Lagging.Where(one => !stream.Carries(one)))
        {
            if (partition.Backlog is null)
                _fetched.Add(partition);
            PartitionBacklog backlog = partition.Backlog ??= new PartitionBacklog(_clock);
            if (backlog.Attempt is not null || _clock.MonotonicMicros < backlog.RetryAtMicros)
                continue;
            // With a limit, a new archive would copy the history of another one only to delete it.
            bool skipsHistory = partition is { Next: 0, OwedFrom: > 0 } && _archive.HasLimit;
            backlog.Attempt = new BacklogCopy(_archive, partition, skipsHistory ? near : all, _clock)
            {
                NearCount = near.Length,
                AwaitsUpstream = awaitsUpstream,
                SparesOthers = partition.Next >= partition.TrimmedUntil && backlog.StalledMicros < UnwrittenMicrosMax,
            };
            parts.Queue.Add(backlog.Attempt);
        }
    }

    /// <summary>Dates the archive, if it has all that the last catalog has listed.</summary>
    public void NoteIfComplete()
    {
        if (catalogs.HeardAtMicros is { } heardAt && Lagging.Count == 0)
            _archive.CompleteAtUnixMicros = _clock.UnixMicros - (_clock.MonotonicMicros - heardAt);
    }

    private void Conclude(PartitionBacklog backlog, BacklogCopy attempt)
    {
        ArchivedPartition partition = attempt.Partition;
        ulong gapEnd = backlog.Conclude(catalogs.IsCutOff);
        if (gapEnd > partition.Next)
            GiveUp(partition, gapEnd);
        // The stream's source is unlikely to have more of a history that it could not continue.
        if (partition.Next >= attempt.TrimmedUntil || attempt.Lister == stream.Source)
            stream.Resume(partition);
        if (attempt.Error is not (null or DiskFullException))
            backlog.RetryAtMicros = _clock.MonotonicMicros + parts.Pace.CheckMicros;
        else if (partition.Next == attempt.From)
            backlog.RetryAtMicros = _clock.MonotonicMicros + parts.Pace.RoundMicros;
        // Its sources cannot bring it further, so it does not keep the archive from counting as caught up.
        if (attempt.Error is null && partition.Next == attempt.From)
            _listed.Ends.Remove(partition);
    }

    private void GiveUp(ArchivedPartition partition, ulong until)
    {
        ulong from = partition.Next;
        _archive.SkipTo(partition, until);
        if (_archive.IsCompanion(partition.Files))
            return;
        string topic = _archive.NameOf(partition.Files);
        ulong owed = from > 0 ? from : partition.OwedFrom ?? until;
        if (owed < until)
        {
            LostTotal += (long)(until - owed);
            parts.Logger.ArchiveGap(parts.Name, owed, until - 1, partition.Number, topic);
        }
        else if (!partition.IsDeleted)
            parts.Logger.ArchiveBegins(parts.Name, partition.Number, topic, until);
    }

    private void AdvanceCopiedIndex()
    {
        if (_trimmed.Ends.Any(end => end.Key.Next < end.Value))
            return;
        Dictionary<ArchivedPartition, ulong> ends = Lagging.Where(one => one.Next < one.TrimmedUntil)
            .ToDictionary(one => one, one => one.TrimmedUntil);
        _archive.CopiedIndex = ends.Count == 0 ? catalogs.Index : _trimmed.Index;
        _trimmed = (catalogs.Index, ends);
    }

    private void AdvanceCaughtUp()
    {
        if (_listed.Ends.Any(end => end.Key.Next < end.Value))
            return;
        long? heardAtMicros = stream.Source is null ? catalogs.HeardAtMicros : stream.DrainedAtMicros;
        Dictionary<ArchivedPartition, ulong> ends =
            Lagging.Where(one => !stream.Carries(one)).ToDictionary(one => one, one => one.SourceEnd);
        long? caughtUpAtMicros = ends.Count == 0 ? heardAtMicros ?? _listed.HeardAtMicros : _listed.HeardAtMicros;
        _listed = (heardAtMicros, ends);
        _caughtUpAtMicros = Math.Max(_caughtUpAtMicros, caughtUpAtMicros ?? Never);
        NoteIfComplete();
    }
}
