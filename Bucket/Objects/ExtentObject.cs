using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>An object with an extent of messages, or with its beginning.</summary>
/// <param name="Content">The extent, and how much of it.</param>
/// <param name="FirstMicros">Time of the first batch.</param>
/// <param name="LastMicros">Time of the last batch.</param>
internal readonly record struct ExtentObject(ExtentPrefix Content, long FirstMicros, long LastMicros)
{
    public const string Folder = "topics/";

    public ExtentKey Extent => Content.Key;

    public ulong End => Content.End;

    public int Bytes => Content.Bytes;

    public string Key => ObjectKey.Of(
        Folder, Extent.Files, (ulong)Extent.Partition, Extent.First, End, (ulong)FirstMicros, (ulong)LastMicros,
        Content.Hash, (ulong)Bytes);

    /// <summary>How the keys of all objects of its extent begin.</summary>
    public string KeyPrefix => ObjectKey.Of(Folder, Extent.Files, (ulong)Extent.Partition, Extent.First);

    /// <summary>Reads <see cref="Key"/>; null for any other.</summary>
    public static ExtentObject? Parse(string key)
    {
        if (ObjectKey.Parse(Folder, key) is not
            [var files, var partition, var first, var end, var firstTime, var lastTime, var hash, var bytes])
            return null;
        if (partition >= TopicLimits.PartitionsMax || end <= first || bytes > int.MaxValue)
            return null;
        var content = new ExtentPrefix(new ExtentKey(files, (int)partition, first), (int)bytes, end, hash);
        return new ExtentObject(content, (long)firstTime, (long)lastTime);
    }

    /// <summary>The object that a snapshot needs.</summary>
    public static ExtentObject Of(ExtentInfo info) => new(ExtentPrefix.Of(info), info.FirstMicros, info.LastMicros);

    /// <summary>Describes batches; null unless all bytes are valid batches of the extent.</summary>
    public static ExtentObject? Of(ExtentKey key, ReadOnlySpan<byte> batches)
    {
        ExtentPrefix content = ExtentPrefix.Empty(key).Extend(batches);
        if (batches.IsEmpty || content.Bytes != batches.Length)
            return null;
        long firstMicros = new BatchFrame(batches).TimeMicros;
        while (new BatchFrame(batches).Length < batches.Length)
            batches = batches[new BatchFrame(batches).Length..];
        return new ExtentObject(content, firstMicros, new BatchFrame(batches).TimeMicros);
    }

    /// <summary>Whether some bytes begin with exactly its content.</summary>
    public bool Begins(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= Bytes && ExtentPrefix.Empty(Extent).Extend(bytes[..Bytes]) == Content;

    /// <summary>Downloads and verifies it; null if it is missing or damaged.</summary>
    public byte[]? Read(IBucket folder) =>
        folder.Get(Key) is { } bytes && bytes.Length == Bytes && Begins(bytes) ? bytes : null;
}
