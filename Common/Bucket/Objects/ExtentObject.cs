using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>An object with an extent of messages, or with its beginning.</summary>
/// <param name="Content">The extent, and how much of it.</param>
/// <param name="FirstMicros">Time of the first batch.</param>
/// <param name="LastMicros">Time of the last batch.</param>
/// <param name="HighestTimeMs">The highest time of a message, which its producer may have chosen.</param>
internal readonly record struct ExtentObject(
    ExtentPrefix Content, long FirstMicros, long LastMicros, long HighestTimeMs)
{
    public const string Folder = "topics/";

    public ExtentKey Extent => Content.Key;

    public ulong End => Content.End;

    public int Bytes => Content.Bytes;

    public string Key => ObjectKey.Of(
        Folder, Extent.Files, (ulong)Extent.Partition, Extent.First, End, (ulong)FirstMicros, (ulong)LastMicros,
        (ulong)HighestTimeMs, Content.Hash, (ulong)Bytes);

    /// <summary>How the keys of all objects of its extent begin.</summary>
    public string KeyPrefix => ObjectKey.Of(Folder, Extent.Files, (ulong)Extent.Partition, Extent.First);

    /// <summary>Reads <see cref="Key"/>; null for any other.</summary>
    public static ExtentObject? Parse(string key)
    {
        if (ObjectKey.Parse(Folder, key) is not
            [var files, var partition, var first, var end, var firstTime, var last, var highest, var hash, var bytes])
            return null;
        if (partition >= TopicLimits.PartitionsMax || end <= first || bytes > int.MaxValue)
            return null;
        var content = new ExtentPrefix(new ExtentKey(files, (int)partition, first), (int)bytes, end, hash);
        return new ExtentObject(content, (long)firstTime, (long)last, (long)highest);
    }

    /// <summary>The object that a base lists. Snapshots lack the highest time, and so do not give its key.</summary>
    public static ExtentObject Of(ExtentInfo info) =>
        new(ExtentPrefix.Of(info), info.FirstMicros, info.LastMicros, info.HighestTimeMs);

    /// <summary>Describes batches; null unless all bytes are valid batches of the extent.</summary>
    public static ExtentObject? Of(ExtentKey key, ReadOnlySpan<byte> batches)
    {
        ExtentPrefix content = ExtentPrefix.Empty(key).Extend(batches);
        if (batches.IsEmpty || content.Bytes != batches.Length)
            return null;
        long highestTimeMs = Common.KeyValue.Extent.HighestTimeMsOf(batches);
        long firstMicros = new BatchFrame(batches).TimeMicros;
        while (new BatchFrame(batches).Length < batches.Length)
            batches = batches[new BatchFrame(batches).Length..];
        return new ExtentObject(content, firstMicros, new BatchFrame(batches).TimeMicros, highestTimeMs);
    }

    /// <summary>Whether some bytes begin with exactly its content.</summary>
    public bool Begins(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= Bytes && ExtentPrefix.Empty(Extent).Extend(bytes[..Bytes]) == Content;

    /// <summary>Whether some bytes are exactly its content.</summary>
    public bool Is(ReadOnlySpan<byte> bytes) => bytes.Length == Bytes && Begins(bytes);

    /// <summary>Downloads and verifies it; null if it is missing or damaged.</summary>
    public byte[]? Read(IBucket folder) => folder.Get(Key) is { } bytes && Is(bytes) ? bytes : null;

    /// <summary>The same into a buffer of its length; false if it is missing or damaged.</summary>
    public bool TryRead(IBucket folder, Memory<byte> into) => folder.TryRead(Key, into) && Begins(into.Span);
}
