using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

[Collection(nameof(MeasuringAlone))]
public sealed class ReceivedMessageTests
{
    [Fact]
    public void Time_and_headers_are_read_without_a_copy_of_the_value()
    {
        byte[] bytes = new TopicMessage
        {
            Value = ByteString.CopyFrom(new byte[500_000]),
            TimeMs = -5,
            Headers =
            {
                PublishOptions.HeaderOf("a", "first"),
                new TopicHeader { Name = ByteString.CopyFromUtf8("b") },
                PublishOptions.HeaderOf("a", "last"),
            },
        }.ToByteArray();
        var message = new ReceivedMessage<byte[]>(topic: null!, new StoredMessage(1, 0, 0, 0, bytes));
        long before = GC.GetAllocatedBytesForCurrentThread();

        DateTimeOffset? time = message.Time;
        IReadOnlyDictionary<string, string> headers = message.Headers;

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 100_000);
        Assert.Equal(DateTimeOffset.FromUnixTimeMilliseconds(-5), time);
        Assert.Equal(new Dictionary<string, string> { ["a"] = "last", ["b"] = "" }, headers);
    }
}
