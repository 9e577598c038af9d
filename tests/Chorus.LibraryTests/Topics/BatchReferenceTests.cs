using System.Buffers;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

/// <summary>What a source makes of a chunk. The scenario `site` of the simulator has the Logger's side.</summary>
public sealed class BatchReferenceTests
{
    private readonly StreamWorld _world = new();
    private readonly ArrayBufferWriter<byte> _body = new();
    private readonly ExtentKey _key;
    private readonly byte[] _file;

    public BatchReferenceTests()
    {
        Partition orders = _world.Create("orders").Partitions[0];
        _world.Publish(orders, count: 6);
        _key = orders.Extents[0].Key;
        _file = new MessageDisk(_world.Files).Read(_key.FileName);
    }

    private int BatchBytes => _file.Length / 6;

    [Fact]
    public void Only_batches_of_known_records_that_the_Logger_keeps_become_references()
    {
        foreach (int batch in (int[])[0, 1, 2, 5])
            _world.Origins.Add(_key, batch * BatchBytes, new BatchSource(new LogIndex(10 + (ulong)batch), 200));

        MessageChunk chunk = Shorten(firstIndex: 11);

        Assert.Equal(
            ["0+1: ", "1+2: 11,12", "3+2: ", "5+1: 15", "6+0: "],
            chunk.Pieces.Select(piece => $"{piece.Position / BatchBytes}+{piece.Bytes / BatchBytes}: "
                + string.Join(',', piece.References.Select(reference => reference.Index))));
        Assert.Equal([.. _file[..BatchBytes], .. _file[(3 * BatchBytes)..(5 * BatchBytes)]], _body.WrittenSpan);
        Assert.True(ReferenceReader.Fits(chunk, _body.WrittenCount));
    }

    [Fact]
    public void A_Logger_that_does_not_ask_for_references_gets_bytes()
    {
        _world.Origins.Add(_key, 0, new BatchSource(new LogIndex(10), 200));

        Assert.All(Shorten(firstIndex: 0).Pieces, piece => Assert.Empty(piece.References));
        Assert.Equal(_file, _body.WrittenSpan);
    }

    [Theory]
    [InlineData("a short header")]
    [InlineData("another length")]
    [InlineData("too much")]
    public void A_chunk_with_malformed_references_is_refused(string fault)
    {
        _world.Origins.Add(_key, 0, new BatchSource(new LogIndex(10), 200));
        MessageChunk chunk = Shorten(firstIndex: 1);
        MessagePiece piece = chunk.Pieces[0];

        if (fault == "a short header")
            piece.References[0].Header = ByteString.CopyFrom(1, 2, 3);
        else if (fault == "another length")
            piece.Bytes++;
        else
            chunk.Pieces.Add(Enumerable.Repeat(piece, 1 + (StreamWindow.BytesMax / BatchBytes)));

        Assert.False(ReferenceReader.Fits(chunk, _body.WrittenCount));
    }

    [Fact]
    public void A_source_remembers_at_least_one_generation_of_batches_and_at_most_two()
    {
        const int Count = (2 * BatchOrigins.BatchesMax) + 1;
        for (int position = 0; position < Count; position++)
            _world.Origins.Add(_key, 2 * position, new BatchSource(new LogIndex(1 + (ulong)position), 200));

        Assert.False(_world.Origins.Find(_key, 0).IsKnown);
        Assert.False(_world.Origins.Find(_key, (2 * Count) - 3).IsKnown);
        for (int position = Count - BatchOrigins.BatchesMax; position < Count; position++)
            Assert.Equal(1 + (ulong)position, _world.Origins.Find(_key, 2 * position).Index.Value);
    }

    // The whole file, and then the piece that stops a partition.
    private MessageChunk Shorten(ulong firstIndex)
    {
        var whole = new MessagePiece { Files = _key.Files, Bytes = (uint)_file.Length };
        var stop = new MessagePiece { Files = _key.Files, Position = whole.Bytes };
        var chunk = new MessageChunk { Pieces = { whole, stop } };
        _body.Write(_file);
        new ReferenceWriter(_world) { FirstIndex = firstIndex }.Shorten(chunk, _body);
        return chunk;
    }
}
