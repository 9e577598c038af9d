using Chorus.Common.Feed;

namespace Chorus.Tests.Feed;

public sealed class UpstreamCycleTests
{
    [Theory]
    [InlineData("a>b b>a", "a")]
    [InlineData("c>b b>d d>c", "b")]
    [InlineData("a>b b>c c>b", "b")]
    [InlineData("a>b b>c c>", "")]
    [InlineData("a>b b>a c>d d>c", "a c")]
    public void Only_the_first_logger_of_each_cycle_ignores_its_upstream(string flags, string ignoring)
    {
        var loggers = flags.Split(' ').Select(flag => flag.Split('>'))
            .ToDictionary(names => names[0], names => new UpstreamCycle(names[0], names[1]));

        Exchange(loggers);

        Assert.Equal(ignoring, string.Join(' ', loggers.Where(one => one.Value.IsBrokenHere).Select(one => one.Key)));
    }

    [Fact]
    public void A_corrected_command_line_ends_the_cycle_at_all_loggers()
    {
        Dictionary<string, UpstreamCycle> loggers =
            new() { ["a"] = new("a", "b"), ["b"] = new("b", "c"), ["c"] = new("c", "a") };
        Exchange(loggers);

        loggers["c"] = new("c", "");
        Exchange(loggers);

        Assert.Equal(["b", "c"], loggers["a"].Upstreams);
        Assert.False(loggers["a"].IsBrokenHere);
    }

    private static void Exchange(Dictionary<string, UpstreamCycle> loggers)
    {
        for (int round = 0; round < loggers.Count; round++)
        {
            foreach (UpstreamCycle logger in loggers.Values.Where(one => one.Upstreams.Count > 0))
                logger.Take(loggers[logger.Upstreams[0]].Upstreams);
        }
    }
}
