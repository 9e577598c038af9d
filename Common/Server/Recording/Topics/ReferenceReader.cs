using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>Puts batches together from their references and a Logger's own log. Used by one thread.</summary>
/// <remarks>
/// It verifies no batch and reports no error. A batch that the log lacks stays zero, with its header, so the archive
/// refuses it, as it does one that fails its checksum because the reference is wrong.
/// </remarks>
internal sealed class ReferenceReader(TopicArchive archive, LogView view)
{
    // A seek in the log costs as much as reading this much, so records that lie closer are read in one go.
    private const int RunBytes = 64 << 10;

    private readonly LogReader _reader = new(archive.Directory);
    private readonly List<Target> _targets = [];
    private int _replacements;

    /// <summary>Whether the pieces of a chunk fit their references, and the bytes that have come with it.</summary>
    public static bool Fits(MessageChunk chunk, long batchBytes) =>
        chunk.Pieces.Where(piece => piece.References.Count == 0).Sum(piece => (long)piece.Bytes) == batchBytes
        && chunk.Pieces.Where(piece => piece.References.Count > 0).All(FitsReferences)
        && chunk.Pieces.Sum(piece => (long)piece.Bytes) <= batchBytes + StreamWindow.BytesMax;

    /// <summary>Returns the newest extent of the log, and closes the files that are no longer part of it.</summary>
    public LogExtent Refresh()
    {
        LogExtent log = view.Extent!;
        if (_replacements != view.Replacements)
        {
            _replacements = view.Replacements;
            CloseFiles();
        }
        _reader.CloseCut(log);
        return log;
    }

    public void CloseFiles() => _reader.Dispose();

    /// <summary>Returns the batches of all pieces of a chunk, with room for those that <see cref="Fill"/> reads.
    /// </summary>
    /// <param name="chunk">It <see cref="Fits"/>.</param>
    /// <param name="sent">The batches that have come as bytes.</param>
    public byte[] LayOut(MessageChunk chunk, ReadOnlySpan<byte> sent)
    {
        byte[] batches = new byte[chunk.Pieces.Sum(piece => piece.Bytes)];
        int at = 0;
        foreach (MessagePiece piece in chunk.Pieces)
        {
            Memory<byte> into = batches.AsMemory(at, (int)piece.Bytes);
            at += into.Length;
            if (piece.References.Count > 0)
            {
                AddTargets(piece, into);
                continue;
            }
            sent[..into.Length].CopyTo(into.Span);
            sent = sent[into.Length..];
        }
        return batches;
    }

    /// <summary>Reads the batches that were laid out since the last call, in the order of the log.</summary>
    public void Fill(LogExtent log)
    {
        _targets.RemoveAll(target => target.Source.Index < log.First || target.Source.Index > log.Limit.Index);
        _targets.Sort((one, other) => one.Source.Index.Value.CompareTo(other.Source.Index.Value));
        try
        {
            Read(log);
        }
        catch (Exception error) when (
            error is IOException or UnauthorizedAccessException or LogCorruptionException or NodeDirectoryException)
        {
            CloseFiles();
        }
        _targets.Clear();
    }

    private static bool FitsReferences(MessagePiece piece) =>
        piece.References.All(reference => reference.Header.Length == BatchFrame.HeaderBytes)
        && piece.References.Sum(reference => (long)new BatchFrame(reference.Header.Span).Length) == piece.Bytes;

    private void AddTargets(MessagePiece piece, Memory<byte> into)
    {
        var key = new ExtentKey(piece.Files, (int)piece.Partition, piece.Extent);
        int at = 0;
        foreach (BatchReference reference in piece.References)
        {
            Memory<byte> batch = into.Slice(at, new BatchFrame(reference.Header.Span).Length);
            var source = new BatchSource(new LogIndex(reference.Index), reference.BytesToEnd);
            _targets.Add(new Target(source, reference.Header, batch));
            lock (archive.Lock)
                archive.Origins.Add(key, (int)piece.Position + at, source);
            at += batch.Length;
        }
    }

    private void Read(LogExtent log)
    {
        ReadOnlySpan<byte> records = default;
        LogIndex readUntil = default;
        foreach ((BatchSource source, ByteString header, Memory<byte> batch) in _targets)
        {
            if (source.Index >= readUntil)
                records = _reader.Read(log, source.Index, _targets[^1].Source.Index.Next, RunBytes, out readUntil);
            // The log has been cut just now.
            if (records.IsEmpty)
                continue;
            while (RecordCodec.Header(records).Index < source.Index)
                records = records[RecordCodec.Header(records).RecordLength..];
            ReadOnlySpan<byte> record = records[..RecordCodec.Header(records).RecordLength];
            Span<byte> messages = batch.Span[header.Length..];
            if (source.BytesToEnd < messages.Length || source.BytesToEnd > record.Length)
                continue;
            header.Span.CopyTo(batch.Span);
            record.Slice(record.Length - source.BytesToEnd, messages.Length).CopyTo(messages);
        }
    }

    private readonly record struct Target(BatchSource Source, ByteString Header, Memory<byte> Batch);
}
