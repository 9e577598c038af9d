using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Shards;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Simulation.KafkaGroups;

/// <summary>
/// Follows one of Kafka's consumer groups through the logs of all clusters, in the order in which their commands are
/// first applied, and checks what its members are promised.
/// </summary>
internal sealed class KafkaGroupLedger(SimulatedStore store, string name)
{
    /// <summary>Far shorter than in production, so that they run out.</summary>
    public const uint SessionMs = 600, RebalanceMs = 800;

    private const long LatenessMicros = 300_000;

    private readonly Dictionary<string, Member> _members = [];
    private readonly Dictionary<(string Id, int Generation), Right> _rights = [];
    private readonly Dictionary<(string Topic, uint Partition), Position> _positions = [];
    private readonly HashSet<(string Member, string Topic, long Offset)> _storedTooLate = [];
    private SimulatedGroup? _server;
    private long _step;
    private long _phaseMicros;
    private long _calmMicros = long.MaxValue;

    public string Name => name;

    /// <summary>As the cluster that serves it has it.</summary>
    public KafkaGroupInfo Info { get; private set; } = new();

    /// <summary>Whether the group is stable, and its members only repeat themselves.</summary>
    public bool IsIdle { get; set; }

    private long Now => store.World.Events.Now;

    /// <summary>From now on there are no faults, so every wait has a bound.</summary>
    public void BeginCalm() => _calmMicros = _phaseMicros = Now;

    /// <summary>A door gives out an id.</summary>
    public string NewId()
    {
        string id = $"m{_members.Count}";
        _members[id] = new Member(_members.Count) { IsExcused = Now < _calmMicros };
        return id;
    }

    /// <summary>A member does something for which it may be removed.</summary>
    public void Excuse(string id) => _members.GetValueOrDefault(id)?.IsExcused = true;

    /// <summary>A member will not ask for its assignment in its generation.</summary>
    public void NeverSyncs(KafkaCaller caller) => _members[caller.Id].SilentIn = caller.Generation;

    /// <summary>Whether a caller's generation has got beyond syncing.</summary>
    public bool HasBeenAssigned(KafkaCaller caller) => _rights.ContainsKey((caller.Id, caller.Generation));

    /// <summary>A heartbeat was answered.</summary>
    public void Heard(string id, long sentMicros) => _members[id].HeardMicros = sentMicros;

    /// <summary>A node that takes itself for the leader wants to write a command.</summary>
    public void Planned(byte[] due)
    {
        foreach (KafkaMember named in StepOf(due)?.Members ?? [])
            _members[named.Id].WasSilent |= Now - _members[named.Id].HeardMicros >= SessionMs * 990L;
    }

    /// <summary>A cluster has applied a command.</summary>
    public void Applied(SimulatedGroup cluster, AppliedLog.Applied applied)
    {
        _step++;
        var command = new StoreCommand(applied.Command);
        if (command.Operation == Operation.KafkaCommit)
        {
            KafkaCommit commit = KafkaCommit.Parser.ParseFrom(command.TopicBody);
            if (commit.Group == name)
                Committed(cluster, ByteString.CopyFrom(command.Key).ToStringUtf8(), commit, applied);
            return;
        }
        KafkaGroupStep? step = StepOf(applied.Command);
        if (step is null && command.Part != StorePart.Shards)
            return;
        var response = new ArrayBufferWriter<byte>();
        bool serves = cluster.State.Query(KafkaGroupCommand.Query(name, withMembers: true), response, out _) == Code.Ok;
        if (!serves && cluster != _server)
            return;
        _server = serves ? cluster : null;
        KafkaGroupInfo before = Info;
        Info = serves && KafkaGroupReply.Parser.ParseFrom(response.WrittenSpan).Groups is [{ } found] ? found : new();
        if (step is not null)
            CheckStep(step, before);
        else
            CheckShardStep(applied, before);
        Follow(before);
    }

    /// <summary>Checks the phase under way, once there are no faults.</summary>
    public void CheckProgress()
    {
        bool isUnderWay = Info.Phase is KafkaPhase.Joining or KafkaPhase.Syncing
            || Info.Members.Any(one => _members[one.Id].SilentIn == Info.Generation);
        if (Now > _calmMicros && isUnderWay
            && Now - _phaseMicros > (RebalanceMs * 1_000L) + LatenessMicros)
            throw new Violation("every rebalance ends", $"{name} is {Info.Phase} for {Now - _phaseMicros} us");
    }

    /// <summary>A commit was acknowledged.</summary>
    /// <param name="caller">Its member.</param>
    /// <param name="one">One of its partitions.</param>
    /// <param name="isNew">Whether no other commit has had its offset.</param>
    public void Acknowledged(KafkaCaller caller, KafkaPartition one, bool isNew)
    {
        Position position = PositionOf(one);
        if (!position.Offsets.Contains(one.Offset.Offset))
            throw new Violation("acknowledged means applied", $"{name} has never stored {one.Offset}");
        if (!_rights.TryGetValue((caller.Id, caller.Generation), out Right? right)
            || (isNew && _storedTooLate.Contains((caller.Id, one.Topic, one.Offset.Offset))))
            throw new Violation("a stale commit is never acknowledged", $"{name}: {caller} has committed {one.Offset}");
        position.LatestBegan = Math.Max(position.LatestBegan, right.Began);
    }

    /// <summary>A fetch of an offset begins; returns what checks its result.</summary>
    public Action BeginFetch(KafkaPartition one)
    {
        List<long> offsets = PositionOf(one).Offsets;
        int from = offsets.Count - 1;
        return () =>
        {
            if (one.Error == KafkaGroupError.None && offsets.IndexOf(one.Offset.Offset, from) < 0)
                throw new Violation("a fetch gives the last commit", $"{name}: {one.Offset}, not {offsets[from]}");
        };
    }

    private KafkaGroupStep? StepOf(byte[] bytes) =>
        new StoreCommand(bytes) is { Operation: Operation.KafkaGroupWrite } command
        && System.Text.Ascii.Equals(command.Key, name)
            ? KafkaGroupStep.Parser.ParseFrom(command.TopicBody)
            : null;

    private Position PositionOf(KafkaPartition one) =>
        _positions.TryGetValue((one.Topic, one.Offset.Partition), out Position? position)
            ? position
            : _positions[(one.Topic, one.Offset.Partition)] = new Position();

    private IEnumerable<KafkaMember> Removed(KafkaGroupInfo before) =>
        before.Members.ExceptBy(Info.Members.Select(member => member.Id), member => member.Id);

    private void CheckStep(KafkaGroupStep step, KafkaGroupInfo before)
    {
        store.World.Trace.Add(name, $"applies {step.Kind}", (ulong)Info.Generation, detail: $"{Info.Phase} {step}");
        if (IsIdle && (step.Kind != Kind.Join || Info.Phase != KafkaPhase.Stable))
            throw new Violation("an idle group stays as it is, also over a fail-over", $"{name} applies {step}");
        if (step.Kind == Kind.Invite && Info.Members.Count > before.Members.Count)
            throw new Violation("a member knows its id", $"{name} admits {step.Member.Id}");
        foreach (KafkaMember removed in Removed(before))
        {
            Member member = _members[removed.Id];
            bool isNamed = step.Members.Any(one => one.Id == removed.Id);
            bool isStatic = removed.Instance.Length > 0;
            if (step.Kind == Kind.Expire && isNamed && !member.WasSilent)
                throw new Violation("heartbeats keep a member", $"{name} removes {removed.Id}");
            if (step.Kind == Kind.Expire && !member.IsExcused)
                throw new Violation("a member that follows the protocol stays", $"{name} removes {removed.Id}");
            if (step.Kind == Kind.Expire && !isNamed && before.Phase == KafkaPhase.Joining && isStatic)
                throw new Violation("a static member stays for its session", $"{name} removes {removed.Id}");
            if (step.Kind == Kind.Add && _members[step.Member.Id].Number < member.Number)
                throw new Violation("the newest process of a static member wins", $"{name} removes {removed.Id}");
            store.Situations.Note(step.Kind switch
            {
                Kind.Add => Situation.StaticMemberReplaced,
                Kind.Leave => Situation.MemberLeft,
                _ when isNamed => Situation.SessionEnded,
                _ when before.Phase == KafkaPhase.Joining => Situation.LatecomerRemoved,
                _ => removed.Id == before.Leader ? Situation.SilentLeaderRemoved : Situation.SilentFollowerRemoved,
            });
        }
    }

    private void CheckShardStep(AppliedLog.Applied applied, KafkaGroupInfo before)
    {
        ShardCommand.TryReadStep(applied.Command, out ShardStep? step, out _);
        bool isRebind = step!.Kind == ShardStep.Types.Kind.PrepareRebind && applied.Code == Code.Ok
            && _server?.Table!.State.PreparedIndex == _server?.Commands[^1].Index;
        if (isRebind && Info.Members.Count > 0)
            throw new Violation("a rebind removes all members", $"{name} has {Info.Members.Count}");
        store.Situations.NoteIf(
            Removed(before).Any(), isRebind ? Situation.MembersRemovedByRebind : Situation.MembersRemovedByMove);
    }

    private void Follow(KafkaGroupInfo before)
    {
        if ((before.Phase, before.Generation) != (Info.Phase, Info.Generation))
            _phaseMicros = Now;
        foreach (KafkaMember removed in Removed(before))
            _members[removed.Id].IsRemoved = true;
        if (Info.Members.FirstOrDefault(member => _members[member.Id].IsRemoved) is { } returned)
            throw new Violation("a removed member learns of it", $"{returned.Id} is in {name} again");
        HashSet<(string, int)> entitled = Info.Phase == KafkaPhase.Syncing
            ? []
            : [.. Info.Members.Select(member => (member.Id, Info.Generation))];
        foreach (KafkaMember member in before.Members.Where(one => !entitled.Contains((one.Id, before.Generation))))
            _rights.GetValueOrDefault((member.Id, before.Generation))?.Ended ??= _step;
        foreach ((string, int) key in entitled)
            _rights.TryAdd(key, new Right(_step));
    }

    private void Committed(SimulatedGroup cluster, string topic, KafkaCommit commit, AppliedLog.Applied applied)
    {
        KafkaGroupError error = KafkaGroupReply.Parser.ParseFrom(applied.Answer).Error;
        store.World.Trace.Add(name, "applies a commit", detail: $"{topic} {commit}: {error}");
        if (IsIdle)
            throw new Violation("an idle group writes nothing", $"{name} applies {commit}");
        store.Situations.NoteIf(error == KafkaGroupError.CoordinatorLoadInProgress, Situation.CommitRefusedByFence);
        store.Situations.NoteIf(error == KafkaGroupError.IllegalGeneration, Situation.CommitRefusedByApply);
        if (error != KafkaGroupError.None)
            return;
        if (!_rights.TryGetValue((commit.Caller.Id, commit.Caller.Generation), out Right? right)
            || (right.Ended is not null && cluster == _server))
            throw new Violation("only members of the generation commit", $"{name} stores {commit}");
        store.Situations.NoteIf(right.Ended is not null, Situation.StaleCommitStoredElsewhere);
        foreach (KafkaOffset offset in commit.Offsets)
        {
            Position position = PositionOf(new(topic, offset));
            if (right.Ended <= position.LatestBegan)
                throw new Violation("a stale commit replaces no later one", $"{name} stores {commit}");
            position.LatestBegan = Math.Max(position.LatestBegan, right.Began);
            position.Offsets.Add(offset.Offset);
            if (right.Ended is not null)
                _storedTooLate.Add((commit.Caller.Id, topic, offset.Offset));
        }
    }

    private sealed record Member(int Number)
    {
        public long HeardMicros { get; set; } = long.MinValue / 2;

        public bool WasSilent { get; set; }

        public int? SilentIn { get; set; }

        public bool IsExcused { get; set; }

        public bool IsRemoved { get; set; }
    }

    // The steps between which a member may commit with one generation.
    private sealed record Right(long Began)
    {
        public long? Ended { get; set; }
    }

    private sealed class Position
    {
        public List<long> Offsets { get; } = [-1];

        public long LatestBegan { get; set; }
    }
}
