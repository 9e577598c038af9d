using System.Globalization;

namespace Chorus.Simulation.Commands;

/// <summary>The command line.</summary>
internal sealed record Arguments
{
    public const string Usage = """
        Runs the production loop, log and state machine over a simulated network, disk and clock.

          scripts/simulate --new 300                 new seeds of every scenario; exit code 4 when a seed fails
          scripts/simulate --scenario slow,bucket    new seeds of these
          scripts/simulate --seeds 1..300            these seeds; their number chooses the scenario
          scripts/simulate --seeds 4711 -v           one seed, everything it does
          scripts/simulate --seeds 1..500 --mutant CommitOldTerms
                                                     until the mutant is found; exit code 4 when it is not
          scripts/simulate --seeds 7000001..7000100 --mutant all
                                                     the same for each mutant of that scenario
          scripts/simulate --history FILE            whether what 'Client history' has written is linearizable

          scenario        seeds above
          core                        0  one cluster with keys
          health                800,000  lasting faults, which the findings must show
          slow                  900,000  a disk or a link that stays slow
          shards              1,000,000  a sharded store of three groups
          topics              2,000,000  a cluster with topics; above 2,200,000 each has work queues
          compaction          2,800,000  a cluster with compacted topics
          sharded-topics      3,000,000  a sharded store with topics
          kafka-groups        4,000,000  Kafka's consumer groups in a sharded store
          kafka-clients       5,000,000  Kafka's clients over deletions and restores
          transactions        6,000,000  Kafka's transactions, with late requests
          timers              7,000,000  a cluster with timers, up to 8,000,000
          group-protocol      8,000,000  a group with members of both of Kafka's protocols
          bucket          1,000,000,000  Loggers that upload to a bucket which fails and loses objects
          history         2,000,000,000  a reader of what those Loggers and their bucket have

          --seeds A..B | N   seeds to run, both ends included; default 1..100
          --new N            instead, so many seeds from a random place in each scenario; default 100
          --scenario A,B     the scenarios for --new; default all
          --mutant NAME      break a rule on purpose (all: one after the other)
          --jobs N           runs at the same time; default 2
          --bit-flips        bits flip on disks, too
          --history FILE     no simulation; exit code 4 when no order explains the answers, 5 when it is no such file,
                             6 when it cannot be decided
          --situations       say how often the situations occurred that are hard to come by, and which never did
          --hash             print the trace hash of every seed
          -v                 print every event; with one seed only
        """;

    private const ulong DefaultSeeds = 100;

    public SeedRange? Seeds { get; private init; }

    public ulong? NewSeeds { get; private init; }

    public IReadOnlyList<Scenario>? Scenarios { get; private init; }

    public string? Mutant { get; private init; }

    public string? History { get; private init; }

    public int Jobs { get; private init; } = 2;

    public bool BitFlips { get; private init; }

    public bool Situations { get; private init; }

    public bool Hash { get; private init; }

    public bool Verbose { get; private init; }

    private bool DrawsSeeds => NewSeeds is not null || Scenarios is not null;

    /// <summary>Reads the command line; null and an error when it makes no sense.</summary>
    public static Arguments? Parse(string[] args, out string error)
    {
        error = "";
        Arguments parsed = new();
        for (int i = 0; i < args.Length; i++)
        {
            string value = i + 1 < args.Length ? args[i + 1] : "";
            switch (args[i])
            {
                case "--seeds" when TryRange(value, out ulong first, out ulong last):
                    parsed = parsed with { Seeds = new SeedRange(first, last) };
                    i++;
                    break;
                case "--new" when ulong.TryParse(value, out ulong count) && count > 0 && count <= Scenario.CountMax:
                    parsed = parsed with { NewSeeds = count };
                    i++;
                    break;
                case "--new":
                    error = $"--new needs a number from 1 to {Scenario.CountMax}";
                    return null;
                case "--scenario" when FindScenarios(value) is { } scenarios:
                    parsed = parsed with { Scenarios = scenarios };
                    i++;
                    break;
                case "--scenario":
                    error = $"no scenario {value}; the table below names them";
                    return null;
                case "--mutant" when value == "all" || MutantSwitch.AllNames.Contains(value):
                    parsed = parsed with { Mutant = value };
                    i++;
                    break;
                case "--mutant":
                    error = $"no mutant {value}; there are: all, {string.Join(", ", MutantSwitch.AllNames)}";
                    return null;
                case "--jobs" when int.TryParse(value, out int jobs) && jobs > 0:
                    parsed = parsed with { Jobs = jobs };
                    i++;
                    break;
                case "--history" when value.Length > 0:
                    parsed = parsed with { History = value };
                    i++;
                    break;
                case "--bit-flips":
                    parsed = parsed with { BitFlips = true };
                    break;
                case "--situations":
                    parsed = parsed with { Situations = true };
                    break;
                case "--hash":
                    parsed = parsed with { Hash = true };
                    break;
                case "-v":
                    parsed = parsed with { Verbose = true };
                    break;
                default:
                    error = args[i] is "-h" or "--help" ? "" : $"{args[i]} {value}: not understood";
                    return null;
            }
        }
        if (parsed.Seeds is not null && parsed.DrawsSeeds)
        {
            error = "--seeds chooses the scenario by itself; leave out either it, or --new and --scenario";
            return null;
        }
        if (parsed.Verbose && parsed.Seeds?.Count != 1)
        {
            error = "-v needs a single seed: --seeds 4711 -v";
            return null;
        }
        return parsed;
    }

    /// <summary>The seeds to run, in a range for each sweep.</summary>
    public SeedRange[] ChooseSeeds() => DrawsSeeds
        ? [.. (Scenarios ?? Scenario.All).Select(scenario => scenario.Draw(NewSeeds ?? DefaultSeeds))]
        : [Seeds ?? new SeedRange(1, DefaultSeeds)];

    private static Scenario[]? FindScenarios(string text)
    {
        string[] names = [.. text.Split(',').Distinct()];
        Scenario[] found = [.. Scenario.All.Where(scenario => names.Contains(scenario.Name))];
        return found.Length == names.Length ? found : null;
    }

    private static bool TryRange(string text, out ulong first, out ulong last)
    {
        string[] ends = text.Split("..");
        last = 0;
        return ulong.TryParse(ends[0], NumberStyles.None, CultureInfo.InvariantCulture, out first)
            && ulong.TryParse(ends[^1], NumberStyles.None, CultureInfo.InvariantCulture, out last)
            && ends.Length <= 2 && first <= last;
    }
}
