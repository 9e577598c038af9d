using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Backup;

/// <summary>
/// The place at which a restore to a time cuts the log. The <see cref="TimeNote"/>s around it tell whether records
/// there may stand on the wrong side, because their times are not those of the clocks.
/// </summary>
/// <param name="timeMicros">The time that the user has named.</param>
/// <param name="lastMicros">The time of the last record that is restored.</param>
/// <param name="nextMicros">The time of the first record that is left out; null if none is.</param>
internal sealed class TimeCut(long timeMicros, long lastMicros, long? nextMicros)
{
    /// <summary>The time from which notes concern the cut.</summary>
    public long FromMicros => lastMicros - TimeNote.IntervalMicros;

    /// <summary>The time from which they no longer do.</summary>
    public long UntilMicros => (nextMicros ?? lastMicros) + TimeNote.IntervalMicros;

    /// <summary>The largest lag of the log with which later writes may be restored; 0 if there is none.</summary>
    public long LagMicros { get; private set; }

    /// <summary>The largest lead of the log with which earlier writes may be left out; 0 if there is none.</summary>
    public long LeadMicros { get; private set; }

    /// <summary>The largest jump before which later writes may have got old times; 0 if there is none.</summary>
    public long JumpMicros { get; private set; }

    /// <summary>Reads the records around a cut.</summary>
    /// <param name="path">The folder of a backup or a Logger.</param>
    /// <param name="time">The time that the user has named.</param>
    /// <param name="last">The last index that is restored.</param>
    /// <exception cref="LogCorruptionException">One of those records is damaged.</exception>
    public static TimeCut Examine(string path, LogPoint time, LogIndex last)
    {
        LogFolder folder = LogFolder.Open(RecordArchive.FolderOf(path, last));
        LogExtent extent = folder.Extent;
        using var reader = new LogReader(folder.Storage);
        var cut = new TimeCut(time.TimeMicros, TimeAt(last) ?? time.TimeMicros, TimeAt(last.Next));
        var walk = new LogWalk(reader, extent, FirstAt(cut.FromMicros), FirstAt(cut.UntilMicros));
        while (walk.Read())
            cut.Add(walk.Header, walk.Payload);
        return cut;

        long? TimeAt(LogIndex index) => index.Next >= extent.First && index <= extent.Limit.Index
            ? reader.HeaderAt(extent, index)?.TimeMicros
            : null;

        LogIndex FirstAt(long micros) => (time with { TimeMicros = micros }).FirstAtTime(folder);
    }

    /// <summary>Takes any record of the log into account, in any order.</summary>
    public void Add(in RecordHeader header, ReadOnlySpan<byte> payload)
    {
        if (header.TimeMicros < FromMicros || header.TimeMicros >= UntilMicros
            || TimeNote.Read(header.Kind, payload) is not { } note)
            return;
        // In an idle cluster, the nearest records may be so far from the time that the difference changes nothing.
        if (lastMicros + note.ClocksAheadMicros >= timeMicros)
            LagMicros = Math.Max(LagMicros, note.ClocksAheadMicros);
        if (nextMicros + note.ClocksAheadMicros < timeMicros)
            LeadMicros = Math.Max(LeadMicros, -note.ClocksAheadMicros);
        foreach (TimeJump jump in note.Jumps.All)
        {
            long stepMicros = jump.ToMicros - jump.FromMicros;
            if (jump.ToMicros >= timeMicros && lastMicros + stepMicros >= timeMicros)
                JumpMicros = Math.Max(JumpMicros, stepMicros);
        }
    }
}
