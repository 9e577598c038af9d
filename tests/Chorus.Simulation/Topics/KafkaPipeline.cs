using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A Kafka producer without idempotence that does not wait for responses, with the production code of its door. Its
/// commands may overtake each other, and only <see cref="AppendLanes"/> keeps its batches in order.
/// </summary>
internal sealed class KafkaPipeline(TopicCaller caller) : ICommandClient
{
    private readonly AppendLanes _lanes = new();
    private readonly MemoryBudget _budget = new(long.MaxValue);
    private readonly List<(TopicMessage Message, Task<Appended> Result)> _sent = [];
    private readonly List<(ModelTopic Topic, long Number, long Offset)> _acknowledged = [];
    private AppendStore? _store;
    private int _requests;
    private long _number;

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        _store ??= new AppendStore(this, _budget, new SimulatedTime(() => caller.NowMicros));
        for (int i = caller.Random.Pick([1, 3, 8]); i > 0 && _sent.Count < 8; i--)
        {
            TopicMessage message = TopicLedger.MessageOf(caller.Name, ++_number, 20);
            var messages = new PooledBuffer(_budget);
            new TopicMessages { Messages = { message } }.WriteTo(messages);
            var batch = new ProducedBatch(new() { Count = 1 }, messages, WireBytes: 0);
            _sent.Add((message, _lanes.AppendAsync(_store, new Lane(TopicOperator.Events, 0), batch)));
        }
        caller.After(100_000, Think);
    }

    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
    {
        var done = new TaskCompletionSource<ClientResult>();
        byte[] copy = command.ToArray();
        _requests++;
        caller.After(caller.Random.Pick([1.0, 20_000]), () => caller.Write(copy, reply => Take(reply, done)));
        return new(done.Task);
    }

    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
    {
        var done = new TaskCompletionSource<ClientResult>();
        _requests++;
        caller.Request(query.ToArray(), isWrite: false, result => Complete(done, result));
        return new(done.Task);
    }

    // Without a context the door goes on within this call, so the run stays repeatable.
    private void Complete(TaskCompletionSource<ClientResult> done, ClientResult result)
    {
        SynchronizationContext? context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        _requests--;
        done.SetResult(result);
        SynchronizationContext.SetSynchronizationContext(context);
        foreach ((TopicMessage message, Task<Appended> appended) in _sent.Where(one => one.Result.IsCompleted))
        {
            if (appended.Result.IsStored)
                Check(caller.Ledger.Find(appended.Result.TopicId), message, appended.Result.Offset);
        }
        _sent.RemoveAll(one => one.Result.IsCompleted);
        if (_requests == 0 && _sent.Count > 0)
            throw new Violation("every batch gets a response", $"one of {caller.Name} has none after {result.Code}");
    }

    private void Take(TopicReply? reply, TaskCompletionSource<ClientResult> done)
    {
        Code code = reply is null ? Code.OutcomeUnknown : reply.Results.Count > 0 ? Code.Ok : Code.ConditionFailed;
        Complete(done, new ClientResult(code, reply?.ToByteArray(), 0, "", ""));
    }

    private void Check(ModelTopic topic, TopicMessage message, long offset)
    {
        long number = message.TimeMs;
        if (!message.Equals(topic.Partitions[0].Messages.ElementAtOrDefault((int)offset).Message))
            throw new Violation("a producer is told the right offset", $"batch {number} is not at {offset}");
        if (_acknowledged.Any(one => one.Topic == topic && (one.Number < number) != (one.Offset < offset)))
            throw new Violation("a connection keeps its order", $"batch {number} is out of order at {offset}");
        if (topic.Partitions[0].Messages.Count(one => message.Equals(one.Message)) > 1)
            throw new Violation("a batch is stored once", $"batch {number} is at {offset} and elsewhere");
        _acknowledged.Add((topic, number, offset));
    }
}
