using System.Buffers.Text;
using System.Text;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Knows whether the cluster has abandoned records that this Logger has, as when its disks were set back to a snapshot.
/// The cluster then gives the same offsets to other messages. The archive cannot tell which of its own those are, so it
/// neither serves nor copies any. Thread-safe.
/// </summary>
/// <remarks>
/// The state of the <see cref="LogFollower"/> is not enough for this. It is forgotten when the replicas fall silent or
/// the Logger restarts, and a waiting reader would get the abandoned messages in that moment. And two Loggers with the
/// same abandoned records confirm each other. So only replicas count here, and the verdict is kept in a file until one
/// of them agrees with the log again.
/// <para>
/// A different chain at the same index is a contradiction whenever it was sent. That the replicas lack a record is
/// not: a heartbeat may be minutes old, and the record may have come by a faster way. So heartbeats only raise the
/// suspicion. The verdict needs two answers of the leader, to questions that were asked after the record was stored.
/// </para>
/// </remarks>
/// <param name="directory">The Logger's folder.</param>
internal sealed class ArchiveDivergence(IStorage directory)
{
    /// <summary>The file, which has the last index of the contradicted log as text.</summary>
    public const string FileName = "diverged";

    // A leader that has just lost its majority may lack committed records, but steps down within this time.
    private const long BehindMicrosMax = 5_000_000;

    // So long the heartbeats may lack a record before the leader is asked.
    private const long SuspicionMicros = 500_000;

    private readonly Lock _lock = new();
    private LogIndex? _contradicted;
    private LogIndex? _stored;

    // An index that no replica has been seen to reach since a time. Under load, their heartbeats are always behind the
    // newest record, so they are compared with an earlier one.
    private (LogIndex Index, long SinceMicros)? _unreached;

    // When the leader's first answer came that it lacks that index.
    private long? _deniedAtMicros;

    public bool IsDiverged => Contradicted is not null;

    /// <summary>The text of <see cref="TroubleOf"/> for this recording.</summary>
    public string Trouble => TroubleOf(directory.Location);

    private LogIndex? Contradicted
    {
        get
        {
            lock (_lock)
                return _contradicted;
        }
    }

    /// <summary>Compares the log with what the replicas publish. Called by the loop.</summary>
    /// <param name="heard">The sources that are alive.</param>
    /// <param name="log">The durable log.</param>
    /// <param name="isConfirmed">See <see cref="LogFollower.IsLogConfirmed"/>.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <returns>The leader, if it must be asked how far it is.</returns>
    public FeedSource? Observe(IEnumerable<FeedSource> heard, LogExtent log, bool isConfirmed, long nowMicros)
    {
        FeedSource[] replicas = [.. heard.Where(source => source.Role != FeedRole.Logger)];
        FeedSource[] agreeing = Array.FindAll(replicas, replica => !replica.HasWrongChain);
        LogIndex last = log.Limit.Index;
        FeedSource? leader = Array.Find(replicas, replica => replica.Role == FeedRole.Leader);
        if (_unreached is not { } goal || leader is null || agreeing.Any(replica => replica.Commit >= goal.Index)
            || IsCleared(leader, goal.Index, goal.SinceMicros))
        {
            _unreached = (last, nowMicros);
            _deniedAtMicros = null;
        }
        else if (leader.Answer?.AskedAtMicros > goal.SinceMicros)
        {
            _deniedAtMicros ??= nowMicros;
        }
        bool isAhead = leader?.Answer?.AskedAtMicros - _deniedAtMicros >= BehindMicrosMax;
        lock (_lock)
        {
            if (isAhead || (replicas.Length > 0 && agreeing.Length == 0))
                _contradicted = last;
            else if (isConfirmed && _contradicted is { } index && IsContinued(index, log, agreeing))
                _contradicted = null;
        }
        return nowMicros - _unreached.Value.SinceMicros >= SuspicionMicros ? leader : null;
    }

    /// <summary>For operators, after the name of the Logger that records into a folder.</summary>
    public static string TroubleOf(string folder) =>
        "neither serves nor archives messages, because the replicas lack or contradict the end of its log. Remove it "
            + $"with Client members remove, stop it, move {folder} out of its -logfolder, and start it again. Keep "
            + "that folder";

    /// <summary>Reads the verdict of an earlier process. Called by the archive's thread, before it serves.</summary>
    public void Load()
    {
        if (!directory.Exists(FileName))
            return;
        _stored = new LogIndex(Utf8Parser.TryParse(directory.ReadAll(FileName), out ulong index, out _) ? index : 0);
        lock (_lock)
            _contradicted ??= _stored;
    }

    /// <summary>Stores the verdict if it has changed. Called by the archive's thread.</summary>
    public void Store()
    {
        LogIndex? verdict = Contradicted;
        if (verdict == _stored)
            return;
        try
        {
            if (verdict is { } index)
                directory.Replace(FileName, $"{FileName}.tmp", Encoding.ASCII.GetBytes($"{index.Value}\n"), true);
            else
                directory.DeleteIfExists(FileName);
            _stored = verdict;
        }
        catch (Exception error) when (error is DiskFullException or UnauthorizedAccessException)
        {
            // This process still knows it, and the next round tries again.
        }
    }

    // Whether a fresh answer says that the source has the index, or that its heartbeats about leading are out of date.
    private static bool IsCleared(FeedSource leader, LogIndex index, long sinceMicros) =>
        leader.Answer is { } answer && answer.AskedAtMicros > sinceMicros
        && (!answer.Leads || (answer.LastIndex >= index && !leader.HasWrongChain));

    private static bool IsContinued(LogIndex contradicted, LogExtent log, FeedSource[] agreeing)
    {
        // A log that has begun anew after a gap proves nothing about the one to which the archive belongs.
        if (log.First > contradicted.Next)
            return false;
        LogIndex last = log.Limit.Index;
        return agreeing.Any(one => one.Commit == last || (last > contradicted && one.Commit > contradicted));
    }
}
