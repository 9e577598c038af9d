using Chorus.Common.Backup;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Raft;
using Plural = Chorus.Common.Protocol.Plural;

namespace Chorus.Client.Commands;

/// <summary>Tells the user of <c>restore -to TIME</c> that the records around that time may bear wrong times.</summary>
/// <remarks>The time is neither refused nor converted, because it may be one that <c>Logger dump</c> shows.</remarks>
internal static class CutWarning
{
    /// <summary>The warning; null if none is needed.</summary>
    /// <param name="folder">What is restored.</param>
    /// <param name="time">The time that the user has named.</param>
    /// <param name="last">The last index that is restored.</param>
    /// <param name="bucket">What has downloaded the folder, if anything has.</param>
    public static string? Of(string folder, LogPoint time, LogIndex last, BucketRestore? bucket)
    {
        string? doubt;
        try
        {
            var cut = TimeCut.Examine(folder, time, last);
            bucket?.AddOtherRecordsTo(cut);
            doubt = DoubtOf(cut);
        }
        catch (Exception error) when (error is LogCorruptionException or ChorusException)
        {
            // The state may not need these records, so their loss must not prevent the restore.
            doubt = "some records cannot be read, so it is unknown whether the time in the log agreed with the clocks";
        }
        if (doubt is null)
            return null;
        string cure = bucket is null
            ? $"find the first unwanted write with Logger dump {ShellWord.Of(RecordArchive.FolderOf(folder, last))}, "
                + "and pass the index before it to -to"
            : "restore again with another time or index";
        return $"around -to {time.Text}, {doubt}. Check the restored data, which ends at index {last}. If it is not "
            + $"what you want, {cure}";
    }

    private static string? DoubtOf(TimeCut cut)
    {
        if (cut.LagMicros > 0)
        {
            return $"the time in the log was {TextOf(cut.LagMicros)} behind the clocks, so writes from up to that much "
                + "later may be restored";
        }
        if (cut.LeadMicros > 0)
        {
            return $"the time in the log was {TextOf(cut.LeadMicros)} ahead of the clocks, so writes from up to that "
                + "much earlier may be left out";
        }
        if (cut.JumpMicros > 0)
        {
            return $"the time in the log jumped over a pause of {TextOf(cut.JumpMicros)}. If the machines resumed with "
                + "their old time, writes from up to that much later may be restored";
        }
        return null;
    }

    // Rounded up, so that a user who moves the time by this much moves it far enough.
    private static string TextOf(long micros)
    {
        var span = TimeSpan.FromMicroseconds(micros);
        if (span.TotalMinutes < 1)
            return Plural.Of((long)Math.Ceiling(span.TotalSeconds), "second");
        return Plural.Of((long)Math.Ceiling(span.TotalMinutes), "minute");
    }
}
