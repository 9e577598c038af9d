using Chorus.Common.Hosting;
using Chorus.DiskStorage;

NativeRuntime.Prepare();
return CommandHost.Run(DiskStorageCommand.Create(DiskStorageProcess.Run), args);
