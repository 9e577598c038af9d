using Chorus.Simulation.Commands;
using Chorus.Simulation.Mutation;

if (Arguments.Parse(args, out string error) is not { } arguments)
{
    Console.Error.WriteLine(error.Length > 0 ? $"{error}\n\n{Arguments.Usage}" : Arguments.Usage);
    return error.Length > 0 ? 2 : 0;
}
if (arguments.History is { } history)
    return HistoryCheck.Run(history, Console.Out);
if (arguments.Mutants is not null)
    return MutantHunt.Run(arguments, Console.Out);
SeedRange seeds = arguments.ChooseSeeds();
return arguments.ChooseScenarios().Max(scenario => new Sweep(arguments, scenario, seeds, Console.Out).Run());
