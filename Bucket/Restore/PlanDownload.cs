using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Bucket;

/// <summary>Takes verified records that continue those before them.</summary>
internal delegate void RecordSink(ReadOnlySpan<byte> records);

/// <summary>
/// Downloads and verifies the objects of a plan. Its files are not synced: they only serve the restore under way. Used
/// by one thread; blocks.
/// </summary>
/// <param name="folder">The cluster's folder.</param>
/// <param name="plan">What to download.</param>
/// <param name="calls">Runs the downloads.</param>
/// <param name="progress">Hears the length of each object.</param>
internal sealed class PlanDownload(IBucket folder, RestorePlan plan, ParallelCalls calls, Action<long> progress)
{
    /// <summary>The object that was missing or damaged, after a call has failed for that reason.</summary>
    public string? DamagedKey { get; private set; }

    /// <summary>Downloads the snapshot.</summary>
    /// <param name="directory">Gets it under its usual name; null: it is only verified.</param>
    /// <exception cref="ChorusException">It failed.</exception>
    public void GetSnapshot(IStorage? directory)
    {
        if (plan.Base.Index == 0)
            return;
        using IStorageFile? file = directory?.CreateAnew(SnapshotNames.Of(new LogIndex(plan.Base.Index)));
        long position = 0;
        uint checksum = 0;
        foreach ((ListedObject part, byte[]? bytes) in
            calls.Run(plan.Base.Parts, part => part.Bytes, part => folder.Get(part.Key)))
        {
            if (bytes?.Length != part.Bytes)
                throw Damaged(part.Key);
            file?.Write(position, bytes);
            checksum = Crc32C.Compute(bytes, checksum);
            position += bytes!.Length;
            progress(bytes.Length);
        }
        if (checksum != plan.Base.Checksum)
            throw Damaged(plan.Base.Key, "has a damaged snapshot");
    }

    /// <summary>Downloads the messages of the base into a folder of message files.</summary>
    /// <exception cref="ChorusException">It failed.</exception>
    public void GetMessages(IStorage messages)
    {
        foreach ((ExtentObject extent, byte[]? bytes) in
            calls.Run(plan.Extents, extent => extent.Bytes, extent => extent.Read(folder)))
        {
            if (bytes is null)
                throw Damaged(extent.Key);
            using IStorageFile file = messages.CreateAnew(extent.Extent.FileName);
            file.Write(0, bytes);
            progress(bytes.Length);
        }
    }

    /// <summary>Downloads the records after the base, and hands each on once.</summary>
    /// <exception cref="ChorusException">It failed.</exception>
    public void GetLog(RecordSink sink)
    {
        (ulong index, ulong chain) = (plan.Base.Index, plan.Base.Chain);
        foreach ((LogObject records, byte[]? bytes) in
            calls.Run(plan.Log, records => records.Bytes, records => records.Read(folder)))
        {
            if (bytes is null)
                throw Damaged(records.Key);
            ReadOnlySpan<byte> news = records.From(bytes, index + 1);
            ReadOnlySpan<byte> first = news[..(int)RecordCodec.Length(news)];
            if (RecordCodec.Header(first).Chain != RecordCodec.Chain(chain, first))
                throw Damaged(records.Key, $"does not continue the record at index {index}");
            sink(news);
            (index, chain) = (records.Last, records.Chain);
            progress(bytes.Length);
        }
    }

    private ChorusException Damaged(string key, string what = "is missing or damaged")
    {
        DamagedKey = key;
        return BucketErrors.Damaged(folder.Location, key, what);
    }
}
