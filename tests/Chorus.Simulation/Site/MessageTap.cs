using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Simulation.Site;

/// <summary>Counts how messages cross a link, and can spoil their references or keep them back.</summary>
internal sealed class MessageTap
{
    /// <summary>Changes each reference, as a source with a bug would. The chunk keeps a valid checksum.</summary>
    public Action<BatchReference>? Spoil { get; set; }

    /// <summary>Whether the link carries only the log.</summary>
    public bool DropsMessages { get; set; }

    /// <summary>Whether it carries all but the feeds.</summary>
    public bool DropsFeeds { get; set; }

    public long ReferencesTotal { get; private set; }

    /// <summary>The batches that have crossed as bytes, in a stream or as parts of files.</summary>
    public long BatchBytesTotal { get; private set; }

    /// <summary>Returns what the link carries instead of some frames; null if nothing.</summary>
    public byte[][]? Pass(byte[][] frames)
    {
        if (frames is not [.., { } frame, { } body] || !TransferHeader.TryDecode(frame, out TransferHeader header))
            return DropsFeeds ? null : frames;
        bool isChunk = header is { Type: TransferMessageType.Chunk, Content: TransferContent.Messages, Count: 1 };
        if (!isChunk && header.Type != TransferMessageType.TopicReply)
            return frames;
        if (DropsMessages)
            return null;
        BatchBytesTotal += isChunk ? header.Position : body.Length;
        return isChunk ? [.. frames[..^2], .. PassChunk(header, body)] : frames;
    }

    private byte[][] PassChunk(TransferHeader header, byte[] body)
    {
        MessageChunk chunk = MessageChunk.Parser.ParseFrom(body.AsSpan((int)header.Position));
        foreach (BatchReference reference in chunk.Pieces.SelectMany(piece => piece.References))
        {
            ReferencesTotal++;
            Spoil?.Invoke(reference);
        }
        byte[] description = chunk.ToByteArray();
        byte[] frame = new byte[TransferHeader.SizeBytes];
        (header with { Chain = Crc32C.Compute(description) }).Encode(frame);
        return [frame, [.. body.AsSpan(0, (int)header.Position), .. description]];
    }
}
