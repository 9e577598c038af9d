using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>An attempt to copy the next messages of a partition that the stream does not carry.</summary>
internal sealed class BacklogCopy(TopicArchive archive, ArchivedPartition partition, string[] sources, IClock clock)
    : RangeCopy(archive, partition, partition.Next, sources)
{
    /// <summary>
    /// What was trimmed before any list was asked for. A trim that became known later would pass for a gap.
    /// </summary>
    public ulong TrimmedUntil { get; } = partition.TrimmedUntil;

    /// <summary>So many of the first sources are replicas, or the Logger that is followed.</summary>
    public required int NearCount { get; init; }

    /// <summary>Whether the first source is an upstream that is about to copy the same messages.</summary>
    public required bool AwaitsUpstream { get; init; }

    /// <summary>Whether the first source, whose catalog says what is trimmed, is silent or is waited for.</summary>
    public bool IsCutShort => Lists is [var first] && (first is null || (Lister is null && AwaitsUpstream));

    protected override bool AsksNextSource => !IsCutShort;

    protected override bool MayLeaveHole => false;

    public override void Prepare(ExtentCopy copy) =>
        Archive.PrepareAppend(Partition, copy.Prefix.Key.First, clock.MonotonicMicros);

    /// <summary>Whether a list shows all that its source has of the trimmed messages.</summary>
    public bool IsCoveredBy(ExtentList? list) =>
        list is not null && (!list.HasKnownUntil || list.KnownUntil >= TrimmedUntil);

    protected override bool IsOfUse(ExtentInfo offer) => offer.First >= (Partition.Tail?.Key.First ?? Partition.Next);
}

/// <summary>The attempts for a partition that lags outside the stream, and the decision to give messages up.</summary>
/// <remarks>
/// Giving messages up loses none: the replicas are told of the gap and keep their files of it, and
/// <see cref="ArchiveRefill"/> goes on asking. But readers may skip a gap, so the step needs good reason.
/// A replica that has just restarted lists only what it has applied again, and omits the files that are on its disk for
/// later records. Its list therefore counts only if it has applied all messages up to the trim, and until then it is as
/// good as silent. Silent sources are waited for only for a time, because a member may be gone for good. That time must
/// not pass while the link to all replicas is down, and the only list is that of a Logger on this side of it.
///
/// A new Logger waits for a silent Logger until that responds or is removed. Going on without the history would count
/// as no loss, so the new Logger would look caught up, and an operator would erase the only copy. See "Gaps and damage"
/// in docs/design/copying.md.
/// </remarks>
internal sealed class PartitionBacklog(IClock clock)
{
    private const long PatienceMicros = 30_000_000;

    // The same for a source that lists a file, and whose responses with that file do not arrive.
    private const long SlowListerMicros = 600_000_000;

    // An attempt counts for at most this long, so that no wait runs out during an outage, in which none is made.
    private const long AttemptMicrosMax = 10_000_000;

    private readonly Dictionary<string, long> _silentSinceMicros = [];
    private long? _stalledSinceMicros;
    private long? _slowSinceMicros;
    private long _concludedAtMicros = clock.MonotonicMicros;

    // The time by which all waits are measured.
    private long _triedMicros;

    /// <summary>The attempt that is under way; null while the partition waits for the next.</summary>
    public BacklogCopy? Attempt { get; set; }

    /// <summary>The last attempt that has ended; null before the first has.</summary>
    public BacklogCopy? Last { get; private set; }

    public long RetryAtMicros { get; set; }

    /// <summary>The address of a silent Logger for whose history the last attempt has waited; null if none.</summary>
    public string? AwaitedLogger { get; private set; }

    /// <summary>For how long copying has been held up by a file that is listed, and that no source sends.</summary>
    public long StalledMicros => _triedMicros - _stalledSinceMicros ?? 0;

    /// <summary>Takes the outcome of the attempt.</summary>
    /// <param name="isCutOff">Whether the source of the last catalog is cut off from its cluster.</param>
    /// <returns>The offset before which messages are to be given up; 0 if there are none.</returns>
    public ulong Conclude(bool isCutOff)
    {
        BacklogCopy attempt = Last = Attempt!;
        Attempt = null;
        AwaitedLogger = null;
        long attemptMicros = Math.Min(clock.MonotonicMicros - _concludedAtMicros, AttemptMicrosMax);
        _triedMicros += attemptMicros;
        _concludedAtMicros = clock.MonotonicMicros;
        foreach ((string source, _) in attempt.Sources.Zip(attempt.Lists).Where(one => attempt.IsCoveredBy(one.Second)))
            _silentSinceMicros.Remove(source);
        if (attempt.Partition.Next > attempt.From)
        {
            // One wait covers all damaged files of a backlog, or the replicas would trim faster than it advances.
            if (StalledMicros < PatienceMicros)
                _stalledSinceMicros = null;
            _slowSinceMicros = null;
            return 0;
        }
        if (attempt.Error is not null || !IsGapProven(attempt, attemptMicros, isCutOff))
            return 0;
        return attempt.Lists.SelectMany(list => list?.Extents ?? []).Select(extent => extent.First)
            .Where(first => first > attempt.From).Append(attempt.TrimmedUntil).Min();
    }

    private bool IsGapProven(BacklogCopy attempt, long attemptMicros, bool isCutOff)
    {
        // A repair may yet find the next messages in a last file that is unread.
        bool isStalled = attempt.IsContinued || attempt.Partition.Extents is [.., { IsUnread: true }];
        if (isStalled)
            _stalledSinceMicros ??= _triedMicros;
        // Only other Loggers keep what was trimmed before this one came.
        bool owesNothing = attempt.Partition is { Next: 0, OwedFrom: > 0 };
        bool hasReplica =
            attempt.Lists.Take(attempt.NearCount).Any(list => attempt.IsCoveredBy(list) && !list!.IsArchive);
        bool trustsLogger = attempt.Lists is [{ IsArchive: true }, ..] && (!isCutOff || owesNothing);
        bool hasWitness = attempt.IsContinued ? !isCutOff : !attempt.IsCutShort && (hasReplica || trustsLogger);
        if (!hasWitness || attempt.From >= attempt.TrimmedUntil)
        {
            // Behind an upstream, attempts go on while the link to the others is down. That time does not count.
            _silentSinceMicros.Clear();
            _slowSinceMicros += attemptMicros;
            return false;
        }
        bool isProven = !isStalled || StalledMicros >= PatienceMicros;
        // A source that has not responded may have the file, and be only slow or out of reach.
        if (attempt.IsContinued && attempt.Silent.Contains(attempt.Lister!))
        {
            _slowSinceMicros ??= _triedMicros;
            isProven = _triedMicros - _slowSinceMicros >= SlowListerMicros;
        }
        foreach ((int rank, string source) in attempt.Sources.Index().Skip(owesNothing ? attempt.NearCount : 0))
        {
            bool wasAskedForList = rank < attempt.Lists.Count;
            if (wasAskedForList ? attempt.IsCoveredBy(attempt.Lists[rank]) : !attempt.Silent.Contains(source))
                continue;
            if (owesNothing && wasAskedForList && attempt.Lists[rank] is null)
            {
                AwaitedLogger = source;
                return false;
            }
            _silentSinceMicros.TryAdd(source, _triedMicros);
            isProven &= _triedMicros - _silentSinceMicros[source] >= PatienceMicros;
        }
        return isProven;
    }
}
