using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Tests.Compatibility;

/// <summary>What Loggers and their sources send each other since 0.10.0. None of it is stored.</summary>
public sealed class MessageStreamFormatsTests
{
    [Fact]
    public void A_Follow_keeps_its_bytes()
    {
        byte[] header = new byte[TransferHeader.SizeBytes];
        new TransferHeader { Type = TransferMessageType.Follow, Content = TransferContent.Messages }.Encode(header);
        FollowedPartition one = new() { Files = 1, Partition = 2, Extent = 3, Bytes = 4, Next = 5, Stopped = true };
        MessageFollow follow = new() { Number = 1, Partitions = { one }, More = true, DeletedAfter = 4, Urgent = true };

        Assert.Equal([1, 7, 5], header[..3]);
        Assert.Equal("0801120C080110021803200428053001180120042801", Convert.ToHexString(follow.ToByteArray()));
    }

    [Fact]
    public void A_chunk_keeps_its_bytes()
    {
        var chunk = new MessageChunk
        {
            Number = 1,
            Follows = 2,
            Catalog = new TopicCatalog { Streams = true },
            Ranges = { new ChangedRange { Files = 1, Partition = 2, Range = new PartitionInfo() } },
            Pieces = { new MessagePiece { Files = 1, Partition = 2, Extent = 3, Position = 4, Bytes = 5 } },
            Drained = true,
            CatalogPending = true,
        };

        Assert.Equal(
            "080110021A0258012206080110021A002A0A0801100218032004280530013801",
            Convert.ToHexString(chunk.ToByteArray()));
    }
}
