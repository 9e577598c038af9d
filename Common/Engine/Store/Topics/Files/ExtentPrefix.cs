using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The beginning of an extent, as far as its batches were verified.</summary>
/// <param name="Key">The extent.</param>
/// <param name="Bytes">The length of those batches.</param>
/// <param name="End">The offset after them.</param>
/// <param name="Hash">Their hash.</param>
internal readonly record struct ExtentPrefix(ExtentKey Key, int Bytes, ulong End, ulong Hash)
{
    /// <summary>Nothing of an extent.</summary>
    public static ExtentPrefix Empty(ExtentKey key) => new(key, 0, key.First, 0);

    /// <summary>All of an extent.</summary>
    public static ExtentPrefix Of(ExtentInfo all) => new(ExtentKey.Of(all), (int)all.Bytes, all.End, all.Hash);

    /// <summary>The same after the valid batches at the beginning of the bytes that follow it.</summary>
    public ExtentPrefix Extend(ReadOnlySpan<byte> bytes)
    {
        ExtentPrefix prefix = this;
        while (new BatchFrame(bytes) is var batch && batch.IsValid(Key, prefix.End))
        {
            prefix = new(
                Key, prefix.Bytes + batch.Length, batch.End, BatchFrame.AddToHash(prefix.Hash, batch.Checksum));
            bytes = bytes[batch.Length..];
        }
        return prefix;
    }

    /// <summary>Whether it is exactly what the state describes.</summary>
    public bool Is(ExtentInfo extent) => Bytes == extent.Bytes && End == extent.End && Hash == extent.Hash;
}
