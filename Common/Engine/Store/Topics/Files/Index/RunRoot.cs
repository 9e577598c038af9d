using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>A block of a run. A block of slices has an empty first key.</summary>
internal readonly record struct RunBlock(int Position, int Length, uint Checksum, byte[] FirstKey);

/// <summary>
/// The table of contents at the end of a run. It has the checksums of all blocks, so no block of another position or
/// another run can pass for one of them.
/// </summary>
internal sealed record RunRoot(RunCover[] Covers, RunBlock[] SliceBlocks, RunBlock[] KeyBlocks)
{
    private const int Format = 1;
    private const int ItemMemoryBytes = 64;

    public int SliceCount => Covers[^1].EndSlice;

    /// <summary>About how much memory it takes.</summary>
    public long MemoryBytes { get; } = KeyBlocks.Sum(block => (long)block.FirstKey.Length)
        + (ItemMemoryBytes * (4L + Covers.Length + SliceBlocks.Length + KeyBlocks.Length));

    /// <summary>Reverses <see cref="Encode"/>; null if the bytes are damaged, or have another format.</summary>
    public static RunRoot? Decode(byte[] bytes)
    {
        if (!SmallFiles.TryCheck(bytes, out ReadOnlySpan<byte> content) || content.Length < sizeof(int))
            return null;
        using var reader = new BinaryReader(new MemoryStream(bytes, sizeof(uint), content.Length));
        if (reader.ReadInt32() != Format)
            return null;
        var covers = new RunCover[reader.ReadInt32()];
        for (int i = 0; i < covers.Length; i++)
        {
            var key = new ExtentKey(reader.ReadUInt64(), reader.ReadInt32(), reader.ReadUInt64());
            var prefix = new ExtentPrefix(key, reader.ReadInt32(), reader.ReadUInt64(), reader.ReadUInt64());
            covers[i] = new RunCover(prefix, reader.ReadInt32(), reader.ReadInt32());
        }
        return new RunRoot(covers, ReadBlocks(reader), ReadBlocks(reader));
    }

    /// <summary>Its bytes, with a checksum.</summary>
    public byte[] Encode()
    {
        using var stream = new MemoryStream();
        using var writer = new BinaryWriter(stream);
        writer.Write(Format);
        writer.Write(Covers.Length);
        foreach (RunCover cover in Covers)
        {
            writer.Write(cover.Content.Key.Files);
            writer.Write(cover.Content.Key.Partition);
            writer.Write(cover.Content.Key.First);
            writer.Write(cover.Content.Bytes);
            writer.Write(cover.Content.End);
            writer.Write(cover.Content.Hash);
            writer.Write(cover.FirstSlice);
            writer.Write(cover.EndSlice);
        }
        WriteBlocks(writer, SliceBlocks);
        WriteBlocks(writer, KeyBlocks);
        return SmallFiles.WithChecksum(stream.ToArray());
    }

    /// <summary>What it covers of an extent; null if nothing.</summary>
    public RunCover? Find(ExtentKey key)
    {
        RunCover cover = Covers[Covers.FindFloor(key.First, one => one.Content.Key.First)];
        return cover.Content.Key == key ? cover : null;
    }

    private static RunBlock[] ReadBlocks(BinaryReader reader)
    {
        var blocks = new RunBlock[reader.ReadInt32()];
        for (int i = 0; i < blocks.Length; i++)
        {
            blocks[i] = new RunBlock(
                reader.ReadInt32(), reader.ReadInt32(), reader.ReadUInt32(), reader.ReadBytes(reader.ReadByte()));
        }
        return blocks;
    }

    private static void WriteBlocks(BinaryWriter writer, RunBlock[] blocks)
    {
        writer.Write(blocks.Length);
        foreach (RunBlock block in blocks)
        {
            writer.Write(block.Position);
            writer.Write(block.Length);
            writer.Write(block.Checksum);
            writer.Write((byte)block.FirstKey.Length);
            writer.Write(block.FirstKey);
        }
    }
}
