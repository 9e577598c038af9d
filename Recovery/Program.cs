using Chorus.Common.Hosting;
using Chorus.Recovery;

NativeRuntime.Prepare();
KeyWarnings.Enable();
return CommandHost.Run(RecoveryCommand.Create(RecoveryProcess.Run), args, CommandHost.WantsJson);
