using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Subscriptions;

/// <summary>A message of the model. Its offset is its place in its partition.</summary>
internal sealed class ModelMessage(string? key, string value)
{
    public string? Key => key;

    public string Value => value;

    /// <summary>Whether compaction has removed it from the replicas, so that a subscriber may miss it.</summary>
    public bool IsReplaced { get; set; }
}

/// <summary>The topic and the time of a run with subscribers.</summary>
internal sealed class SubscriptionWorld
{
    public const string Topic = "inbox";
    public const ulong TopicId = 7;

    private readonly int _thread = Environment.CurrentManagedThreadId;
    private readonly SeededRandom _preemptions;
    private readonly double _preemptionShare;
    private bool _isPreempted;

    public SubscriptionWorld(RunId id, TextWriter? live)
    {
        Id = id;
        Trace = new Trace(Events, live);
        int partitions = id.Pick("partitions", [1, 1, 2, 5]);
        Partitions = [.. Enumerable.Range(0, partitions).Select(_ => new List<ModelMessage>())];
        IsCompacted = id.Has("compaction", 0.2);
        _preemptions = id.Random("preemptions");
        _preemptionShare = id.Pick("preemption share", [0, 0.05, 0.3]);
        Time = new SimulatedTime(() => Now, After);
        PreemptingTime = new SimulatedTime(PreemptAndRead, After);
    }

    public RunId Id { get; }

    public EventQueue Events { get; } = new();

    public Trace Trace { get; }

    public Situations Situations { get; } = new();

    public List<ModelMessage>[] Partitions { get; }

    public bool IsCompacted { get; }

    public bool HasFaults { get; set; } = true;

    public bool IsDeleted { get; set; }

    /// <summary>The first failure in a task, which cannot throw into the loop of events.</summary>
    public Exception? Failure { get; set; }

    public long Now => Events.Now;

    public TimeProvider Time { get; }

    /// <summary>
    /// A clock that may let other events run before it returns, as if its caller had lost the processor. Subscribers
    /// and dispatchers read it between their locks, where real threads overtake each other without any await.
    /// </summary>
    public TimeProvider PreemptingTime { get; }

    public void After(long micros, Action action)
    {
        if (Environment.CurrentManagedThreadId == _thread)
            Events.After(micros, action);
        else
            Failure ??= new InvalidOperationException("a task has continued on another thread");
    }

    public Task PauseAsync(long micros)
    {
        var passed = new TaskCompletionSource();
        After(micros, passed.SetResult);
        return passed.Task;
    }

    private long PreemptAndRead()
    {
        if (_isPreempted || !_preemptions.Chance(_preemptionShare))
            return Now;
        _isPreempted = true;
        long until = Now + _preemptions.Between(1, 10_000);
        while (Events.RunNext(until))
            Situations.Note(Situation.SubscriberOrDispatcherOvertaken);
        _isPreempted = false;
        return Now;
    }
}
