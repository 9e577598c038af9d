using System.Buffers;
using System.Buffers.Binary;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Writes a run: blocks of slices, blocks of keys, the root, and the length of the root as a u32.</summary>
/// <remarks>
/// An entry of a key block has the number of bytes that its key shares with the one before (u8), the length of the rest
/// (u8), and that rest. The numbers of its slices follow as varints, each as its distance from the one before, the
/// first from -1. No byte of those is zero, so a zero ends the entry.
/// </remarks>
internal sealed class RunWriter(IStorageFile file)
{
    public const int SlicesPerBlock = 64;

    /// <summary>A key block ends with the entry that reaches this length.</summary>
    public const int KeyBlockBytes = 4 << 10;

    private const int WriteBytes = 48 << 10;
    private const int VarintBytesMax = 10;

    private readonly ArrayBufferWriter<byte> _output = new(WriteBytes + (2 * KeyBlockBytes));
    private readonly List<RunBlock> _sliceBlocks = [];
    private readonly List<RunBlock> _keyBlocks = [];
    private readonly byte[] _key = new byte[HintedKeys.KeyBytesMax];
    private byte[] _firstKey = [];
    private int _keyLength;
    private int _lastSlice;
    private int _blockFrom;
    private int _fileBytes;

    private ReadOnlySpan<byte> OpenBlock => _output.WrittenSpan[_blockFrom..];

    /// <summary>Writes all slices, before the first key.</summary>
    public void WriteSlices(IEnumerable<IndexSlice> slices)
    {
        foreach (IndexSlice slice in slices)
        {
            slice.Encode(_output.GetSpan(IndexSlice.EncodedBytes));
            _output.Advance(IndexSlice.EncodedBytes);
            if (OpenBlock.Length == SlicesPerBlock * IndexSlice.EncodedBytes)
                EndBlock(_sliceBlocks);
        }
        EndBlock(_sliceBlocks);
    }

    /// <summary>Notes that a slice has a key, which is not empty. Calls are sorted by key, and then by slice.</summary>
    public void Add(ReadOnlySpan<byte> key, int slice)
    {
        if (!key.SequenceEqual(_key.AsSpan(0, _keyLength)))
            BeginEntry(key);
        if (slice == _lastSlice)
            return;
        _output.Advance(WireWriter.WriteVarint(_output.GetSpan(VarintBytesMax), (ulong)(slice - _lastSlice)));
        _lastSlice = slice;
    }

    /// <summary>Ends the file. It needs no sync, because a torn run fails its checksums.</summary>
    public IndexRun Finish(RunCover[] covers)
    {
        EndEntry();
        EndBlock(_keyBlocks);
        byte[] root = new RunRoot(covers, [.. _sliceBlocks], [.. _keyBlocks]).Encode();
        _output.Write(root);
        BinaryPrimitives.WriteInt32LittleEndian(_output.GetSpan(sizeof(int)), root.Length);
        _output.Advance(sizeof(int));
        Flush();
        return new IndexRun(covers[0].Content.Key, covers[^1].Content.End, covers.Length, _fileBytes);
    }

    private void BeginEntry(ReadOnlySpan<byte> key)
    {
        EndEntry();
        if (OpenBlock.Length >= KeyBlockBytes)
            EndBlock(_keyBlocks);
        int sharedBytes = 0;
        if (OpenBlock.IsEmpty)
            _firstKey = key.ToArray();
        else
            sharedBytes = key.CommonPrefixLength(_key.AsSpan(0, _keyLength));
        _output.Write([(byte)sharedBytes, (byte)(key.Length - sharedBytes)]);
        _output.Write(key[sharedBytes..]);
        key.CopyTo(_key);
        _keyLength = key.Length;
        _lastSlice = -1;
    }

    private void EndEntry()
    {
        if (_keyLength > 0)
            _output.Write<byte>([0]);
    }

    private void EndBlock(List<RunBlock> blocks)
    {
        if (!OpenBlock.IsEmpty)
            blocks.Add(new RunBlock(_fileBytes + _blockFrom, OpenBlock.Length, Crc32C.Compute(OpenBlock), _firstKey));
        if (_output.WrittenCount >= WriteBytes)
            Flush();
        _blockFrom = _output.WrittenCount;
    }

    private void Flush()
    {
        file.Write(_fileBytes, _output.WrittenSpan);
        _fileBytes += _output.WrittenCount;
        _output.ResetWrittenCount();
    }
}
