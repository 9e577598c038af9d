using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>The files that a Logger has of one partition, and how far the cluster is.</summary>
internal sealed class ArchivedPartition(ulong files, int number)
{
    // Messages count as recent for one to two such periods after they were copied.
    private const long PeriodMicros = 2_000_000;

    private long _periodAtMicros = long.MinValue / 2;
    private ulong _periodFirst;
    private ulong _recentFirst;

    /// <summary>See <see cref="TopicInfo.Files"/>.</summary>
    public ulong Files => files;

    /// <summary>Its number.</summary>
    public int Number => number;

    /// <summary>In the order of their offsets; there may be gaps. All but the last are durable.</summary>
    public List<ArchivedExtent> Extents { get; } = [];

    /// <summary>The last file; null if there is none, or messages after it were given up.</summary>
    public ArchivedExtent? Tail => Extents is [.., { } last] && last.Content.End == Next ? last : null;

    /// <summary>The offset at which copying continues.</summary>
    public ulong Next { get; set; }

    /// <summary>The length of its files.</summary>
    public long Bytes { get; set; }

    /// <summary>The offset at which the open stream has left it to fetches; null if it has not.</summary>
    public ulong? LeftStreamAt { get; set; }

    /// <summary>The cluster has trimmed the extents that begin before this offset.</summary>
    public ulong TrimmedUntil { get; set; }

    /// <summary>Where the replicas' readers of a compacted topic begin, as far as a source has said it.</summary>
    public ulong TableFirst { get; set; }

    /// <summary>The highest offset of Kafka's DeleteRecords, as far as a source has said it.</summary>
    public ulong Purged { get; set; }

    /// <summary>The highest end that a source has reported.</summary>
    public ulong SourceEnd { get; set; }

    /// <summary>The first message that counts as lost if it is not copied; null: no source has listed it yet.</summary>
    public ulong? OwedFrom { get; set; }

    /// <summary>The first message that the archive or its bucket must still have; null: it is not known yet.</summary>
    public ulong? KeptFrom { get; set; }

    /// <summary>The messages from there on that neither has, when they were last counted.</summary>
    public ulong Missing { get; set; }

    /// <summary>How many of those an operator has given up.</summary>
    public ulong AcceptedLoss { get; set; }

    /// <summary>Whether the cluster has deleted its topic.</summary>
    public bool IsDeleted { get; set; }

    /// <summary>Its fetches; null while it needs none.</summary>
    public PartitionBacklog? Backlog { get; set; }

    /// <summary>The first offset that is here.</summary>
    public ulong First => Extents is [{ } oldest, ..] ? oldest.Key.First : Next;

    /// <summary>Messages that are still to be copied.</summary>
    public ulong Lag => SourceEnd - Math.Min(Next, SourceEnd);

    /// <summary>The position of the last extent that begins at or before an offset; otherwise 0.</summary>
    public int IndexOf(ulong offset) => Extents.FindFloor(offset, extent => extent.Key.First);

    /// <summary>The extent that begins at an offset; null if none does.</summary>
    public ArchivedExtent? Find(ulong first) =>
        Extents.ElementAtOrDefault(IndexOf(first)) is { } extent && extent.Key.First == first ? extent : null;

    /// <summary>What it has of the extent that begins at an offset, which may be nothing.</summary>
    public ExtentPrefix ContentOf(ulong first) => Find(first)?.Content ?? ExtentPrefix.Empty(new(files, number, first));

    /// <summary>The ranges between an offset and <see cref="Next"/> that no file covers.</summary>
    public IEnumerable<OffsetGap> GapsFrom(ulong next)
    {
        foreach (ArchivedExtent extent in Extents)
        {
            if (next < extent.Key.First)
                yield return new OffsetGap(extent.Key with { First = next }, extent.Key.First);
            next = Math.Max(next, extent.IsUnread ? FirstAfter(extent.Key.First) : extent.Content.End);
        }
        if (next < Next)
            yield return new OffsetGap(new ExtentKey(files, number, next), Next);
    }

    /// <summary>Where the first extent after an offset begins, or will begin.</summary>
    public ulong FirstAfter(ulong offset) => Extents.ElementAtOrDefault(CountUpTo(offset))?.Key.First ?? Next;

    /// <summary>Adds an extent at its place.</summary>
    public void Insert(ArchivedExtent extent) => Extents.Insert(CountUpTo(extent.Key.First), extent);

    /// <summary>The messages from <see cref="Next"/> on are about to be copied.</summary>
    public void NoteCopying(long nowMicros)
    {
        if (nowMicros - _periodAtMicros < PeriodMicros)
            return;
        _recentFirst = IsRecent(_periodFirst, nowMicros) ? _periodFirst : Next;
        _periodFirst = Next;
        _periodAtMicros = nowMicros;
    }

    /// <summary>Whether a message was copied in the last few seconds.</summary>
    public bool IsRecent(ulong offset, long nowMicros) =>
        offset >= _recentFirst && nowMicros - _periodAtMicros < 2 * PeriodMicros;

    private int CountUpTo(ulong offset) => Extents.CountWhile(offset, (extent, last) => extent.Key.First <= last);
}

/// <summary>One file of a Logger's archive.</summary>
internal sealed class ArchivedExtent(ExtentPrefix content)
{
    private const long Unknown = long.MinValue;

    // Not nullable, because several threads set it without a lock.
    private long _firstMicros = Unknown;

    /// <summary>What the file must hold.</summary>
    public ExtentPrefix Content
    {
        get;
        set
        {
            field = value;
            HighestTimeMs = null;
        }
    } = content;

    /// <summary>The highest time of its messages; null if that is not known.</summary>
    public long? HighestTimeMs { get; set; }

    /// <summary>How often this process has repaired the file.</summary>
    public int Repairs { get; set; }

    /// <summary>Names the file.</summary>
    public ExtentKey Key => Content.Key;

    /// <summary>How much of the file holds batches.</summary>
    public int Bytes => Content.Bytes;

    /// <summary>How much of the file a bucket has, or does not want. Set by the uploader's thread.</summary>
    public int UploadedBytes { get; set; }

    /// <summary>Whether only its length is known, because no index has listed it and no scrub has read it.</summary>
    public bool IsUnread => Content.End == Key.First;

    /// <summary>The time of its first batch, which is read once; null if that is missing or damaged.</summary>
    public long? FirstMicros(IStorage storage)
    {
        if (_firstMicros != Unknown)
            return _firstMicros;
        if (ExtentReader.ReadPiece(storage, Key, 0, BatchFrame.HeaderBytes) is not
            { Length: BatchFrame.HeaderBytes } header)
            return null;
        var batch = new BatchFrame(ExtentReader.ReadPiece(storage, Key, 0, new BatchFrame(header.Span).Length).Span);
        if (!batch.IsValid(Key, Key.First))
            return null;
        return _firstMicros = batch.TimeMicros;
    }

    /// <summary>Reads a file for the highest time of its messages; null if it is missing or damaged.</summary>
    public static long? ReadHighestTimeMs(IStorage storage, ExtentPrefix content)
    {
        ExtentKey key = content.Key;
        int bytes = content.Bytes;
        byte[] buffer = ArrayPool<byte>.Shared.Rent(bytes);
        ReadOnlySpan<byte> batches = buffer.AsSpan(0, ExtentReader.Read(storage, key, 0, buffer.AsSpan(0, bytes)));
        long? timeMs = ExtentPrefix.Empty(key).Extend(batches).Bytes == bytes ? Extent.HighestTimeMsOf(batches) : null;
        ArrayPool<byte>.Shared.Return(buffer);
        return timeMs;
    }

    /// <summary>Its key and length.</summary>
    public ExtentInfo Describe() =>
        new() { Files = Key.Files, Partition = (uint)Key.Partition, First = Key.First, Bytes = (uint)Bytes };
}
