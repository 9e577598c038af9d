using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Backup;

/// <summary>A point in a log, as a user names it: an index, or else a time.</summary>
internal sealed record LogPoint(LogIndex? Index, long TimeMicros, string Text)
{
    /// <summary>Reads the value of a flag.</summary>
    public static LogPoint Parse(string flag, string text) =>
        Moment.Parse(text, DateTimeOffset.UtcNow) is { } moment
        ? new(moment.Index is { } index ? new LogIndex(index) : null, moment.TimeMicros, text)
        : throw ChorusException.Usage(
            $"{flag}: '{text}' is not an index or a time", $"Write an integer of 1 or more, {TimeText.Forms}");

    /// <summary>The first record that is kept and not before the time; the index after the last if there is none.
    /// </summary>
    public LogIndex FirstAtTime(LogFolder folder)
    {
        using var reader = new LogReader(folder.Storage);
        (ulong from, ulong until) = (folder.Extent.First.Value, folder.Extent.Limit.Index.Next.Value);
        // Time in the log never goes back.
        while (from < until)
        {
            ulong middle = from + ((until - from) / 2);
            RecordHeader record = reader.HeaderAt(folder.Extent, new LogIndex(middle)) ?? throw ChorusException.Failed(
                "changed", $"a file of {folder.Location} was removed while it was read", "Run the command again");
            (from, until) = record.TimeMicros < TimeMicros ? (middle + 1, until) : (from, middle);
        }
        return new LogIndex(from);
    }

    /// <summary>The index of the state just before the time.</summary>
    /// <exception cref="ChorusException">The folder begins later.</exception>
    public LogIndex LastBeforeTime(LogFolder folder)
    {
        if (FindBeforeTime(folder) is { } newest)
            return newest;
        foreach (LogFolder earlier in RecordArchive.Earlier(folder.Location).Select(LogFolder.Open))
        {
            if (FindBeforeTime(earlier) is not { } index)
                continue;
            if (index < earlier.Extent.Limit.Index)
                return index;
            throw ChorusException.Failed(
                "not_there", $"-to {Text}: the log in {folder.Location} has a gap at that time",
                $"The last state before the gap is -to {index}");
        }
        throw ChorusException.Failed(
            "not_there", $"-to {Text}: {folder.Location} has no state from before that time",
            "Name a later time; without a zone it is UTC. Logger dump shows the times of records");
    }

    private LogIndex? FindBeforeTime(LogFolder folder)
    {
        LogIndex first = FirstAtTime(folder);
        // The first record of a cluster has no time.
        if (first > folder.Extent.First && first.Value > 2)
            return new LogIndex(first.Value - 1);
        // The log may begin right after a snapshot, or be empty.
        foreach (LogIndex index in SnapshotStore.Indexes(folder.Storage).Where(index => index.Next >= first))
        {
            using SnapshotReader snapshot = SnapshotReader.Open(folder.Storage, SnapshotNames.Of(index));
            if (snapshot.Header.Last.TimeMicros < TimeMicros)
                return index;
        }
        return null;
    }
}
