using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Simulation.Network;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

public sealed class ExtentCopyTests : IDisposable
{
    private const int BatchBytes = BatchFrame.HeaderBytes + 10;

    private static readonly ExtentKey Key = new(7, 0, 0);
    private static readonly byte[] Good = Extent(timeMicros: 1);
    private static readonly byte[] Foreign = Extent(timeMicros: 2);

    private readonly ExtentWriter _writer = new(new MessageDisk(new MemoryStorage()));

    public void Dispose() => _writer.Dispose();

    [Fact]
    public void Copies_that_are_damaged_in_different_places_add_up()
    {
        _writer.Write(Key, 0, Damaged(1, 2, 3));

        ExtentCopy copy = Repair(Damaged(0, 2, 4), Damaged(0, 1, 3, 4));

        Assert.True(copy.IsWhole);
        Assert.Equal(3 * BatchBytes, copy.WrittenBytes);
        Assert.Equal(Good, Stored());
    }

    [Fact]
    public void A_file_that_is_unreadable_in_several_places_is_repaired_in_one_pass()
    {
        _writer.Write(Key, 0, Good);
        ((MessageDisk)_writer.Storage).BadSectors.UnionWith([BatchBytes, 3 * BatchBytes]);

        Assert.True(Repair(Good).IsWhole);
        Assert.Equal(Good, Stored());
    }

    [Fact]
    public void A_batch_that_no_source_has_ends_the_copy_before_it()
    {
        ExtentCopy copy = Repair(Damaged(2), Damaged(2));

        Assert.Equal((false, 2 * BatchBytes), (copy.IsWhole, copy.Prefix.Bytes));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(5)]
    public void Batches_of_another_history_are_replaced(int batches)
    {
        _writer.Write(Key, 0, Foreign.AsSpan(0, batches * BatchBytes));

        Assert.True(Repair(Good).IsWhole);
        Assert.Equal(Good, Stored());
    }

    [Fact]
    public void A_source_of_another_history_is_passed_over()
    {
        Assert.False(Repair(Foreign).IsWhole);
        Assert.True(Repair(Foreign, Good).IsWhole);
        Assert.Equal(Good, Stored());
    }

    [Fact]
    public void A_batch_that_exceeds_the_usual_piece_is_copied_from_a_single_source()
    {
        byte[] file = [.. Good, .. new byte[BatchFrame.HeaderBytes + TopicLimits.LargeMessageBytesMax]];
        Span<byte> large = file.AsSpan(Good.Length);
        BatchFrame.WriteHeader(large, Key, offset: 5, count: 1, timeMicros: 1, large[BatchFrame.HeaderBytes..]);
        using var source = new ExtentWriter(new MemoryStorage());
        source.Write(Key, 0, file);

        ExtentCopy copy = Fetch(file, ["source"], (_, request) => ExtentReader.ReadPiece(source.Storage, request.Read));

        Assert.True(copy.IsWhole);
        Assert.True(file.AsSpan().SequenceEqual(Stored()));
    }

    private static byte[] Extent(long timeMicros)
    {
        byte[] bytes = new byte[5 * BatchBytes];
        for (int i = 0; i < 5; i++)
        {
            Span<byte> batch = bytes.AsSpan(i * BatchBytes, BatchBytes);
            BatchFrame.WriteHeader(batch, Key, (ulong)i, 1, timeMicros, batch[BatchFrame.HeaderBytes..]);
        }
        return bytes;
    }

    private static byte[] Damaged(params int[] batches)
    {
        byte[] bytes = [.. Good];
        foreach (int batch in batches)
            bytes[batch * BatchBytes] ^= 1;
        return bytes;
    }

    private byte[] Stored() => ExtentReader.ReadPiece(_writer.Storage, Key, 0, int.MaxValue).ToByteArray();

    // Each piece is one batch, so that every extent takes several.
    private ExtentCopy Repair(params byte[][] sources)
    {
        Dictionary<string, byte[]> files = sources.Index().ToDictionary(one => $"{one.Index}", one => one.Item);
        return Fetch(Good, [.. files.Keys], (source, request) =>
            new ExtentPiece { Data = ByteString.CopyFrom(files[source], (int)request.Read.Position, BatchBytes) });
    }

    private ExtentCopy Fetch(byte[] whole, string[] sources, Func<string, TopicTransferRequest, IMessage?> answer)
    {
        var fetch = new ExtentFetch(new TopicTransferClient(new InlineSources(answer), Guid.Empty, new StreamWorld()));
        var copy = new ExtentCopy(_writer, ExtentPrefix.Empty(Key).Extend(whole), sources);
        fetch.Begin(copy, copy.Verify, expected: [], done: _ => { });
        while (fetch.IsActive)
            fetch.Work();
        return copy;
    }
}
