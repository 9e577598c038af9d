using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Walks the entries of some key blocks of a run. <see cref="RunWriter"/> describes their format.</summary>
internal sealed class RunKeys(RunReader reader, int fromBlock, int untilBlock)
{
    private readonly byte[] _key = new byte[HintedKeys.KeyBytesMax];
    private ArraySegment<byte> _block;
    private int _nextBlock = fromBlock;
    private int _keyLength;
    private int _position;
    private int _nextEntry;
    private int _slice;

    /// <summary>The key of the present entry.</summary>
    public ReadOnlySpan<byte> Key => _key.AsSpan(0, _keyLength);

    public bool MoveNext()
    {
        if (_nextEntry == _block.Count)
        {
            if (_nextBlock >= untilBlock)
                return false;
            _block = reader.ReadKeyBlock(_nextBlock++);
            _nextEntry = 0;
        }
        ReadOnlySpan<byte> block = _block;
        int sharedBytes = block[_nextEntry];
        int restBytes = block[_nextEntry + 1];
        block.Slice(_nextEntry + 2, restBytes).CopyTo(_key.AsSpan(sharedBytes));
        _keyLength = sharedBytes + restBytes;
        _position = _nextEntry + 2 + restBytes;
        _nextEntry = _position + block[_position..].IndexOf((byte)0) + 1;
        _slice = -1;
        return true;
    }

    /// <summary>Gets the number of the next slice that has the key; false after the last.</summary>
    public bool TryReadSlice(out int number)
    {
        WireReader.TryReadVarint(_block, ref _position, out ulong distance);
        _slice += (int)distance;
        number = _slice;
        return distance > 0;
    }
}
