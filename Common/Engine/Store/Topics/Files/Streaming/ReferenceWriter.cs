using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Replaces the batches of a chunk by references to their records, where it knows those.</summary>
/// <remarks>See "References" in docs/design/copying.md.</remarks>
internal sealed class ReferenceWriter(IMessageSource source)
{
    /// <summary>See <see cref="MessageFollow.ReferencesFrom"/>.</summary>
    public ulong FirstIndex { get; set; }

    /// <summary>Splits the pieces, so that each has either bytes or references. It needs the lock to be free.</summary>
    /// <param name="chunk">Its pieces describe the batches.</param>
    /// <param name="batches">Valid ones. Those that get no reference stay, and move to the front.</param>
    public void Shorten(MessageChunk chunk, ArrayBufferWriter<byte> batches)
    {
        if (FirstIndex == 0)
            return;
        MessagePiece[] pieces = [.. chunk.Pieces];
        ReadOnlySpan<byte> rest = batches.WrittenSpan;
        chunk.Pieces.Clear();
        batches.ResetWrittenCount();
        foreach (MessagePiece piece in pieces)
        {
            if (piece.Bytes == 0)
                chunk.Pieces.Add(piece);
            lock (source.Lock)
                Split(piece, rest[..(int)piece.Bytes], chunk, batches);
            rest = rest[(int)piece.Bytes..];
        }
    }

    private void Split(MessagePiece whole, ReadOnlySpan<byte> batches, MessageChunk chunk, ArrayBufferWriter<byte> kept)
    {
        var key = new ExtentKey(whole.Files, (int)whole.Partition, whole.Extent);
        MessagePiece? part = null;
        for (int at = 0; at < batches.Length;)
        {
            ReadOnlySpan<byte> batch = batches.Slice(at, new BatchFrame(batches[at..]).Length);
            int position = (int)whole.Position + at;
            BatchSource origin = source.Origins.Find(key, position);
            bool refers = origin.Index.Value >= FirstIndex;
            if (part is null || refers != (part.References.Count > 0))
            {
                part = new MessagePiece(whole) { Position = (uint)position, Bytes = 0 };
                chunk.Pieces.Add(part);
            }
            if (refers)
                part.References.Add(ReferenceTo(origin, batch));
            else
                kept.Write(batch);
            part.Bytes += (uint)batch.Length;
            at += batch.Length;
        }
    }

    private static BatchReference ReferenceTo(BatchSource origin, ReadOnlySpan<byte> batch) => new()
    {
        Header = ByteString.CopyFrom(batch[..BatchFrame.HeaderBytes]),
        Index = origin.Index.Value,
        BytesToEnd = origin.BytesToEnd,
    };
}
