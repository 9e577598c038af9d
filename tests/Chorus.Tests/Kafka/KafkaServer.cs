namespace Chorus.Tests.Kafka;

/// <summary>One replica with a Kafka port, for all tests of it, one after the other. Topics get three partitions.
/// </summary>
[CollectionDefinition(Collection)]
public sealed class KafkaServer : ICollectionFixture<KafkaServer>, IDisposable
{
    public const string Collection = "kafka";
    public const int Partitions = 3;

    private readonly RunningServer _server;

    public KafkaServer()
    {
        Clients = new KafkaClients($"127.0.0.1:{Port}");
        _server = new RunningServer(
            "-kafka", $":{Port}", "-kafka-partitions", $"{Partitions}", "-kafka-group-delay", "0");
        _server.AwaitAsync("readyz").Wait();
    }

    public int Port { get; } = FreePorts.Take(1)[0];

    public KafkaClients Clients { get; }

    public string ClientAddress => _server.ClientAddress;

    public HttpClient Http => _server.Http;

    /// <summary>A name for a topic or a group that no other test has.</summary>
    public static string NewName() => $"k{Guid.NewGuid():N}";

    public void Dispose() => _server.Dispose();
}
