using System.Globalization;
using Chorus.SystemTest;

// scripts/system-test checks the arguments: ROOT FOLDER SEED SECONDS FAULTS PYTHON KIND.
var run = new Run(
    root: args[0], folder: args[1], seed: int.Parse(args[2], CultureInfo.InvariantCulture),
    time: TimeSpan.FromSeconds(int.Parse(args[3], CultureInfo.InvariantCulture)),
    onlyFaults: args[4].Split(',', StringSplitOptions.RemoveEmptyEntries), python: args[5])
{
    IsSharded = args[6] == "sharded",
    HasTopics = args[6] == "topics",
    IsIsolationOnly = args[6] == "isolation",
};
return await Scenario.RunAsync(run) ? 0 : 4;
