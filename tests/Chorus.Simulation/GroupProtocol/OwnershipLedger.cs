using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.Shards;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>Holds what the members do, and what the log does, against docs/design/group-protocol.md.</summary>
internal sealed class OwnershipLedger
{
    public const string Group = "workers";

    private readonly KafkaWorld _world;
    private readonly Dictionary<Guid, KafkaTopic> _topics = [];

    // An offset is the number of its commit. Each has the topic to which the sender's position belonged.
    private readonly List<ulong> _commits = [];
    private readonly Dictionary<(Place, ulong Files), Stored> _stored = [];

    // The last epoch that the group had given out before a partition's last change of owner.
    private readonly Dictionary<(Place, ulong Files), int> _movedAfter = [];

    public OwnershipLedger(KafkaWorld world)
    {
        _world = world;
        world.Store.Ledger.CommandApplied += Applied;
    }

    public List<ModelMember> Running { get; } = [];

    /// <summary>The group after the last command that any replica has applied.</summary>
    public KafkaGroupInfo State { get; private set; } = new();

    /// <summary>How often a member has begun to read a partition.</summary>
    public int Takes { get; private set; }

    /// <summary>The records that were written for the group's members.</summary>
    public int Steps { get; private set; }

    /// <summary>All partitions that exist.</summary>
    public IEnumerable<Place> Places => _world.Cluster.State.Topics.Topics
        .SelectMany(topic => topic.Partitions, (topic, partition) => new Place(topic.Name, partition.Number));

    public ulong? FilesOf(string topic) => _world.Cluster.State.Topics.Find(topic)?.Files;

    public KafkaTopic TopicOf(Guid id) => _topics[id];

    /// <summary>Whether the group still takes a process for a member. Otherwise its commits are refused.</summary>
    public bool Counts(ModelMember process) => Counts(State, process);

    /// <summary>Whether a process owns a partition that it does not read.</summary>
    public bool OwnsUnread(ModelMember process) =>
        OwnersOf(State).Any(one => one.Value.Id == process.Caller.Id && !process.Held.ContainsKey(one.Key.Place));

    /// <summary>A restored cluster has taken over.</summary>
    public void NoteRestore()
    {
        State = new KafkaGroupInfo();
        _stored.Clear();
        _movedAfter.Clear();
    }

    public void NoteTaken(ModelMember taker, Place place, ulong files)
    {
        Takes++;
        _world.Trace.Add(taker.Name, "takes", (ulong)place.Partition, detail: place.Topic);
        ModelMember? rival = Running.Find(
            other => other != taker && other.Held.TryGetValue(place, out ulong held) && held == files && Counts(other));
        if (rival is not null && Counts(taker) && FilesOf(place.Topic) == files)
            throw new Violation("a partition has one reader", $"{taker.Name} takes {place} from {rival.Name}");
    }

    public KafkaPartition NewCommit(Place place, ulong files)
    {
        _commits.Add(files);
        return new KafkaPartition(place.Topic, new() { Partition = (uint)place.Partition, Offset = _commits.Count });
    }

    private static bool Counts(KafkaGroupInfo group, ModelMember process)
    {
        int epoch = process.Caller.Generation;
        KafkaMember? member = group.Members.FirstOrDefault(one => one.Id == process.Caller.Id);
        if (epoch == 0 || member is not { Away: false })
            return false;
        // A late request may have released what the process was granted in the epoch that it knows.
        bool mayMissResponse = epoch == member.PreviousEpoch && !process.HasHiddenCloses;
        return member.IsClassic() ? epoch == group.Generation : epoch == member.Epoch || mayMissResponse;
    }

    private static Dictionary<(Place Place, ulong Files), KafkaMember> OwnersOf(KafkaGroupInfo state) => (
        from row in state.Table?.Rows ?? []
        from owner in row.Owners.Index()
        where owner.Item != KafkaGroupViews.Nobody
        select ((new Place(row.Topic, owner.Index), row.Files), state.Members.Single(one => one.Number == owner.Item)))
        .ToDictionary();

    private KafkaGroupInfo Query(bool withMembers)
    {
        var response = new ArrayBufferWriter<byte>();
        _world.Cluster.State.Query(KafkaGroupCommand.Query(Group, withMembers), response, out _);
        return KafkaGroupReply.Parser.ParseFrom(response.WrittenSpan).Groups.FirstOrDefault() ?? new();
    }

    private void Applied(SimulatedGroup cluster, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        if (command.Operation is not (Operation.KafkaGroupWrite or Operation.KafkaCommit))
        {
            foreach (Topic topic in cluster.State.Topics.Topics)
                _topics[TopicUuid.Of(topic.Name, topic.Files)] = new() { Name = topic.Name, Files = topic.Files };
            return;
        }
        Error error = KafkaGroupReply.Parser.ParseFrom(applied.Answer).Error;
        if (command.Operation == Operation.KafkaGroupWrite)
            Stepped(KafkaGroupStep.Parser.ParseFrom(command.TopicBody), error);
        else if (KafkaCommit.Parser.ParseFrom(command.TopicBody) is var commit
            && cluster.State.Topics.FindByFiles(commit.Files) is { } topic)
            Committed(topic.Name, commit, error);
    }

    private void Stepped(KafkaGroupStep step, Error error)
    {
        Steps++;
        string named = step.Member?.Id ?? step.Caller?.Id ?? string.Join(' ', step.Members.Select(one => one.Id));
        KafkaGroupInfo before = State;
        State = Query(withMembers: true);
        _world.Trace.Add(Group, $"applies {step.Kind}", detail: $"{named}: {error}; {TableChecks.Describe(State)}");
        _world.Seen.NoteIf(
            step.Kind == Kind.Beat && error == Error.CoordinatorLoadInProgress, Situation.LateBeatRefused);
        if (error != Error.None)
            return;
        _world.Seen.NoteIf(State.Table is { AwaitsClaims: true }, Situation.ClassicGroupMigrated);
        _world.Seen.NoteIf(
            before.Table is not null && State is { Table: null, Members.Count: > 0 }, Situation.TableDropped);
        _world.Seen.NoteIf(step.Replaces.Length > 0 && step.Replaces != named, Situation.InstanceTakenOver);
        _world.Seen.NoteIf(step.Kind == Kind.Assign && State.Table?.NeedsPlan() == true, Situation.PlanOvertaken);
        TableChecks.Check(State, Query(withMembers: false));
        NoteMoves(before, step);
        if (step.Kind == Kind.Beat)
            CheckBeat(before, step);
    }

    private void NoteMoves(KafkaGroupInfo before, KafkaGroupStep step)
    {
        Dictionary<(Place, ulong), KafkaMember> former = OwnersOf(before);
        foreach (((Place, ulong) partition, KafkaMember owner) in OwnersOf(State))
        {
            if (owner.IsClassic() || former.GetValueOrDefault(partition)?.Id == owner.Id)
                continue;
            if (step.Kind != Kind.Beat || step.Caller.Id != owner.Id)
                throw new Violation("a member is told of each grant", $"{step.Kind} gives {partition} to {owner.Id}");
            _movedAfter[partition] = before.MemberEpoch;
        }
    }

    private void CheckBeat(KafkaGroupInfo before, KafkaGroupStep beat)
    {
        ModelMember? sender = Running.Find(process => process.Caller.Id == beat.Caller.Id);
        if (sender is { HasHiddenCloses: false } && Counts(before, sender) && !Counts(sender))
            throw new Violation("a late step is refused", $"{beat} fences {sender.Caller}");
        KafkaMember? member = before.Members.FirstOrDefault(one => one.Id == beat.Caller.Id);
        foreach (KafkaTopic known in before.SubscriptionOf(member)?.Topics ?? [])
        {
            KafkaTopic? now = beat.Subscription?.Topics.FirstOrDefault(topic => topic.Name == known.Name);
            if (now?.Partitions < known.Partitions && FilesOf(known.Name) == known.Files)
                throw new Violation("a topic that exists does not shrink", $"{now} follows {known}");
        }
    }

    private void Committed(string topic, KafkaCommit commit, Error error)
    {
        _world.Trace.Add(Group, "commits", commit.Fence, detail: $"{commit.Caller?.Id} in {topic}: {error}");
        if (commit.Caller is { Id.Length: > 0 })
        {
            foreach (KafkaOffset offset in commit.Offsets)
                CheckOffset(commit, new Place(topic, (int)offset.Partition), offset.Offset, error);
        }
        else if (error == Error.None)
        {
            if (commit.Kind == KafkaCommit.Types.Kind.Store && State.Members.Count > 0)
                throw new Violation("only its members commit for a running group", $"{commit} is stored");
            _world.Seen.NoteIf(commit.Kind == KafkaCommit.Types.Kind.Forget, Situation.ReplacedTopicRewound);
            foreach (KafkaOffset offset in commit.Offsets)
                _stored.Remove((new Place(topic, (int)offset.Partition), commit.Files));
        }
    }

    private void CheckOffset(KafkaCommit commit, Place place, long offset, Error error)
    {
        if (State.Members.FirstOrDefault(one => one.Id == commit.Caller.Id) is not { } member)
            return;
        Stored? stored = _stored.GetValueOrDefault((place, commit.Files));
        if (error == Error.None)
            _stored[(place, commit.Files)] = new Stored(member.Id, offset);
        if (member.IsClassic())
            return;
        if (error == Error.CoordinatorLoadInProgress && stored is not null && stored.Member != member.Id)
            throw new Violation("an owner outranks the one before", $"{commit} is refused after {stored}");
        if (error != Error.None)
            return;
        if (_commits[(int)offset - 1] != commit.Files)
            throw new Violation("no commit reaches another topic", $"{commit} is stored");
        if (stored?.Offset > offset && stored.Member != member.Id)
            throw new Violation("no former owner sets an offset back", $"{commit} replaces {stored}");
        int epoch = commit.Caller.Generation;
        if (epoch != member.Epoch && epoch <= _movedAfter.GetValueOrDefault((place, commit.Files)))
            throw new Violation("an earlier epoch counts only for what was kept", $"{commit} is stored");
    }

    private sealed record Stored(string Member, long Offset);
}
