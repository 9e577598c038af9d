using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;

namespace Chorus.Tests.Kafka;

public sealed class StagingOrderTests
{
    [Fact]
    public void A_batch_that_the_port_has_missed_holds_up_only_those_of_its_own_transaction()
    {
        var order = new StagingOrder();
        bool MayResume(int request, long missedCount) => order
            .Add(new Lane("t", request), new KafkaBatch(), new RequestPlace(request, request - 1), missedCount, out _)
            .IsFirstOpen;

        Assert.True(MayResume(request: 1, missedCount: 0));
        Assert.False(MayResume(request: 2, missedCount: 1));
        order.Offer(new RequestPlace(3, 2), index: 10, missedCount: 1);
        Assert.True(MayResume(request: 4, missedCount: 1));
        Assert.False(MayResume(request: 5, missedCount: 2));
    }
}
