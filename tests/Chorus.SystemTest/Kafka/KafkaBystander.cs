using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>An ordinary client and a liveness probe, which no crowd of other clients may hold up.</summary>
internal sealed class KafkaBystander(Run run, KafkaLoad load, Cluster cluster)
{
    public const string Topic = Store.Prefix + "bystander";

    // A server closes a connection that has not read for 30 s. That must not be what lets others go on.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan ProbePatience = TimeSpan.FromSeconds(8);

    // Too large for the buffer that each connection has of its own.
    private static readonly string Value = new('v', 50_000);

    /// <summary>Publishes, fetches and probes at least once, and until a task has ended.</summary>
    public Task GoOnDuringAsync(Task crowd) =>
        run.AllAsync(crowd, Task.Run(() => ExchangeAsync(crowd)), ProbeAsync(crowd));

    private async Task ExchangeAsync(Task crowd)
    {
        using IProducer<Null, string> producer = load.NewProducer(cluster, "bystander");
        using IConsumer<Null, string> consumer = load.NewConsumer(cluster, "bystander");
        do
        {
            Task<DeliveryResult<Null, string>> delivery = producer.ProduceAsync(Topic, new() { Value = Value });
            await Task.WhenAny(delivery, run.PauseAsync((int)Patience.TotalMilliseconds));
            Run.Expect(delivery.IsCompleted, $"another client cannot publish for {Patience.TotalSeconds} s");
            consumer.Assign((await delivery).TopicPartitionOffset);
            Run.Expect(
                consumer.Consume(Patience)?.Message.Value == Value,
                $"another client cannot fetch for {Patience.TotalSeconds} s");
            await Task.WhenAny(crowd, run.PauseAsync(500));
        }
        while (!crowd.IsCompleted && !run.Stop.IsCancellationRequested);
    }

    private async Task ProbeAsync(Task crowd)
    {
        do
        {
            foreach (Node node in cluster.Nodes)
            {
                TimeSpan began = run.Now;
                string? obstacle = await Web.ObstacleAsync($"http{(run.HasPlainPorts ? "" : "s")}://{node.Http}/livez");
                TimeSpan time = run.Now - began;
                Run.Expect(
                    obstacle is null && time < ProbePatience,
                    $"/livez of {node.Name} takes {time.TotalSeconds:F1} s. {obstacle}");
            }
            await Task.WhenAny(crowd, run.PauseAsync(500));
        }
        while (!crowd.IsCompleted && !run.Stop.IsCancellationRequested);
    }
}
