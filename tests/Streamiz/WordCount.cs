// Counts the words of the topic "lines" with Streamiz, for scripts/system-test --streamiz. It is a file-based program
// outside the solution, because Streamiz brings RocksDB and its own version of Confluent.Kafka.
//
//     WordCount BROKERS STATE-FOLDER COUNTS-FILE at-least-once|exactly-once [CERTIFICATE-FILE TOKEN-FILE]
//
// While it runs, it keeps writing its table to COUNTS-FILE as JSON. SIGTERM stops it.
#:package Streamiz.Kafka.Net@1.8.2
#:property ManagePackageVersionsCentrally=false
#:property PublishAot=false
#:property RunAnalyzers=false
// A feed may lack the lowest version of RocksDB that Streamiz accepts.
#:property NoWarn=NU1603

using System.Runtime.InteropServices;
using System.Text.Json;
using Confluent.Kafka;
using Microsoft.Extensions.Logging;
using Streamiz.Kafka.Net;
using Streamiz.Kafka.Net.Errors;
using Streamiz.Kafka.Net.SerDes;
using Streamiz.Kafka.Net.State;
using Streamiz.Kafka.Net.Table;

const string StoreName = "counts";
(string brokers, string stateFolder, string countsFile) = (args[0], args[1], args[2]);

var config = new FreshLeadersConfig
{
    ApplicationId = "wordcount",
    BootstrapServers = brokers,
    StateDir = stateFolder,
    AutoOffsetReset = AutoOffsetReset.Earliest,
    // Otherwise a fail-over may repeat words in the repartition topic, as it may on Kafka.
    EnableIdempotence = true,
    // The default of 30 s would leave most fail-overs without a commit.
    CommitIntervalMs = 500,
    Logger = LoggerFactory.Create(logging => logging
        .AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace)
        .AddSimpleConsole(format => (format.TimestampFormat, format.UseUtcTimestamp) = ("HH:mm:ss.fff ", true))),
};
if (args[3] == "exactly-once")
{
    config.Guarantee = ProcessingGuarantee.EXACTLY_ONCE;
    // The successor of a killed instance waits for this long.
    config.SessionTimeoutMs = 10_000;
}
if (args is [_, _, _, _, var certificateFile, var tokenFile])
{
    config.SecurityProtocol = SecurityProtocol.SaslSsl;
    config.SslCaLocation = certificateFile;
    // The certificate names localhost, and the brokers advertise 127.0.0.1.
    config.SslEndpointIdentificationAlgorithm = SslEndpointIdentificationAlgorithm.None;
    config.SaslMechanism = SaslMechanism.Plain;
    config.SaslUsername = "wordcount";
    config.SaslPassword = File.ReadAllText(tokenFile).Trim();
}
var changelogSettings = new Dictionary<string, string> { ["max.compaction.lag.ms"] = "1000" };
var builder = new StreamBuilder();
builder.Stream<string, string>("lines")
    .FlatMapValues((line, _) => line.Split(' '))
    .GroupBy((_, word, _) => word)
    .Count(RocksDb.As<string, long, StringSerDes, Int64SerDes>(StoreName).WithLoggingEnabled(changelogSettings));

using var stream = new KafkaStream(builder.Build(), config);
using var isStopping = new ManualResetEventSlim();
using var termination = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal =>
{
    signal.Cancel = true;
    isStopping.Set();
});
KafkaStream.State state = KafkaStream.State.CREATED;
stream.StateChanged += (_, next) => state = next;
await stream.StartAsync();
while (!isStopping.Wait(300))
{
    if (state.Equals(KafkaStream.State.ERROR))
        return 1;
    if (state.Equals(KafkaStream.State.RUNNING))
        WriteCounts();
}
return 0;

void WriteCounts()
{
    try
    {
        var query = StoreQueryParameters.FromNameAndType(StoreName, QueryableStoreTypes.KeyValueStore<string, long>());
        File.WriteAllText($"{countsFile}.new", JsonSerializer.Serialize(stream.Store(query).All().ToDictionary()));
        File.Move($"{countsFile}.new", countsFile, overwrite: true);
    }
    catch (InvalidStateStoreException)
    {
        // It is restoring the store.
    }
}

// Streamiz waits for its last DeleteRecords before it stops. librdkafka refuses that request if the leader in its cache
// is no longer among the brokers, and Confluent.Kafka loses the error, so the call never returns. With a cache that
// expires between two commits, each request looks up the leader anew.
internal sealed class FreshLeadersConfig : StreamConfig<StringSerDes, StringSerDes>, IStreamConfig
{
    AdminClientConfig IStreamConfig.ToAdminConfig(string clientId)
    {
        AdminClientConfig admin = ToAdminConfig(clientId);
        admin.MetadataMaxAgeMs = 100;
        // A request for a leader that has just failed would otherwise wait for a minute.
        admin.SocketTimeoutMs = 10_000;
        return admin;
    }
}
