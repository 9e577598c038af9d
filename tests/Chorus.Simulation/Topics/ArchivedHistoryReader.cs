using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>Reads from the simulated replicas and the archives of their Loggers.</summary>
internal class ArchivedHistoryReader(TopicCaller caller, IReadOnlyList<SimulatedArchive> loggers)
    : HistoryReader(caller.Random)
{
    public override long NowMs => caller.NowMicros / 1_000;

    protected TopicCaller Caller => caller;

    /// <summary>Begins to read any partition, unless it is still in another.</summary>
    public void BeginAny()
    {
        if (!caller.Ledger.Topics.Any())
            return;
        ModelTopic topic = Random.Pick<ModelTopic>([.. caller.Ledger.Topics]);
        int number = Random.Next(topic.Partitions.Length);
        Begin(new ReadTarget(topic.Name, topic.Id, topic.Files, number, topic.Partitions[number].End));
    }

    public override ValueTask<string[]?> LoggersAsync(CancellationToken cancellation) =>
        new([.. loggers.Select(logger => logger.Name)]);

    protected override string AnyReplica() => caller.AnyServer();

    protected override void After(long ms, Action action) => caller.Later(ms * 1_000, action);

    protected override void Fetch(string address, TopicFetch fetch, Action<byte[]?> done)
    {
        string topic = Target.Topic;
        if (loggers.FirstOrDefault(one => one.Name == address) is { } logger)
            caller.After(1_000, () => done(Random.Chance(0.05) ? null : logger.Reads?.Fetch(topic, fetch)));
        else
            caller.Fetch(address, topic, fetch, page => done(page?.ToByteArray()));
    }

    protected override ExtentPrefix[] FindHeld() =>
    [
        .. loggers.SelectMany(logger => logger.Archive?.Find(Target.Files, Target.Partition)?.Extents ?? [])
            .Select(extent => extent.Content),
    ];
}
