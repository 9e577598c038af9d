using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Topics;

public sealed class SourceFitnessTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_upstream_without_messages_is_kept_only_while_the_log_lags_too(bool isLogBehind)
    {
        var world = new StreamWorld();
        var fitness = new SourceFitness(world.Start("b").Worker.Mirror, world);
        var sources = new ArchiveSources(["a", "replica"], [])
        {
            Upstream = "a",
            HearsReplica = true,
            IsLogBehind = isLogBehind,
        };

        for (int second = 0; second < 8; second++)
        {
            fitness.Observe(sources, default);
            fitness.Note("a", new TopicCatalog { IsCutOff = true }, isChosen: true);
            world.Run(1_000);
        }

        Assert.Equal(isLogBehind, fitness.IsUsable("a", isCutOff: true));

        // A log that begins to lag does not send the messages back.
        fitness.Observe(sources with { IsLogBehind = true }, default);
        fitness.Note("a", new TopicCatalog { IsCutOff = true }, isChosen: false);
        Assert.Equal(isLogBehind, fitness.IsUsable("a", isCutOff: true));
    }
}
