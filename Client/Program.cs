using Chorus.Client;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

NativeRuntime.Prepare();
KeyWarnings.Enable();
CommandContext context = new(Terminal.OfProcess(), ClusterAccess.Connect);
string[] words = ClientProgram.Ordinary(args);
return CommandHost.Run(
    ClientProgram.CreateFor(context, words), words, CommandHost.WantsJson,
    parsed => ClientProgram.WarnOfVariables(context, parsed.CommandResult.Command, MisspeltVariables.OfProcess));
