using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;

namespace Chorus.Tests.Kafka;

/// <summary>Where the epochs of a topic end that was created, restored and given more partitions.</summary>
public sealed class KafkaEpochsTests
{
    private const long Created = 1_750_000_000_000_000;
    private const long Restored = Created + 5_000_000;
    private const long Grown = Restored + 5_000_000;

    [Theory]
    [InlineData(Created - 5_000_000, 0)]
    [InlineData(Created, Restored)]
    [InlineData(Restored, Grown)]
    public void An_epoch_ends_with_the_next_change_of_its_topic(long beganMicros, long endMicros)
    {
        int epoch = KafkaEpochs.Of(new TopicInfo { Id = (ulong)beganMicros });
        var topic = new TopicInfo { Files = Created, RestoredMicros = Restored, Id = Grown };

        Assert.Equal(endMicros, KafkaEpochs.EndMicrosOf(epoch, topic));
    }
}
