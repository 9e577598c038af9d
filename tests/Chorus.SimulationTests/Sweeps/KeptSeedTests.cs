namespace Chorus.SimulationTests.Sweeps;

/// <summary>Seeds that have failed, each with its story. They are kept because the sweeps do not reach them.</summary>
[Trait("Run", "long")]
public sealed class KeptSeedTests
{
    // Four learners lack entries that only the leader has. For more than a minute they asked each other and three dead
    // observers again and again, because the first ones were due anew before the last one had been asked.
    [Theory]
    [InlineData(10_496)]
    // A node that takes two requests at a time has passed two on to a leader that died. The check gave up before it.
    [InlineData(12_552)]
    // A member told a number that left its new segments out. So a copy that was eight terms old could vote.
    [InlineData(2_675)]
    // The check forgot that a leader had sent a candidate, because another request came before the vote left.
    [InlineData(16_892)]
    // Two voters were called removed while the joint configuration still needed them. The operator switched them off.
    [InlineData(16_741)]
    // The simulated operator wiped one of two voters, because the change to those two was not committed yet.
    [InlineData(17_159)]
    // The same, because it believed a leader that had slept through the change.
    [InlineData(18_966)]
    // The simulated network carried a dead stream's signs of life over a new connection, which ZeroMQ never does.
    [InlineData(6_127)]
    // The check missed what became durable in the round in which a snapshot was installed.
    [InlineData(20_115)]
    // A late request made a member of a wiped directory, and the simulated operator did not remove it.
    [InlineData(20_313)]
    // A wiped founder with a full disk never wrote its first entry, which the check took for durable.
    [InlineData(25_955)]
    // A paused node obeyed the leader of term 10 and dropped entries that others had committed in term 11.
    [InlineData(29_136)]
    // An old copy ignored the refusal of a leader that had been replaced since, and fetched its snapshot for ever.
    [InlineData(544_953)]
    // The check did not allow for the time that a state on a slow disk needs for its own reads.
    [InlineData(976_996)]
    // The saves that record new segments counted as saves of the commit index.
    [InlineData(990_755)]
    // The check did not allow for a second election while the timeouts adapt to a round trip of 2.3 seconds.
    [InlineData(929_770)]
    // A consumer first joined after the run had waited for all consumers.
    [InlineData(2_200_237)]
    // A Logger waited 30 seconds for each damaged file of another one.
    [InlineData(2_200_559)]
    // Fetches that waited used up both requests that the only replica took at a time.
    [InlineData(2_200_623)]
    // A Logger was killed while it filled a gap, lost its index, and never synced that file.
    [InlineData(2_200_715)]
    // A removal that waited for the voters to verify their messages was repeated, and then hit the member's successor.
    [InlineData(2_300_079)]
    // The last good copy left, by a verification that had begun for another member before the files were damaged.
    [InlineData(2_300_589)]
    // Uncommitted entries left the leader's cache. They trickled to both followers, and retries kept the backlog up.
    [InlineData(2_543_974)]
    // A replica read a file, learnt meanwhile that the topic is compacted, and served a value that a pass had removed.
    [InlineData(2_963_618)]
    // The mover asked a follower that never finished its index of slots, because the leader had finished its own.
    [InlineData(4_330_766)]
    // The check overlooked a damaged base, which the Logger took for the oldest one.
    [InlineData(1_752_066_898)]
    // A put that had timed out a minute earlier brought a lost object back, just after a Logger had listed the gap.
    [InlineData(2_626_673_340)]
    // A piece of a snapshot was due while the applying thread waited for a hung disk, and the loop never slept.
    [InlineData(879_050)]
    // The check first looked for a critical finding just after a fail-over had ended the outage.
    [InlineData(897_031)]
    public void A_seed_that_has_failed_stays_clean(long seed) => Seeds.AssertClean(seed, seed);
}
