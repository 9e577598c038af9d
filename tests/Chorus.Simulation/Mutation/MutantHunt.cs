using System.Collections.Concurrent;
using System.Diagnostics;
using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Mutation;

/// <summary>The command <c>--mutant</c>: divides the mutants among processes, and reports what they find.</summary>
internal sealed class MutantHunt(Arguments arguments, MutantTable table, TextWriter output)
{
    private const int WrongUsage = 2;
    private const int FailureLengthMax = 200;
    private const double UsualSeconds = 12;
    private const string SummaryPrefix = "mutants: ";
    private static readonly SeedRange DefaultSeeds = new(1, 1_500);
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(30);

    private readonly SortedDictionary<string, RunId> _lastFinds = table.Read();
    private readonly SeedRange? _seeds = arguments.NewSeeds is { } count ? SeedRange.Draw(count) : arguments.Seeds;
    private readonly ConcurrentBag<string> _found = [];
    private readonly Dictionary<RunId, double> _soundSeconds = [];
    private readonly Stopwatch _sinceProgress = Stopwatch.StartNew();

    private sealed record Share(Scenario Scenario, string[] Mutants);

    /// <returns>0 if all mutants were found, and no seed has failed without one.</returns>
    public static int Run(Arguments arguments, TextWriter output)
    {
        try
        {
            string? path = Environment.GetEnvironmentVariable("CHORUS_MUTANT_SEEDS");
            if (path is null || MutantSwitches.Names.Count == 0)
                throw new InvalidDataException("mutants need a build of their own; run scripts/simulate --mutant NAME");
            return new MutantHunt(arguments, new MutantTable(path), output).Run();
        }
        catch (InvalidDataException error)
        {
            Console.Error.WriteLine(error.Message);
            return WrongUsage;
        }
    }

    private static string FindOf(string mutant) => $"mutant {mutant}: found by ";

    private int Run()
    {
        var watch = Stopwatch.StartNew();
        Share[] shares = Divide(ChooseMutants());
        if (shares.Length == 0)
            throw new InvalidDataException("that scenario has no mutants; see tests/Mutants/seeds.tsv");
        bool isSound = shares.Length == 1 ? HuntHere(shares[0]) : HuntInChildren(shares);
        string[] missing = [.. shares.SelectMany(share => share.Mutants).Except(_found)];
        string rest = missing.Length == 0 ? "none missing" : $"NOT FOUND: {string.Join(",", missing)}";
        output.WriteLine($"{SummaryPrefix}{_found.Count} found, {rest} ({watch.Elapsed.TotalSeconds:F0} s)");
        return isSound && missing.Length == 0 ? 0 : Sweep.CheckFailed;
    }

    private ILookup<Scenario, string> ChooseMutants()
    {
        if (arguments.Mutants is ["all"])
        {
            if (_lastFinds.Keys.Except(MutantSwitches.Names).FirstOrDefault() is { } lost)
                throw new InvalidDataException($"{lost} has no public switch; declare one, or remove its row");
            IReadOnlyList<Scenario> scenarios =
                arguments is { Scenarios: null, Seeds: null } ? Scenario.All : arguments.ChooseScenarios();
            return MutantSwitches.Names.Where(mutant => scenarios.Contains(ScenarioOf(mutant))).ToLookup(ScenarioOf);
        }
        if (arguments.Mutants!.Except(MutantSwitches.Names).FirstOrDefault() is { } unknown)
            throw new InvalidDataException($"no class in tests/Mutants declares {unknown}; seeds.tsv there lists all");
        if (arguments.Scenarios is { Count: > 1 })
            throw new InvalidDataException("a mutant is hunted in one scenario; give --scenario only one");
        return arguments.Mutants!.ToLookup(mutant => arguments.Scenarios?[0] ?? ScenarioOf(mutant));
    }

    private Scenario ScenarioOf(string mutant) => _lastFinds.TryGetValue(mutant, out RunId run)
        ? Scenario.Of(run.Kind)
        : throw new InvalidDataException(
            $"{mutant} has no scenario yet; run scripts/simulate --mutant {mutant} --scenario NAME --save-seeds");

    // The mutants of a scenario share their runs, so they are split only if they exceed the part of one process.
    private Share[] Divide(ILookup<Scenario, string> byScenario)
    {
        int total = byScenario.Sum(mutants => mutants.Count());
        int shareMax = (total + arguments.Jobs - 1) / arguments.Jobs;
        return
        [
            .. byScenario
                .SelectMany(mutants => mutants.Chunk(shareMax).Select(part => new Share(mutants.Key, part)))
                .OrderByDescending(share => share.Mutants.Length),
        ];
    }

    private bool HuntInChildren(Share[] shares)
    {
        ConcurrentBag<int> exitCodes = [];
        Parallel.ForEach(
            Partitioner.Create(shares, EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = arguments.Jobs },
            share => exitCodes.Add(ChildSimulator.Run(ArgumentsOf(share), line => TakeLine(share, line))));
        return exitCodes.All(code => code == 0);
    }

    private List<string> ArgumentsOf(Share share)
    {
        List<string> words =
            ["--mutant", string.Join(',', share.Mutants), "--scenario", share.Scenario.Name, "--jobs", "1"];
        if (_seeds is not null)
            words.AddRange("--seeds", $"{_seeds}");
        if (arguments.SavesSeeds)
            words.Add("--save-seeds");
        if (arguments.BitFlips)
            words.Add("--bit-flips");
        if (arguments.Verbose)
            words.Add("-v");
        return words;
    }

    private void TakeLine(Share share, string line)
    {
        if (Array.Find(share.Mutants, one => line.StartsWith(FindOf(one), StringComparison.Ordinal)) is { } mutant)
            _found.Add(mutant);
        if (!line.StartsWith(SummaryPrefix, StringComparison.Ordinal))
            output.WriteLine(line);
    }

    private bool HuntHere(Share share)
    {
        RunKind kind = share.Scenario.Kind;
        var search = new MutantSearch(
            share.Mutants,
            (seed, mutants) => RunWith(new RunId(kind, seed), mutants),
            (mutant, seed, failure) => Report(mutant, new RunId(kind, seed), failure));
        foreach (string mutant in share.Mutants)
        {
            if (_seeds is null && _lastFinds.TryGetValue(mutant, out RunId last) && last.Kind == kind)
                search.Try(last.Seed, mutant);
        }
        search.Search(_seeds ?? DefaultSeeds);
        return !search.FailingSeeds.Any();
    }

    private string? RunWith(RunId run, string[] mutants)
    {
        if (_sinceProgress.Elapsed >= ProgressInterval)
        {
            Console.Error.WriteLine($"{Scenario.Of(run.Kind)}: at seed {run.Seed}, {_found.Count} mutants found");
            _sinceProgress.Restart();
        }
        MutantSwitches.Select(mutants);
        TextWriter? live = arguments.Verbose && mutants.Length == 1 ? output : null;
        // A run with topics that is stuck takes very long to reach its deadline. With several mutants it may give up
        // early, because that failure only makes the search try them separately.
        double? secondsMax = mutants.Length > 1 ? _soundSeconds.GetValueOrDefault(run, UsualSeconds) * 1.5 : null;
        SimulationResult result = SimulatedRun.Run(run, new SimulationOptions(live, arguments.BitFlips, secondsMax));
        if (mutants is [string mutant] && result.HasCrashed)
        {
            // A badly repaired patch may throw without breaking its rule.
            output.WriteLine($"mutant {mutant}: seed {run.Seed} does not count: {Shorten(result.Failure!)}");
            return null;
        }
        if (mutants.Length > 0)
            return result.Failure;
        _soundSeconds[run] = result.Summary.SimulatedSeconds;
        if (!result.IsClean)
            output.WriteLine($"FAILED without a mutant: {result.Failure}\n  replay: {Scenario.ReplayOf(run)}");
        return result.Failure;
    }

    private void Report(string mutant, RunId run, string failure)
    {
        _found.Add(mutant);
        if (arguments.SavesSeeds)
            table.Save(mutant, run);
        output.WriteLine($"{FindOf(mutant)}seed {run.Seed} of {Scenario.Of(run.Kind)}: {Shorten(failure)}");
    }

    private string Shorten(string failure) => arguments.Verbose
        ? failure
        : string.Concat(failure.TakeWhile(letter => letter != '\n').Take(FailureLengthMax));
}
