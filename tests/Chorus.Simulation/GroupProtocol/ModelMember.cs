using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.World;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>A partition by the name of its topic, as Java's client knows it.</summary>
internal readonly record struct Place(string Topic, int Partition);

/// <summary>One process of a consumer. It reads no messages, but holds partitions and commits rising offsets.</summary>
internal abstract class ModelMember
{
    protected const string Group = OwnershipLedger.Group;
    protected const uint SessionMs = 900;
    protected const int RebalanceMs = 700;

    protected ModelMember(KafkaWorld world, OwnershipLedger ledger, string name, string instance)
    {
        World = world;
        Ledger = ledger;
        Name = name;
        Random = world.Store.World.Random.Fork();
        Coordinator = new Connections(world, Random);
        Caller = new KafkaCaller { Instance = instance };
        Topics = ChooseTopics();
    }

    public string Name { get; }

    /// <summary>With the epoch or generation in which it was given what it holds. Immutable.</summary>
    public KafkaCaller Caller { get; protected set; }

    /// <summary>The partitions that it reads, each with the topic to which its position belongs.</summary>
    public Dictionary<Place, ulong> Held { get; } = [];

    /// <summary>What it subscribes to.</summary>
    public string[] Topics { get; set; }

    /// <summary>Whether a door may not have noticed that it has closed a connection.</summary>
    public bool HasHiddenCloses { get; protected set; }

    /// <summary>Whether it has nothing left to tell its group.</summary>
    public abstract bool IsSettled { get; }

    protected KafkaWorld World { get; }

    protected OwnershipLedger Ledger { get; }

    protected SeededRandom Random { get; }

    protected Connections Coordinator { get; }

    /// <summary>Whether another process has its instance, which ends this one.</summary>
    protected bool IsRefused { get; set; }

    /// <summary>Runs until a time, or for ever if the faults end first. It then leaves or crashes.</summary>
    public async Task RunAsync(long untilMicros)
    {
        Ledger.Running.Add(this);
        while (!IsRefused && (World.Events.Now < untilMicros || !World.IsRunning))
        {
            await World.DelayAsync(Random.Between(5_000, 40_000));
            if (World.IsRunning && Random.Chance(0.02))
                Topics = ChooseTopics();
            if (Coordinator.Find() is not { } connection)
                continue;
            connection.IsMute |= World.IsRunning && Random.Chance(0.01);
            await WorkAsync(connection);
        }
        Held.Clear();
        Ledger.Running.Remove(this);
        if (!IsRefused && Random.Chance(0.8) && Coordinator.Find() is { } last)
            await LeaveAsync(last);
        Coordinator.Break();
    }

    /// <summary>Sends the request that is due, if any.</summary>
    protected abstract Task WorkAsync(DoorConnection connection);

    protected abstract Task LeaveAsync(DoorConnection connection);

    // Kafka's clients close their connection to a coordinator before they use the next.
    protected void LeaveCoordinator()
    {
        Coordinator.Refresh();
        Coordinator.Break();
    }

    protected void Take(Place place, ulong files)
    {
        // A static classic member may inherit a partition before it subscribes to the topic, and learns its files.
        if (Held.TryGetValue(place, out ulong known) && (known != 0 || files == 0))
            return;
        Held[place] = files;
        Ledger.NoteTaken(this, place, files);
    }

    protected async Task<Error> CommitAsync(DoorConnection connection, KafkaCaller caller, Place place, ulong files)
    {
        KafkaPartition[] partitions = [Ledger.NewCommit(place, files)];
        var answered = new TaskCompletionSource<Error?>();
        connection.Send(CommitAtDoorAsync, answered.SetResult);
        Error error = await answered.Task ?? Error.CoordinatorNotAvailable;
        if (error is Error.CoordinatorNotAvailable or Error.CoordinatorLoadInProgress)
            LeaveCoordinator();
        return error;

        async Task<Error> CommitAtDoorAsync()
        {
            await connection.Groups.CommitAsync(Group, caller, partitions);
            return partitions[0].Error;
        }
    }

    private string[] ChooseTopics() => Random.Chance(0.6) ? GroupOperator.Topics : [Random.Pick(GroupOperator.Topics)];
}
