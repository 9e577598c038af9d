using Chorus.Common.Hosting;
using Chorus.Kvstore;

NativeRuntime.Prepare();
return CommandHost.Run(KvstoreCommand.Create(KvstoreProcess.Run), args);
