using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using PageState = Chorus.Common.Protocol.PastPage.Types.State;

namespace Chorus.Common.Past;

/// <summary>Finds moments in the folder of a Logger or a backup, for the tools, as a server does in its own.</summary>
internal static class FolderMoments
{
    /// <summary>The page of a LOCATE: the last record before a time, unless the log begins later.</summary>
    /// <param name="folder">The log.</param>
    /// <param name="time">A time or now.</param>
    /// <param name="timeline">See <see cref="PastTimes.Locate"/>.</param>
    /// <exception cref="PastException">The time is uncertain.</exception>
    public static PastPage Locate(LogFolder folder, Moment time, ClockTimeline? timeline = null)
    {
        PastPage page =
            Examine(folder, time, times => times.Locate(time.TimeMicros, folder.Extent.Limit.Index.Value, timeline));
        return page.State == PageState.Uncertain ? throw PastException.Uncertain(time, page, true) : page;
    }

    /// <summary>The last note up to a record; null if none is near, or the log is damaged there.</summary>
    public static PlacedNote? NoteAt(LogFolder folder, LogIndex record)
    {
        try
        {
            return Examine(folder, Moment.FromIndex(record.Value), times => times.NoteAt(record.Value));
        }
        catch (ChorusException)
        {
            return null;
        }
    }

    /// <summary>The time of a record by the clocks, as commands take it; without notes, that of the log.</summary>
    public static long ClocksAt(LogFolder folder, in RecordHeader record)
    {
        bool isInLog = record.Index >= folder.Extent.First && record.Index <= folder.Extent.Limit.Index;
        PlacedNote? note = isInLog && record.TimeMicros > 0 ? NoteAt(folder, record.Index) : null;
        return record.TimeMicros + ClockTimeline.AheadAt(note, record.TimeMicros);
    }

    /// <summary>The last index of the state at a moment.</summary>
    /// <param name="folder">The log.</param>
    /// <param name="moment">An index is returned as it is.</param>
    /// <param name="end">The last index that may be used; null: all that is committed.</param>
    /// <param name="timeline">See <see cref="PastTimes.Locate"/>.</param>
    /// <param name="name">What errors call the source; null: the folder.</param>
    /// <exception cref="ChorusException">The folder does not have that state, or cannot tell.</exception>
    public static LogIndex FindState(
        LogFolder folder, Moment moment, LogIndex? end = null, ClockTimeline? timeline = null, string? name = null)
    {
        if (moment.Index is { } index)
            return new LogIndex(index);
        name ??= folder.Location;
        Moment time = moment.Time ?? DateTimeOffset.UtcNow;
        if (FindBefore(folder, time, timeline) is not { } last)
            return FindInEarlierRecords(folder, time, name);
        LogIndex committed = folder.Commit ?? folder.Extent.Limit.Index;
        var found = new LogIndex(last.Index);
        if (found < committed && !(found > end))
            return found;
        LogIndex newest = LogIndex.Min(found, end ?? found);
        CompleteMark? mark = CompleteMark.Read(folder.Storage) is { } read && read.Index <= newest ? read : null;
        if (time.TimeMicros <= mark?.TimeMicros)
            return newest;
        long recordMicros = found == newest ? last.TimeMicros + last.ClocksAheadMicros : 0;
        long reachedMicros = Math.Max(mark?.TimeMicros ?? 0, recordMicros);
        string reach = reachedMicros > 0 ? TimeText.Of(reachedMicros) : $"index {newest}";
        throw ChorusException.Failed(
            "not_reached", $"{name} is known to be complete only up to {reach}, and may lack writes before {time}",
            $"Use a newer backup or a Logger. To take what is there, write -to {newest}");
    }

    private static T Examine<T>(LogFolder folder, Moment moment, Func<PastTimes, T> find)
    {
        var index = new PastIndex(folder.Storage, PastLog.BlockBytes);
        index.Begin(folder.Extent);
        try
        {
            return find(new PastTimes(folder.Storage, index, folder.Extent));
        }
        catch (FileNotFoundException)
        {
            throw ChorusException.Failed(
                "changed", $"a file of {folder.Location} was removed while it was read", "Run the command again");
        }
        catch (LogCorruptionException damage)
        {
            throw new ChorusException(
                ExitCodes.Corruption, "corruption", $"the time {moment} cannot be found: {damage.Message}",
                "Name an index before the damage. Logger dump shows the records up to there", damage);
        }
        finally
        {
            index.End();
        }
    }

    private static LogIndex FindInEarlierRecords(LogFolder folder, Moment time, string name)
    {
        foreach (LogFolder earlier in RecordArchive.Earlier(folder.Location).Select(LogFolder.Open))
        {
            if (FindBefore(earlier, time, null) is not { } last)
                continue;
            return last.Index < earlier.Extent.Limit.Index.Value
                ? new LogIndex(last.Index)
                : throw ChorusException.Failed(
                    "not_there", $"the log in {name} has a gap at {time}",
                    $"The last state before the gap is -to {last.Index}");
        }
        LogFolder oldest = RecordArchive.Earlier(folder.Location).Select(LogFolder.Open).LastOrDefault() ?? folder;
        ulong first = oldest.Extent.First.Value == 1 && oldest.Extent.Limit.Index > LogIndex.Zero
            ? 1
            : PastOrigin.Snapshots(oldest.Storage, oldest.Extent).LastOrDefault().Value;
        throw ChorusException.Failed(
            "not_there", $"{name} has no state from before {time}",
            first > 0 ? $"Name a later time. The first state is -to {first}" : "Name a later time");
    }

    private static PastPage? FindBefore(LogFolder folder, Moment time, ClockTimeline? timeline)
    {
        PastPage page = Locate(folder, time, timeline);
        // The first record of a cluster has no time.
        if (page is { State: PageState.Read, Index: > 1 })
            return page;
        // The log begins while its time was wrong, so that of a snapshot means nothing either.
        if (page is { State: PageState.NotKept, Index: > 0 })
            return null;
        // The log may begin right after a snapshot, or be empty.
        ClockCut cut =
            (timeline ?? Examine(folder, time, times => times.TimelineAround(time.TimeMicros))).Find(time.TimeMicros);
        foreach (LogIndex index in PastOrigin.Snapshots(folder.Storage, folder.Extent))
        {
            using SnapshotReader snapshot = SnapshotReader.Open(folder.Storage, SnapshotNames.Of(index));
            long lastMicros = snapshot.Header.Last.TimeMicros;
            if (lastMicros >= cut.Micros)
                continue;
            if (cut.Doubt is not { } doubt || lastMicros < doubt.FromMicros)
                return new PastPage { Index = index.Value, TimeMicros = lastMicros };
            throw PastException.Uncertain(time, PastTimes.PageOf(doubt, index.Value - 1, index.Value), false);
        }
        return null;
    }
}
