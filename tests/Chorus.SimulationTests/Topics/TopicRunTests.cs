using Chorus.Simulation;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;
using Chorus.SimulationTests.Shards;
using Xunit.Abstractions;

namespace Chorus.SimulationTests.Topics;

/// <summary>
/// Random runs with topics. Some are sharded, so they share the collection in which those mutants are switched.
/// </summary>
[Collection(nameof(ShardedRunTests))]
public sealed class TopicRunTests(ITestOutputHelper output)
{
    private const int HuntedSeeds = 1_500;
    private const int FirstWithLinks = 600_001;

    private static readonly RunKind[] Kinds =
    [
        RunKind.Topics, RunKind.Compaction, RunKind.Timers, RunKind.ShardedTopics, RunKind.KafkaGroups,
        RunKind.KafkaClients, RunKind.Transactions, RunKind.GroupProtocol,
    ];

    public static TheoryData<string> Mutants => [.. Kinds.SelectMany(MutantSwitch.NamesOf)];

    [Fact]
    public void Topics_under_faults_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.Topics, 10)[Situation.BatchAcknowledged]);

    [Fact]
    public void Batches_that_stay_in_the_log_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.Topics, 4, FirstWithLinks)[Situation.BatchesCopiedOut]);

    [Fact]
    public void Compacted_topics_under_faults_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.Compaction, 8)[Situation.TableRestored]);

    [Fact]
    public void Timers_under_faults_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.Timers, 12)[Situation.TimerHeld]);

    [Fact]
    public void Kafka_groups_under_faults_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.KafkaGroups, 5)[Situation.SessionEnded]);

    [Fact]
    public void Kafka_transactions_under_faults_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.Transactions, 15)[Situation.StagedBatchRepeated]);

    [Fact]
    public void Groups_with_both_protocols_keep_every_promise() =>
        Assert.NotEqual(0, Sweep(RunKind.GroupProtocol, 15)[Situation.ClaimKept]);

    [Fact]
    public void Kafka_clients_under_faults_keep_every_promise()
    {
        Situations seen = Sweep(RunKind.KafkaClients, 6);

        Assert.Contains(Situations.Of(RunKind.KafkaClients), situation => seen[situation] > 0);
    }

    [Fact]
    [Trait("Run", "long")]
    public void Kafka_clients_go_on_in_every_cell_of_the_table()
    {
        Situations seen = Sweep(RunKind.KafkaClients, 24);
        // Few seeds pause a coordinator during a commit.
        seen.Add(Run(RunKind.KafkaClients, 61).Situations);

        Assert.All(Situations.Of(RunKind.KafkaClients), situation => Assert.NotEqual(0, seen[situation]));
    }

    [Theory]
    [Trait("Run", "long")]
    // Log time stood still under a leader that had caught up with records from a clock that was ahead.
    [InlineData(1_714)]
    // A restarted leader had deleted files for a trim that it could not commit again without a member that needed them.
    [InlineData(50_890)]
    // The simulated operator switched off a removed node that a late join had made one of two voters again.
    [InlineData(160_076)]
    public void A_seed_that_has_failed_stays_clean(int number) => Assert.Null(Run(RunKind.Topics, number).Failure);

    [Theory]
    [Trait("Run", "long")]
    // A few hashes that lay close together made the cleaner read a partition 512 times.
    [InlineData(82_246)]
    public void A_seed_of_compaction_that_has_failed_stays_clean(int number) =>
        Assert.Null(Run(RunKind.Compaction, number).Failure);

    [Theory]
    [Trait("Run", "long")]
    // A delayed eviction removed the offsets of a group that had got members since.
    [InlineData(72_100_277)]
    // A simulated port went on repeating an append after its process had ended.
    [InlineData(59_007_474)]
    public void A_seed_of_Kafka_clients_that_has_failed_stays_clean(int number) =>
        Assert.Null(Run(RunKind.KafkaClients, number).Failure);

    [Theory]
    [Trait("Run", "long")]
    // A fenced batch made its connection forget an earlier refusal, so the next batch was told to retry.
    [InlineData(201_701)]
    public void A_seed_with_transactions_that_has_failed_stays_clean(int number) =>
        Assert.Null(Run(RunKind.Transactions, number).Failure);

    [Theory]
    [Trait("Run", "long")]
    // The late end of an earlier fault gave room to the disk that a trial had filled.
    [InlineData(996_149)]
    [InlineData(996_844)]
    // A trial took a lag that was left from the faults for the one that it had caused.
    [InlineData(996_432)]
    public void A_seed_with_timers_that_has_failed_stays_clean(int number) =>
        Assert.Null(Run(RunKind.Timers, number).Failure);

    [Theory]
    [Trait("Run", "long")]
    // A static classic member inherited a grant of a replaced topic, and read the new one beside its owner.
    [InlineData(302_525)]
    public void A_seed_with_both_group_protocols_that_has_failed_stays_clean(int number) =>
        Assert.Null(Run(RunKind.GroupProtocol, number).Failure);

    [Theory]
    [InlineData(RunKind.Topics)]
    [InlineData(RunKind.Compaction)]
    [InlineData(RunKind.KafkaClients)]
    [InlineData(RunKind.Transactions)]
    [InlineData(RunKind.GroupProtocol)]
    internal void A_seed_means_the_same_run(RunKind kind) =>
        Assert.Equal(Run(kind, 1).TraceHash, Run(kind, 1).TraceHash);

    [Theory]
    [Trait("Run", "long")]
    [InlineData(nameof(RunKind.Topics), 200)]
    [InlineData(nameof(RunKind.Compaction), 100)]
    [InlineData(nameof(RunKind.ShardedTopics), 40)]
    [InlineData(nameof(RunKind.KafkaGroups), 60)]
    [InlineData(nameof(RunKind.KafkaClients), 200)]
    [InlineData(nameof(RunKind.Transactions), 300)]
    [InlineData(nameof(RunKind.GroupProtocol), 300)]
    public void A_long_sweep_meets_every_situation(string name, int seeds)
    {
        RunKind kind = Enum.Parse<RunKind>(name);
        Situations seen = Sweep(kind, seeds);
        // Few of the first seeds with topics compress, so they seldom repair such a file.
        if (kind == RunKind.Topics)
        {
            seen.Add(Run(kind, 100_004).Situations);
            seen.Add(Sweep(kind, 20, FirstWithLinks));
        }

        Assert.All(Situations.Of(kind), situation => Assert.NotEqual(0, seen[situation]));
    }

    [Theory]
    [Trait("Run", "long")]
    [MemberData(nameof(Mutants))]
    public void A_broken_rule_of_topics_is_found(string mutant)
    {
        RunKind kind = Kinds.First(one => MutantSwitch.NamesOf(one).Contains(mutant));
        MutantSwitch.Set(mutant, true);
        try
        {
            foreach (int number in Enumerable.Range(HuntStarts.Of(mutant), HuntedSeeds))
            {
                SimulationResult result = Run(kind, number);
                if (result.IsClean)
                    continue;
                output.WriteLine($"found by number {number}, which is seed {result.Seed}: {result.Failure}");
                return;
            }

            Assert.Fail($"not found by {HuntedSeeds} seeds");
        }
        finally
        {
            MutantSwitch.Set(mutant, false);
        }
    }

    private static Situations Sweep(RunKind kind, int seeds, int first = 1)
    {
        var seen = new Situations();
        foreach (SimulationResult result in Enumerable.Range(first, seeds).Select(number => Run(kind, number)))
        {
            Assert.True(
                result.IsClean,
                $"{result.Failure}\nreplay: scripts/simulate --seeds {result.Seed} -v\n"
                    + string.Join('\n', result.Tail));
            seen.Add(result.Situations);
        }
        return seen;
    }

    private static SimulationResult Run(RunKind kind, int number) => SimulatedRun.Run(
        (ulong)number + kind switch
        {
            RunKind.Topics => Plan.LastSeedWithoutTopics,
            RunKind.Compaction => Plan.LastSeedWithoutCompaction,
            RunKind.Timers => Plan.LastSeedWithoutTimers,
            RunKind.ShardedTopics => Plan.LastUnshardedTopicSeed,
            RunKind.KafkaGroups => Plan.LastSeedWithoutKafkaGroups,
            RunKind.Transactions => Plan.LastSeedWithoutTransactions,
            RunKind.GroupProtocol => Plan.LastTimerSeed,
            _ => Plan.LastSeedWithoutKafkaClients,
        },
        new SimulationOptions());
}
