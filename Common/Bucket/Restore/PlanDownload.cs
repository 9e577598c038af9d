using System.Buffers;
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
    private const int PooledBytesMax = 32 << 20;
    private const int PooledCountMax = 16;

    // Memory that a process touches for the first time costs about as much as downloading its content.
    private readonly ArrayPool<byte> _buffers = ArrayPool<byte>.Create(PooledBytesMax, PooledCountMax);

    /// <summary>The objects that were missing or damaged, after a call has failed for that reason.</summary>
    public List<string> DamagedKeys { get; } = [];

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
        foreach ((_, Memory<byte> bytes) in
            Read(plan.Base.Parts, part => part, (part, into) => folder.TryRead(part.Key, into)))
        {
            file?.Write(position, bytes.Span);
            checksum = Crc32C.Compute(bytes.Span, checksum);
            position += bytes.Length;
        }
        if (checksum != plan.Base.Checksum)
            throw Damaged(plan.Base.Key, "has a damaged snapshot");
    }

    /// <summary>Downloads the messages of the base into a folder of message files.</summary>
    /// <remarks>It goes on after a damaged object, so that one attempt finds them all.</remarks>
    /// <exception cref="ChorusException">It failed.</exception>
    public void GetMessages(IStorage messages)
    {
        foreach ((ExtentObject extent, Memory<byte> bytes) in Read(
            plan.Extents, one => new(one.Key, one.Bytes), (one, into) => one.TryRead(folder, into), goesOn: true))
        {
            using IStorageFile file = messages.CreateAnew(extent.Extent.FileName);
            file.Write(0, bytes.Span);
        }
    }

    /// <summary>Downloads the records after the base, and hands each on once.</summary>
    /// <exception cref="ChorusException">It failed.</exception>
    public void GetLog(RecordSink sink)
    {
        (ulong index, ulong chain) = (plan.Base.Index, plan.Base.Chain);
        foreach ((LogObject records, Memory<byte> bytes) in
            Read(plan.Log, one => new(one.Key, one.Bytes), (one, into) => one.TryRead(folder, into)))
        {
            ReadOnlySpan<byte> news = records.From(bytes.Span, index + 1);
            ReadOnlySpan<byte> first = news[..(int)RecordCodec.Length(news)];
            if (RecordCodec.Header(first).Chain != RecordCodec.Chain(chain, first))
                throw Damaged(records.Key, $"does not continue the record at index {index}");
            sink(news);
            (index, chain) = (records.Last, records.Chain);
        }
    }

    // The bytes of an object are valid until the next one is asked for.
    private IEnumerable<(T Item, Memory<byte> Bytes)> Read<T>(
        IEnumerable<T> items, Func<T, ListedObject> describe, Func<T, Memory<byte>, bool> tryRead, bool goesOn = false)
    {
        byte[]? Download(T item)
        {
            int length = (int)describe(item).Bytes;
            byte[] buffer = _buffers.Rent(length);
            return tryRead(item, buffer.AsMemory(0, length)) ? buffer : null;
        }

        foreach ((T item, byte[]? buffer) in calls.Run(items, item => describe(item).Bytes, Download))
        {
            (string key, long length) = describe(item);
            if (buffer is null)
            {
                DamagedKeys.Add(key);
                if (goesOn)
                    continue;
                break;
            }
            yield return (item, buffer.AsMemory(0, (int)length));
            _buffers.Return(buffer);
            progress(length);
        }
        if (DamagedKeys is [var first, .. var others])
        {
            string more = others.Count > 0 ? $", like {others.Count} more" : "";
            throw BucketErrors.Damaged(folder.Location, first, $"is missing or damaged{more}");
        }
    }

    private ChorusException Damaged(string key, string what)
    {
        DamagedKeys.Add(key);
        return BucketErrors.Damaged(folder.Location, key, what);
    }
}
