using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Mutation;

/// <summary>The file <c>tests/Mutants/seeds.tsv</c>: for each mutant, the run that last found it.</summary>
internal sealed class MutantTable(string path)
{
    private const string Header = "mutant\tscenario\tseed";

    /// <exception cref="InvalidDataException">A row is malformed.</exception>
    public SortedDictionary<string, RunId> Read()
    {
        SortedDictionary<string, RunId> rows = new(StringComparer.Ordinal);
        foreach (string line in File.ReadAllLines(path).Skip(1).Where(line => line.Trim().Length > 0))
        {
            string[] cells = line.Split(['\t', ' '], StringSplitOptions.RemoveEmptyEntries);
            Scenario? scenario = cells.Length == 3 ? Scenario.Find(cells[1]) : null;
            if (scenario is null || !ulong.TryParse(cells[2], out ulong seed))
                throw new InvalidDataException($"{path}: \"{line}\" must be a mutant, a scenario and a seed");
            rows[cells[0]] = new RunId(scenario.Kind, seed);
        }
        return rows;
    }

    /// <summary>Changes one row at once, so that an interrupted hunt keeps what it has found.</summary>
    public void Save(string mutant, RunId run)
    {
        // All processes of a hunt write this file.
        using var turn = new Mutex(initiallyOwned: false, "chorus-mutant-seeds");
        turn.WaitOne();
        try
        {
            SortedDictionary<string, RunId> rows = Read();
            rows[mutant] = run;
            File.WriteAllLines(
                $"{path}.new",
                [Header, .. rows.Select(row => $"{row.Key}\t{Scenario.Of(row.Value.Kind)}\t{row.Value.Seed}")]);
            File.Move($"{path}.new", path, overwrite: true);
        }
        finally
        {
            turn.ReleaseMutex();
        }
    }
}
