using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Topics;

public sealed class SourceFitnessTests
{
    [Fact]
    public void An_upstream_without_messages_is_left_although_the_log_leaves_it_for_moments_too()
    {
        var world = new StreamWorld();
        var fitness = new SourceFitness(world.Start("b").Worker.Mirror, world);
        var following = new ArchiveSources(["a", "replica"], []) { Upstream = "a", HearsReplica = true };

        for (int second = 0; second < 8; second++)
        {
            fitness.Observe(following with { Upstream = null }, default);
            fitness.Observe(following, default);
            fitness.Note("a", new TopicCatalog { IsCutOff = true }, isChosen: true);
            world.Run(1_000);
        }

        Assert.False(fitness.IsUsable("a", isCutOff: true));
    }
}
