using System.Buffers;
using Chorus.Common.KeyValue;

namespace Chorus.Common.Store;

/// <summary>
/// Writes pieces of the cache to their file. Small ones that follow each other share a write, which costs less than a
/// system call for each. Used by the thread of the files.
/// </summary>
internal sealed class PieceWriter(ExtentWriter writer)
{
    private const int JoinedBytesMax = 256 << 10;

    private readonly ArrayBufferWriter<byte> _joined = new();
    private int _position;

    /// <summary>Writes the pieces of one extent, in their order.</summary>
    /// <param name="key">The extent.</param>
    /// <param name="pieces">There may be holes between them.</param>
    /// <param name="cut">Gets the extent if its file ended before a piece.</param>
    public void Write(ExtentKey key, IEnumerable<BatchCache.Piece> pieces, List<ExtentKey> cut)
    {
        // A full disk may have ended the last call.
        _joined.ResetWrittenCount();
        foreach (BatchCache.Piece piece in pieces)
        {
            bool isLarge = piece.Bytes.Length > JoinedBytesMax / 4;
            if (isLarge || piece.Position != _position + _joined.WrittenCount
                || _joined.WrittenCount + piece.Bytes.Length > JoinedBytesMax)
            {
                WriteJoined(key, cut);
                _position = piece.Position;
            }
            if (!isLarge)
                _joined.Write(piece.Bytes);
            else if (!writer.Write(key, piece.Position, piece.Bytes))
                cut.Add(key);
        }
        WriteJoined(key, cut);
    }

    private void WriteJoined(ExtentKey key, List<ExtentKey> cut)
    {
        if (_joined.WrittenCount > 0 && !writer.Write(key, _position, _joined.WrittenSpan))
            cut.Add(key);
        _joined.ResetWrittenCount();
    }
}
