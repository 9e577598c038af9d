using System.Diagnostics;
using System.Globalization;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Commands;

/// <summary>Runs a range of seeds on several threads; runs share nothing.</summary>
internal sealed class Sweep(Arguments arguments, Scenario scenario, SeedRange seeds, TextWriter output)
{
    /// <summary>A check has failed.</summary>
    public const int CheckFailed = 4;

    private const int ProgressMs = 5_000;
    private readonly Lock _lock = new();
    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly List<ulong> _failed = [];
    private readonly Situations _situations = new();
    private readonly IEnumerator<ulong> _seeds = seeds.Each().GetEnumerator();
    private ulong _done;
    private long _lastProgressMs;

    private string Title => $"{scenario} {seeds}";

    /// <summary>Runs the seeds.</summary>
    public int Run()
    {
        Thread[] workers = [.. Enumerable.Range(0, arguments.Jobs).Select(_ => new Thread(Work))];
        foreach (Thread worker in workers)
            worker.Start();
        foreach (Thread worker in workers)
            worker.Join();
        string seconds = _watch.Elapsed.TotalSeconds.ToString("F1", CultureInfo.InvariantCulture);
        if (arguments.Situations)
            TellSituations();
        output.WriteLine($"{Title}: {_done} seeds, {_failed.Count} failed ({seconds} s)");
        return _failed.Count == 0 ? 0 : CheckFailed;
    }

    private void TellSituations()
    {
        Situation[] wanted = [.. Situations.Of(scenario.Kind)];
        foreach (Situation situation in wanted)
            output.WriteLine($"{_situations[situation],10}  {Situations.Words(situation)}");
        string missing = string.Join(", ", wanted.Where(one => _situations[one] == 0).Select(Situations.Words));
        output.WriteLine(missing.Length == 0 ? "every situation occurred" : $"NEVER OCCURRED: {missing}");
    }

    private void Work()
    {
        SimulationOptions options = new(arguments.Verbose ? output : null, arguments.BitFlips);
        while (TryTake(out ulong seed))
        {
            SimulationResult result = SimulatedRun.Run(new RunId(scenario.Kind, seed), options);
            lock (_lock)
                Note(result);
        }
    }

    private bool TryTake(out ulong seed)
    {
        lock (_lock)
        {
            bool hasNext = _seeds.MoveNext();
            seed = _seeds.Current;
            return hasNext;
        }
    }

    private void Note(SimulationResult result)
    {
        _done++;
        _situations.Add(result.Situations);
        if (!result.IsClean)
        {
            _failed.Add(result.Run.Seed);
            Report(result);
        }
        if (arguments.Hash)
            output.WriteLine($"{result.Run.Seed} {result.TraceHash:x16} {result.Summary}");
        else if (arguments.Verbose)
            output.WriteLine($"seed {result.Run.Seed}: {result.Summary}");
        if (_watch.ElapsedMilliseconds - _lastProgressMs < ProgressMs)
            return;
        _lastProgressMs = _watch.ElapsedMilliseconds;
        Console.Error.WriteLine($"{Title}: {_done} of {seeds.Count} seeds, {_failed.Count} failed");
    }

    private void Report(SimulationResult result)
    {
        string flips = arguments.BitFlips ? " --bit-flips" : "";
        output.WriteLine($"seed {result.Run.Seed} FAILED: {result.Failure}");
        if (!arguments.Verbose)
        {
            foreach (string line in result.Tail)
                output.WriteLine($"    {line}");
        }
        output.WriteLine($"  {result.Summary}");
        output.WriteLine($"  replay: {Scenario.ReplayOf(result.Run)}{flips}");
    }
}
