using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

public sealed class LogThrottleTests
{
    [Fact]
    public void What_repeats_itself_is_told_at_once_and_then_once_in_a_while_and_keeps_nothing_else_out()
    {
        var told = new LogThrottle();
        Assert.Equal("door", told.Tell(1, 0, "door"));
        for (int i = 1; i <= 1_000; i++)
            Assert.Null(told.Tell(1, i, "door"));
        Assert.Equal("fire", told.Tell(2, 1_001, "fire"));
        Assert.Equal(
            "door (1001 times since it was last logged)", told.Tell(1, LogThrottle.PauseMs, "door"));
        Assert.Null(told.Tell(1, LogThrottle.PauseMs + 1, "door"));
    }
}
