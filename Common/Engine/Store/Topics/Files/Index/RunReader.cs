using System.Buffers.Binary;
using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Reads and verifies the blocks of a run. At any failure it marks the run as damaged, and throws an
/// <see cref="InvalidDataException"/>. Used by one thread.
/// </summary>
internal sealed class RunReader(IStorage storage, IndexRun run, RootCache roots) : IDisposable
{
    private const int RootBytesMax = 8 << 20;

    private IStorageFile? _file;
    private byte[] _keys = [];
    private byte[] _slices = [];
    private int _sliceBlock = -1;

    public IndexRun Run => run;

    public RunRoot Root => field ??= roots.Find(run) ?? ReadRoot();

    public IndexSlice ReadSlice(int number)
    {
        (int block, int place) = Math.DivRem(number, RunWriter.SlicesPerBlock);
        if (block != _sliceBlock)
            ReadBlock(Root.SliceBlocks[block], ref _slices);
        _sliceBlock = block;
        return IndexSlice.Decode(_slices.AsSpan(place * IndexSlice.EncodedBytes));
    }

    /// <summary>The result is valid until the next call.</summary>
    public ArraySegment<byte> ReadKeyBlock(int number) => ReadBlock(Root.KeyBlocks[number], ref _keys);

    public void Dispose() => _file?.Dispose();

    private RunRoot ReadRoot()
    {
        Span<byte> trailer = stackalloc byte[sizeof(uint)];
        Read(run.Bytes - trailer.Length, trailer);
        byte[] bytes = new byte[Math.Min(BinaryPrimitives.ReadUInt32LittleEndian(trailer), RootBytesMax)];
        Read(run.Bytes - trailer.Length - bytes.Length, bytes);
        RunRoot? root = RunRoot.Decode(bytes);
        if (root is null || root.Covers[0].Content.Key != run.Start || root.Covers[^1].Content.End != run.End)
            throw Damaged();
        roots.Add(run, root);
        return root;
    }

    private ArraySegment<byte> ReadBlock(RunBlock block, ref byte[] buffer)
    {
        if (buffer.Length < block.Length)
            buffer = new byte[block.Length];
        var bytes = new ArraySegment<byte>(buffer, 0, block.Length);
        Read(block.Position, bytes);
        return Crc32C.Compute(bytes) == block.Checksum ? bytes : throw Damaged();
    }

    private void Read(long position, Span<byte> into)
    {
        try
        {
            _file ??= storage.OpenToRead(run.Name);
            if (position < 0 || _file.Read(position, into) != into.Length)
                throw Damaged();
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw Damaged();
        }
    }

    private InvalidDataException Damaged()
    {
        run.MarkDamaged();
        return new InvalidDataException($"{run.Name} is damaged or missing");
    }
}
