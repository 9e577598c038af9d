using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Commands;

/// <summary>A kind of run under its name on the command line.</summary>
/// <param name="Name">The value of <c>--scenario</c>.</param>
/// <param name="Seeds">Those of its seeds that have all features. Lower ones keep the runs that tests name.</param>
internal sealed record Scenario(string Name, SeedRange Seeds)
{
    private const ulong LastPartial = Plan.LastSeedWithoutRestartSnapshots;

    public static IReadOnlyList<Scenario> All { get; } =
    [
        Between("core", Plan.LastSeedWithoutNonVoters, Plan.LastSeedWithoutHealth),
        Between("health", Plan.LastSeedWithoutHealth, Plan.LastSeedWithoutSlowParts),
        Between("slow", Plan.LastSeedWithoutSlowParts, Plan.LastUnshardedSeed),
        Between("shards", Plan.LastUnshardedSeed + LastPartial, Plan.LastSeedWithoutTopics),
        Between("topics", Plan.LastTopicSeedWithoutQueues, Plan.LastSeedWithoutCompaction),
        Between("compaction", Plan.LastSeedWithoutCompaction, Plan.LastUnshardedTopicSeed),
        Between("sharded-topics", Plan.LastUnshardedTopicSeed + LastPartial, Plan.LastSeedWithoutKafkaGroups),
        Between("kafka-groups", Plan.LastSeedWithoutKafkaGroups + LastPartial, Plan.LastSeedWithoutKafkaClients),
        Between("kafka-clients", Plan.LastSeedWithoutKafkaClients + LastPartial, Plan.LastSeedWithoutTransactions),
        Between("transactions", Plan.LastSeedWithoutTransactions + LastPartial, Plan.LastSeedWithoutTimers),
        Between("timers", Plan.LastSeedWithoutTimers, Plan.LastTimerSeed),
        Between("group-protocol", Plan.LastTimerSeed + LastPartial, Plan.LastGroupProtocolSeed),
        Between("bucket", Plan.LastSeedWithoutBucket, Plan.LastSeedWithoutHistory),
        Between("history", Plan.LastSeedWithoutHistory, Plan.LastSeedWithoutHistory + Plan.LastSeedWithoutBucket),
    ];

    /// <summary>The most seeds that every scenario has.</summary>
    public static ulong CountMax => All.Min(scenario => scenario.Seeds.Count);

    public static Scenario Of(RunKind kind) => All.Single(scenario => Plan.KindOf(scenario.Seeds.First) == kind);

    /// <summary>Consecutive seeds from a random place.</summary>
    public SeedRange Draw(ulong count)
    {
        ulong first = Seeds.First + (ulong)Random.Shared.NextInt64((long)(Seeds.Count - count) + 1);
        return new SeedRange(first, first + count - 1);
    }

    private static Scenario Between(string name, ulong after, ulong last) => new(name, new SeedRange(after + 1, last));
}

/// <summary>Seeds, with both ends included as on the command line.</summary>
internal readonly record struct SeedRange(ulong First, ulong Last)
{
    public ulong Count => Last - First + 1;

    /// <summary>What the first seed runs.</summary>
    public RunKind Kind => Plan.KindOf(First);

    public override string ToString() => $"{First}..{Last}";
}
