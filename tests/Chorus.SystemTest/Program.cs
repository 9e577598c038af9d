using System.Globalization;
using System.Runtime.InteropServices;
using Chorus.SystemTest;

if (args is ["consume", var servers, var topic])
    return await JobHandler.RunAsync(servers, topic);
if (args is ["hold", _])
    return await StarvedHolder.RunAsync(servers: args[1]);
if (args is ["block", _])
    return await BlockingHandler.RunAsync(servers: args[1]);
if (args is ["work", _])
    return await HostedWorker.RunAsync(servers: args[1]);
if (args is ["work-starved", _])
    return await StarvedWorker.RunAsync(servers: args[1]);
if (args is ["work-flooded", _])
    return await FloodWorker.RunAsync(servers: args[1]);
if (args is ["work-poisoned", _])
    return await PoisonedWorker.RunAsync(servers: args[1]);
if (args is ["work-by-http", _, _, _])
    return await HttpWorker.RunAsync(servers: args[1], pem: args[2], token: args[3]);

// scripts/system-test checks the arguments: ROOT FOLDER SEED SECONDS FAULTS PYTHON KIND [SETTING=VALUE...].
var run = new Run(
    root: args[0], folder: args[1], seed: (int)long.Parse(args[2], CultureInfo.InvariantCulture),
    time: TimeSpan.FromSeconds(double.Parse(args[3], CultureInfo.InvariantCulture)),
    onlyFaults: args[4].Split(',', StringSplitOptions.RemoveEmptyEntries), python: args[5])
{
    IsSharded = args[6] is "sharded" or "kafka-sharded",
    HasKafka = args[6] is "kafka" or "kafka-sharded" or "streamiz" or "transactions" or "streamiz-transactions"
        or "large-batches",
    HasLargeBatches = args[6] == "large-batches",
    HasStreamiz = args[6] is "streamiz" or "streamiz-transactions",
    HasTransactions = args[6] is "transactions" or "streamiz-transactions",
    HasMishaps = args[6] == "mishaps",
    HasTopics = args[6] == "topics",
    HasTimers = args[6] == "timers",
    HasSubscriptions = args[6] == "subscriptions",
    HasFarLoggers = args[6] == "distance",
    OldPrograms = args.FirstOrDefault(one => one.StartsWith("old=", StringComparison.Ordinal))?["old=".Length..],
    HasClients = args[6] == "languages",
    HasQueues = args[6] == "queues",
    HasFlood = args[6] == "flood",
    HasBucket = args[6] is "bucket" or "unattended",
    IsUnattended = args[6] == "unattended",
    IsIsolationOnly = args[6] == "isolation",
    IsStarvationOnly = args[6] == "starvation",
    Soak = args[6] == "soak" ? new Soak(args[7..]) : null,
};
using var termination = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal =>
{
    signal.Cancel = true;
    run.Fail(new ViolationException("it was interrupted", Run.Failed));
});
return await Scenario.RunAsync(run);
