using System.Runtime.ExceptionServices;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Subscriptions;

/// <summary>Subscribers move between two replicas and a Logger while messages come, and the topic is deleted.</summary>
internal sealed class SubscriptionRun
{
    private const long FaultMicros = 45_000_000;
    private const long PatienceMicros = 90_000_000;
    private const long CheckMicros = 150_000;
    private const long EventsMax = 1_000_000;

    private readonly SubscriptionWorld _world;
    private readonly ModelServer[] _servers;
    private readonly CheckedSubscriber[] _subscribers;
    private int _strikes;

    private SubscriptionRun(SubscriptionWorld world, CancellationToken stop)
    {
        _world = world;
        _servers = [new(world, "node0", false, stop), new(world, "node1", false, stop), new(world, "log0", true, stop)];
        int count = world.Id.Pick("subscribers", [1, 5, 12]);
        _subscribers = [.. Enumerable.Range(0, count).Select(i => new CheckedSubscriber(world, _servers, $"user{i}"))];
    }

    public static SimulationResult Run(RunId id, SimulationOptions options)
    {
        // Tasks continue within the event that completes them only without a context. For a task that several await,
        // each also needs a token that could be cancelled, which gives it a task of its own.
        SynchronizationContext? context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        using var never = new CancellationTokenSource();
        var world = new SubscriptionWorld(id, options.Live);
        var run = new SubscriptionRun(world, never.Token);
        string? failure = null;
        bool hasCrashed = false;
        try
        {
            run.RunAll();
        }
        catch (Exception error)
        {
            hasCrashed = error is not Violation;
            failure = error is Violation ? error.Message : $"a subscriber or the simulator: {error}";
        }
        SynchronizationContext.SetSynchronizationContext(context);
        var summary = new RunSummary
        {
            SimulatedSeconds = world.Now / 1e6,
            Events = world.Events.Executed,
            Writes = world.Partitions.Sum(messages => messages.Count),
            Reads = run._subscribers.Sum(subscriber => subscriber.Delivered),
            Strikes = run._strikes,
        };
        return new SimulationResult(
            id, failure, world.Trace.Hash, summary, failure is null ? [] : [.. world.Trace.Tail()], world.Situations)
        {
            HasCrashed = hasCrashed,
        };
    }

    private void RunAll()
    {
        RunId id = _world.Id;
        Repeat(id.Random("publishes"), [3_000, 3_000, 50_000, 2_000_000], Publish);
        if (id.Has("trims", 0.5))
            Repeat(id.Random("trim times"), [100_000, 3_000_000], Trim);
        if (id.Has("cuts", 0.5))
            Repeat(id.Random("cut times"), [30_000_000], CutOff);
        if (_world.IsCompacted)
            Repeat(id.Random("passes"), [10_000_000], Compact);
        foreach (CheckedSubscriber subscriber in _subscribers)
            _ = subscriber.RunAsync();
        Await("the faults end", () => _world.Now >= FaultMicros);

        _world.HasFaults = false;
        foreach (ModelServer server in _servers)
            server.Reconnect();
        Await("all positions reach the end", () => _subscribers.All(subscriber => subscriber.IsAtEnd));

        _world.IsDeleted = true;
        Await("all hear that the topic is gone", () => _subscribers.All(subscriber => subscriber.HasEnded));
        Await("the windows are freed", () => _servers.All(server => server.Port.Options.Budget.UsedBytes == 0));
    }

    private void Repeat(SeededRandom random, long[] pauseMicrosMax, Action<SeededRandom> action) =>
        _world.After(random.Between(1, random.Pick(pauseMicrosMax)), () =>
        {
            if (!_world.HasFaults)
                return;
            action(random);
            Repeat(random, pauseMicrosMax, action);
        });

    private void Publish(SeededRandom random)
    {
        for (int left = random.Pick([1, 1, 1, 2, 10]); left > 0; left--)
            random.Pick(_world.Partitions).Add(new(random.Pick(Interest.Keys), random.Pick(Interest.Values)));
        foreach (ModelServer server in _servers)
            server.Replicate();
    }

    // A publish comes first, so that the trim may overtake the dispatcher.
    private void Trim(SeededRandom random)
    {
        _strikes++;
        Publish(random);
        _world.After(random.Between(1, 3_000), () => random.Pick(_servers).Trim(random.Next(_world.Partitions.Length)));
    }

    private void CutOff(SeededRandom random)
    {
        _strikes++;
        ModelServer server = random.Pick(_servers);
        server.CutOff();
        _world.After(random.Between(1, 30_000_000), server.Reconnect);
    }

    private void Compact(SeededRandom random)
    {
        int partition = random.Next(_world.Partitions.Length);
        int horizon = (int)_servers.Min(server => server.Ends[partition]);
        HashSet<string?> newer = [];
        foreach (ModelMessage message in _world.Partitions[partition].Take(horizon).Reverse())
            message.IsReplaced = !newer.Add(message.Key);
    }

    private void Await(string what, Func<bool> condition)
    {
        long deadline = _world.Now + PatienceMicros;
        while (!condition())
        {
            if (_world.Now > deadline)
                throw new Violation("faults off, all goes well", $"not within {PatienceMicros / 1_000_000} s: {what}");
            long until = _world.Now + CheckMicros;
            while (_world.Failure is null && _world.Events.RunNext(until))
            {
                if (_world.Events.Executed > EventsMax)
                    throw new Violation("work ends", $"more than {EventsMax} events");
            }
            if (_world.Failure is { } failure)
                ExceptionDispatchInfo.Throw(failure);
            foreach (CheckedSubscriber subscriber in _subscribers)
                subscriber.CheckWait();
        }
    }
}
