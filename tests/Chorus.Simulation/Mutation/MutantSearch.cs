using Chorus.Simulation.Commands;

namespace Chorus.Simulation.Mutation;

/// <summary>Searches the seeds of one scenario for those that find its mutants.</summary>
/// <remarks>
/// A seed finds a mutant if it fails with that mutant alone, and passes without any.
///
/// Some mutants need hundreds of seeds. So each seed first runs with all missing mutants switched on together, and only
/// a failure is narrowed down, by halving them. The search then takes about as long as that for the rarest one.
/// </remarks>
/// <param name="mutants">The mutants to find.</param>
/// <param name="run">Runs a seed with some mutants, and returns its failure or null.</param>
/// <param name="onFound">Gets each mutant that is found, with the seed and the failure.</param>
internal sealed class MutantSearch(
    IEnumerable<string> mutants, Func<ulong, string[], string?> run, Action<string, ulong, string> onFound)
{
    private readonly List<string> _missing = [.. mutants];
    private readonly Dictionary<ulong, bool> _passesWithoutMutants = [];

    public IReadOnlyList<string> Missing => _missing;

    /// <summary>The seeds that fail without any mutant, and so have found a real bug.</summary>
    public IEnumerable<ulong> FailingSeeds => _passesWithoutMutants.Where(one => !one.Value).Select(one => one.Key);

    /// <summary>Tries one seed for some of the missing mutants.</summary>
    public void Try(ulong seed, params string[] suspects)
    {
        if (run(seed, suspects) is not { } failure || !PassesWithoutMutants(seed))
            return;
        if (suspects is [string mutant])
        {
            _missing.Remove(mutant);
            onFound(mutant, seed, failure);
            return;
        }
        Try(seed, suspects[..(suspects.Length / 2)]);
        Try(seed, suspects[(suspects.Length / 2)..]);
    }

    /// <summary>Tries the seeds until no mutant is missing.</summary>
    public void Search(SeedRange seeds)
    {
        List<ulong> sharedSeeds = [];
        foreach (ulong seed in seeds.Each().TakeWhile(_ => _missing.Count > 0))
        {
            if (_missing.Count > 1)
                sharedSeeds.Add(seed);
            Try(seed, [.. _missing]);
        }

        // One mutant can hide another, for example by skipping the code that the other one breaks.
        foreach (ulong seed in sharedSeeds)
        {
            foreach (string mutant in _missing.ToArray())
                Try(seed, mutant);
        }
    }

    private bool PassesWithoutMutants(ulong seed)
    {
        if (!_passesWithoutMutants.ContainsKey(seed))
            _passesWithoutMutants[seed] = run(seed, []) is null;
        return _passesWithoutMutants[seed];
    }
}
