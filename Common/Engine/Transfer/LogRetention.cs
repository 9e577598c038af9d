using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>
/// Cuts off the oldest part of a log beyond a number of bytes, a whole segment at a time. Within twice those bytes it
/// keeps what a transfer under way, an observer or the owner still needs. Who is further behind is told which records
/// are gone.
/// </summary>
/// <param name="log">The log.</param>
/// <param name="keepBytes">How much is always kept.</param>
/// <param name="lowestPinned">First index that a running transfer still needs; null when nobody fetches.</param>
/// <param name="reports">What observers have reported; null when nobody takes reports.</param>
internal sealed class LogRetention(
    RecordLog log, long keepBytes, Func<LogIndex>? lowestPinned, ObserverReports? reports)
{
    private const long ReportPatienceMicros = 60_000_000;

    /// <summary>Keeps less than usual while the disk has room for only so many bytes of log; null: it has.</summary>
    public long? RoomBytes { get; set; }

    /// <summary>Whether <see cref="RoomBytes"/> also limits what is kept for those that still need it.</summary>
    public bool OverridesNeeds { get; set; }

    /// <summary>Cuts, if there is anything to cut.</summary>
    /// <param name="members">The members: reports of others do not count.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="limit">Nothing from this index on is cut, however long the log is; null: there is no such.</param>
    /// <param name="needed">
    /// First index that the owner still needs, within twice the bytes; asked only if there is something to cut. Null:
    /// it needs none.
    /// </param>
    /// <returns>Whether something was cut off.</returns>
    public bool Work(
        Configuration members, long nowMicros, LogIndex? limit = null, Func<LogIndex>? needed = null)
    {
        long room = RoomBytes ?? long.MaxValue;
        LogIndex wanted = Budget(Math.Min(keepBytes, room), limit);
        if (wanted <= log.FirstIndex)
            return false;
        LogIndex lowest = Lowest(members, nowMicros, needed);
        if (lowest < wanted)
        {
            long neededBytesMax = OverridesNeeds ? Math.Min(2 * keepBytes, room) : 2 * keepBytes;
            wanted = LogIndex.Max(lowest, Budget(neededBytesMax, limit));
        }
        return wanted > log.FirstIndex && log.CutBefore(wanted);
    }

    private LogIndex Budget(long bytes, LogIndex? limit) =>
        limit is { } most ? LogIndex.Min(most, log.CutToKeep(bytes)) : log.CutToKeep(bytes);

    private LogIndex Lowest(Configuration members, long nowMicros, Func<LogIndex>? needed)
    {
        LogIndex none = new(ulong.MaxValue);
        LogIndex lowest = LogIndex.Min(lowestPinned?.Invoke() ?? none, needed?.Invoke() ?? none);
        foreach (Member member in members.Members)
        {
            if (member.Kind == MemberKind.Observer && reports?.Find(member) is { } report
                && nowMicros - report.ReceivedAtMicros < ReportPatienceMicros)
                lowest = LogIndex.Min(lowest, report.DurableIndex.Next);
        }
        return lowest;
    }
}
