using Chorus.Simulation.Commands;
using Chorus.Simulation.Mutation;

namespace Chorus.SimulationTests.Mutation;

public sealed class MutantSearchTests
{
    private readonly List<string> _found = [];
    private int _runs;

    [Fact]
    public void Rare_mutants_share_the_seeds_that_find_nothing()
    {
        MutantSearch search = Search(["70", "80", "90"], (seed, on) => on.Contains($"{seed}"));

        Assert.Equal(["70 by 70", "80 by 80", "90 by 90"], _found);
        Assert.Empty(search.Missing);
        Assert.InRange(_runs, 90, 105);
    }

    [Fact]
    public void A_seed_that_fails_without_mutants_finds_none()
    {
        MutantSearch search = Search(["a", "b"], (seed, _) => seed == 5);

        Assert.Equal(["a", "b"], search.Missing);
        Assert.Equal([5ul], search.FailingSeeds);
    }

    [Fact]
    public void A_failure_that_needs_two_mutants_finds_neither() =>
        Assert.Equal(["a", "b"], Search(["a", "b"], (_, on) => on.Length == 2).Missing);

    [Fact]
    public void Mutants_that_hide_each_other_are_found()
    {
        Search(["a", "b"], (seed, on) => seed == 7 && on.Length == 1);

        Assert.Equal(["a by 7", "b by 7"], _found);
    }

    private MutantSearch Search(string[] mutants, Func<ulong, string[], bool> fails)
    {
        var search = new MutantSearch(mutants, Run, (mutant, seed, _) => _found.Add($"{mutant} by {seed}"));
        search.Search(new SeedRange(1, 100));
        return search;

        string? Run(ulong seed, string[] on)
        {
            _runs++;
            return fails(seed, on) ? "a violation" : null;
        }
    }
}
