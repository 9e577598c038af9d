using System.Runtime.ExceptionServices;
using Chorus.Common.Client;
using Chorus.Common.Reading;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A consumer of Kafka that reads all partitions of some topics by the production <see cref="KafkaFetch"/>. Each of its
/// connections goes to another <see cref="SimulatedPort"/>.
/// </summary>
internal sealed class FetchingConsumer(Cluster cluster, TopicCaller caller)
{
    private const int FetchesMax = 30;

    // Never cancelled. A wait with such a token continues on the thread that ends it, so the run stays repeatable.
    private readonly CancellationToken _open = new CancellationTokenSource().Token;

    // Each with the files of the topic in which it was reached.
    private readonly Dictionary<(string Topic, int Partition), (long Offset, ulong Files)> _positions = [];
    private readonly List<SimulatedPort> _ports = [];
    private Task _connection = Task.CompletedTask;
    private long _waitsUntilMicros = long.MaxValue;

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        caller.After(10_000, Think);
        _ports.LastOrDefault()?.CheckWaits();
        if (caller.NowMicros > _waitsUntilMicros)
            throw new Violation("a fetch ends when its time is over", "one of Kafka's consumers still waits");
        if (!_connection.IsCompleted || cluster.Nodes.Where(node => !node.IsRetired).ToArray() is not [_, ..] nodes)
            return;
        PortLink link = caller.Random.Pick([PortLink.Call, PortLink.Call, PortLink.Socket, PortLink.Socket]);
        var port = new SimulatedPort(caller, caller.Random.Pick<SimulatedNode>(nodes), link, Resume);
        _ports.Add(port);
        Resume(() => _connection = ConsumeAsync(port));
    }

    private static async Task<FoundTopic> LookUpAsync(SimulatedPort port, FetchTopic topic)
    {
        try
        {
            return await port.FindAsync(topic.Name, default) is { } info
                ? new(KafkaError.None, info)
                : new(KafkaError.UnknownTopicOrPartition);
        }
        catch (ChorusClientException)
        {
            return new(KafkaError.NotLeaderOrFollower);
        }
    }

    // Without a context the tasks go on within this call.
    private void Resume(Action step)
    {
        SynchronizationContext? context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        step();
        SynchronizationContext.SetSynchronizationContext(context);
        if (_ports.Find(port => port.Failure is not null)?.Failure is { } failure)
            ExceptionDispatchInfo.Throw(failure);
        if (_connection.IsFaulted)
            _connection.GetAwaiter().GetResult();
    }

    private async Task ConsumeAsync(SimulatedPort port)
    {
        var history = new FetchHistory(new RecentTopics());
        var reads = new SharedReads(port, port.Time, _open);
        ModelTopic[] subscribed = [.. caller.Ledger.Topics.Where(_ => caller.Random.Chance(0.5))];
        (int waitMs, int bytesMin) = (caller.Random.Pick([0, 100, 500, 500]), caller.Random.Pick([1, 1, 1, 2_000]));
        int bytesMax = caller.Random.Pick([1, 1_000, 1 << 20]);
        for (int left = caller.Random.Next(FetchesMax); left > 0 && caller.IsRunning; left--)
        {
            var request = new FetchRequest(
                -1, waitMs, bytesMin, 50 << 20, 0, 0, -1, [.. subscribed.Select(one => Ask(one, bytesMax))], [], "");
            var fetch = new KafkaFetch(request, history, reads, port.Time);
            await Task.WhenAll(fetch.Topics.Select(topic => fetch.FindAsync(topic, one => LookUpAsync(port, one))));
            fetch.Open(port.MayLag);
            _waitsUntilMicros = caller.NowMicros + (waitMs * 1_000L) + 1_000_000;
            await fetch.WaitAsync(_open);
            _waitsUntilMicros = long.MaxValue;
            foreach (FetchSlot slot in fetch.Topics.SelectMany(topic => topic.Slots))
                await TakeAsync(port, history, slot);
            if (fetch.Topics.Any(topic => topic.Found.Info is null))
                return;
            var paused = new TaskCompletionSource();
            caller.Later(caller.Random.Pick([1_000, 1_000, 40_000]), () => Resume(paused.SetResult));
            await paused.Task;
        }
    }

    private FetchRequest.TopicData Ask(ModelTopic topic, int bytesMax) => new(topic.Name, Guid.Empty,
    [
        .. Enumerable.Range(0, topic.Partitions.Length).Select(number => new FetchRequest.PartitionData(
            number, -1, _positions.GetValueOrDefault((topic.Name, number)).Offset, -1, -1, bytesMax)),
    ]);

    private async Task TakeAsync(SimulatedPort port, FetchHistory history, FetchSlot slot)
    {
        if (slot.Error == KafkaError.OffsetOutOfRange)
        {
            Reset(slot);
            return;
        }
        if (slot.Error != KafkaError.None)
            return;
        long next = slot.Offset;
        if (slot.HasNews)
        {
            ReadResult read = slot.Page is { } page
                ? ReadResult.Of(slot.FetchOf(0), page)
                : await port.Open(slot.Topic.Name).ReadAsync(slot.FetchOf(slot.BytesMax), _open);
            if ((read.Partition, read.Offset) != slot.Position)
                throw new Violation("a fetch gets what it has asked for", $"{slot.Position} gets {read.Page.Head}");
            if (read.Outcome is ReadOutcome.TopicGone or ReadOutcome.Gap)
                history.Topics.Clear();
            if (read.Outcome == ReadOutcome.Messages)
                next = (long)read.Next;
        }
        history.Positions.Note(slot.Topic, slot.Partition, slot.Offset, next);
        _positions[(slot.Topic.Name, slot.Partition)] = (next, slot.Topic.Files);
    }

    private void Reset(FetchSlot slot)
    {
        (string, int) key = (slot.Topic.Name, slot.Partition);
        ModelPartition partition = caller.Ledger.Find(slot.Topic.Id).Partitions[slot.Partition];
        if (_positions.GetValueOrDefault(key).Files == slot.Topic.Files && (ulong)slot.Offset >= partition.First)
            throw new Violation("a lagging replica resets no consumer", $"{slot.Position} of {slot.Topic}");
        _positions[key] = ((long)slot.Range!.First, slot.Topic.Files);
    }
}
