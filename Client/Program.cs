using Chorus.Client;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

KeyWarnings.Enable();
CommandContext context = new(Terminal.OfProcess(), ClusterAccess.Connect);
return CommandHost.Run(ClientProgram.Create(context), ClientProgram.Ordinary(args), CommandHost.WantsJson);
