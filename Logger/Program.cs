using Chorus.Common.Hosting;
using Chorus.Logger;
using Chorus.Logger.Tools;

NativeRuntime.Prepare();
return CommandHost.Run(LoggerProgram.Create(ToolContext.OfProcess(), LoggerProcess.Run), args, CommandHost.WantsJson);
