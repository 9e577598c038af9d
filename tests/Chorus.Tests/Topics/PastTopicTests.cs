using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Topics;

namespace Chorus.Tests.Topics;

/// <summary>Applications may use ever new names for their topics, so a server must not remember them all.</summary>
public sealed class PastTopicTests
{
    [Fact]
    public void A_port_of_a_logger_forgets_the_topics_that_were_read_long_ago()
    {
        var pages = new ArchivePages(new LoggerView());
        object first = pages.Open("first").Nearest;
        Assert.Same(first, pages.Open("first").Nearest);

        for (int i = 0; i < 20_000; i++)
            pages.Open($"topic{i}");

        Assert.NotSame(first, pages.Open("first").Nearest);
    }

    [Fact]
    public void A_Kafka_connection_forgets_the_topics_that_it_fetched_long_ago()
    {
        var positions = new FetchPositions();
        var recreated = new TopicInfo { Name = "first", Files = 2 };
        Assert.False(positions.IsReplaced(new TopicInfo { Name = "first", Files = 1 }));
        Assert.True(positions.IsReplaced(recreated));

        for (int i = 0; i < 70_000; i++)
            positions.IsReplaced(new TopicInfo { Name = $"topic{i}" });

        Assert.False(positions.IsReplaced(recreated));
    }
}
