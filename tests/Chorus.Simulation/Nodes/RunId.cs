using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>A scenario and a seed, which together decide everything that happens in a run.</summary>
/// <remarks>
/// Each choice has a random stream of its own, derived from the seed and the name of the choice. A new choice therefore
/// does not shift the others, and the runs that do not draw a new fault stay as they were. Never derive a choice from
/// the number of the seed: a sweep over a range would then miss some faults, or some combinations of them.
/// </remarks>
internal readonly record struct RunId(RunKind Kind, ulong Seed)
{
    /// <summary>The stream of a choice. Each call starts it from the beginning.</summary>
    public SeededRandom Random(string choice)
    {
        // The hash codes of strings differ between processes.
        ulong state = new SeededRandom(Seed).NextBits();
        foreach (char letter in $"{Kind}/{choice}")
            state = new SeededRandom(state ^ letter).NextBits();
        return new SeededRandom(state);
    }

    /// <summary>Whether this run has something that only a share of all runs have.</summary>
    public bool Has(string choice, double share) => Random(choice).Chance(share);

    /// <summary>This run's value of a setting.</summary>
    public T Pick<T>(string choice, IReadOnlyList<T> values) => Random(choice).Pick(values);
}

/// <summary>The kinds of runs, each with situations and mutants of its own.</summary>
internal enum RunKind
{
    Cluster,
    Health,
    Slow,
    Scripted,
    Sharded,
    Topics,
    Compaction,
    Timers,
    ShardedTopics,
    KafkaGroups,
    KafkaClients,
    Transactions,
    GroupProtocol,
    Bucket,
    History,
    Subscriptions,
}
