using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>What the other parts of a store have to say about the commands of the cleaner.</summary>
internal sealed class CleanerRoute
{
    /// <summary>Adds the route of its shard to a command; null if the group may not write it now.</summary>
    public Func<byte[], byte[]?> AddRoute { get; set; } = command => command;

    /// <summary>Whether the log has settings for the topic of a command that may not be applied yet.</summary>
    public Func<byte[], bool> IsOutdated { get; set; } = _ => false;

    /// <summary>Whether the group may write to a topic now. A restore can leave it with one of another group.</summary>
    public bool Serves(Topic topic)
    {
        var probe = new TopicStep { Kind = TopicStep.Types.Kind.Keep, Topic = topic.Name };
        return AddRoute(TopicCommand.Write(probe)) is not null;
    }
}

/// <summary>
/// Compacts topics, on the leader. It works on one partition at a time, and beside it on a much smaller one, or on one
/// whose producers wait. These would otherwise wait for as long as the largest pass takes. Needs the lock of the state.
/// </summary>
internal sealed class Cleaner
{
    private const int SideLaneFraction = 8;

    private readonly ReplicaContext _replica;
    private readonly TopicState _state;
    private readonly CompactionSchedule _schedule;
    private readonly PartitionTurns _mainTurns;
    private readonly PartitionTurns _sideTurns;
    private readonly CleanerLane _main;
    private readonly CleanerLane _side;
    private Term _term;

    /// <summary>Makes it idle.</summary>
    public Cleaner(ReplicaContext replica, TopicPort port, TopicState state, MessageStore store, TopicDisk disk)
    {
        (_replica, _state) = (replica, state);
        Rounds = new SizeRounds(replica, state, port.Compaction, Route);
        _schedule = new CompactionSchedule(store, Rounds, port.Compaction, replica.Clock);
        _mainTurns = new PartitionTurns(state, Rounds, port.Compaction, replica.Clock);
        _sideTurns = new PartitionTurns(state, Rounds, port.Compaction, replica.Clock);
        _main = new CleanerLane(replica, port, store, disk, _schedule, Route);
        _side = new CleanerLane(replica, port, store, disk, _schedule, Route);
    }

    /// <summary>Filled in by the store.</summary>
    public CleanerRoute Route { get; } = new();

    /// <summary>The passes that size limits ask for.</summary>
    public SizeRounds Rounds { get; }

    /// <summary>Whether <see cref="Work"/> should be called again at once.</summary>
    public bool HasWork => _main.HasWork || _side.HasWork;

    private bool Leads => _replica.Node.Role == Role.Leader && _replica.Applier.AppliedTerm == _replica.Node.Term;

    /// <summary>Commands were applied.</summary>
    public void NoteApplied()
    {
        _main.NoteApplied();
        _side.NoteApplied();
    }

    /// <summary>Adds what keeps it from compacting, for <c>Client doctor</c>.</summary>
    public void AddTo(Status status)
    {
        if (!Leads)
            return;
        if (_schedule.FirstBlocked() is not ({ } partition, { } obstacle))
            return;
        string what = $"partition {partition.Number} of topic {partition.Topic.Name}";
        status.ReachedLimits[$"it could not compact {what}, because {obstacle.Cause}"] = obstacle.Cure;
    }

    /// <summary>Once a round of the loop, where the core takes commands.</summary>
    public void Work()
    {
        _main.HasWork = false;
        _side.HasWork = false;
        if (!Leads || _term != _replica.Node.Term)
            Reset();
        if (!Leads)
            return;
        Rounds.Work();
        if (_main.IsFree)
            Begin(_main, _mainTurns, _side.Partition, bytesMax: long.MaxValue);
        if (_side.IsFree && _main.Partition is { } large)
            Begin(_side, _sideTurns, large, bytesMax: large.Bytes / SideLaneFraction);
        _main.Work();
        _side.Work();
    }

    private void Reset()
    {
        _term = _replica.Node.Term;
        Rounds.Clear();
        _schedule.Clear();
        _mainTurns.Clear();
        _sideTurns.Clear();
        _main.Clear();
        _side.Clear();
    }

    private void Begin(CleanerLane lane, PartitionTurns turns, Partition? taken, long bytesMax)
    {
        if (turns.TryBeginSearch())
            _schedule.ForgetRemoved();
        while (turns.Next() is { } partition)
        {
            bool fits = partition.Bytes <= bytesMax || Rounds.Find(partition) is { HoldsPublishes: true };
            if (partition == taken || !fits)
                continue;
            CompactionPlan? due =
                _schedule.PlanFor(partition, _replica.Time.NowMicros, _replica.Log.LagSkippedAtMicros);
            if (due is { } plan && Route.Serves(partition.Topic))
            {
                lane.Begin(plan);
                return;
            }
        }
    }
}
