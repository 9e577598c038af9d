using System.Buffers;
using System.Text;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The part of a store that holds the members of Kafka's consumer groups, each in the slot of its name. Their offsets
/// belong to the topics. Members can always join again, so a group is dropped when its slot moves. Thread-safe.
/// </summary>
internal sealed class KafkaGroupMachine(ISlots slots) : IStorePart, IKafkaGroups
{
    private const int DueCommandsMax = 64;

    // A leader that has stood still has heard no heartbeats meanwhile, so its timers count at most this much of that.
    private const long PauseMicrosMax = 500_000;

    // Members are stored as they are read, and a digest must not cover unknown fields.
    private static readonly MessageParser<KafkaGroupStep> StepParser =
        KafkaGroupStep.Parser.WithDiscardUnknownFields(true);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<string, KafkaGroup> _groups = new(StringComparer.Ordinal);
    private long _bytes;
    private ulong? _digest;
    private (Term Term, long MonotonicMicros) _looked;
    private long _timerMicros;

    /// <inheritdoc/>
    public ulong Digest
    {
        get
        {
            lock (_lock)
            {
                return _digest ??= _groups.Values.Aggregate(
                    0ul, (sum, group) => sum + (group.DigestTerm ??= KvDigest.OfEntry(default, group.Encode())));
            }
        }
    }

    /// <inheritdoc/>
    public IEnumerable<SlotPin> Pins => [];

    /// <inheritdoc/>
    public bool Serves(string group) => slots.Serves(KafkaGroup.SlotOf(group));

    /// <inheritdoc/>
    public int MembersOf(string group)
    {
        lock (_lock)
            return _groups.GetValueOrDefault(group)?.Info.Members.Count ?? 0;
    }

    /// <inheritdoc/>
    public Error? CheckCommit(string group, KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions)
    {
        lock (_lock)
            return Serves(group) ? FindOrEmpty(group).CheckCommit(caller, partitions) : null;
    }

    /// <inheritdoc/>
    public Error CheckTransaction(string group, KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions)
    {
        lock (_lock)
            return FindOrEmpty(group).CheckTransaction(caller, partitions);
    }

    /// <inheritdoc/>
    public Code Validate(in StoreCommand command, out string message)
    {
        message = ReadStep(command, out _) is null ? "the command is not a valid KafkaGroupStep" : "";
        return message.Length == 0 ? Code.Ok : Code.BadRequest;
    }

    /// <inheritdoc/>
    public Code Apply(LogIndex index, long timeMicros, in StoreCommand command, IBufferWriter<byte> response)
    {
        if (ReadStep(command, out string name) is not { } step)
            return Code.BadRequest;
        KafkaGroupReply reply;
        lock (_lock)
        {
            KafkaGroup group = FindOrEmpty(name);
            reply = step.Kind == Kind.Delete
                ? new KafkaGroupReply { Error = Delete(group) }
                : Change(group, step, slots.RouteOf(group.Slot).VersionAt(index.Value), timeMicros);
        }
        reply.WriteTo(response);
        return reply.Error == Error.None ? Code.Ok : Code.ConditionFailed;
    }

    /// <inheritdoc/>
    public Code Query(in StoreCommand query, IBufferWriter<byte> response, out string message)
    {
        string name = Encoding.UTF8.GetString(query.Key);
        lock (_lock)
        {
            KafkaGroupReply? reply = query.Operation switch
            {
                Operation.KafkaHeartbeat when ReadHeartbeat(query) is { } heartbeat =>
                    FindOrEmpty(name).Answer(heartbeat),
                Operation.KafkaGroupQuery when KafkaGroupQuery.Parser.ParseOrNull(query.TopicBody) is { } asked =>
                    new() { Groups = { Describe(name, asked.Members) } },
                _ => null,
            };
            message = reply is null ? "the query is neither a KafkaHeartbeat nor a KafkaGroupQuery" : "";
            if (reply is null)
                return Code.BadRequest;
            if (name.Length > 0)
                reply.VersionOffset = slots.RouteOf(query.Slot).VersionOffset;
            reply.WriteTo(response);
            return Code.Ok;
        }
    }

    /// <summary>A KAFKA_HEARTBEAT has reached this node, which leads.</summary>
    public void Hear(in StoreCommand query)
    {
        if (ReadHeartbeat(query) is not { } heartbeat)
            return;
        lock (_lock)
            _groups.GetValueOrDefault(Encoding.UTF8.GetString(query.Key))?.Timers.Restart(heartbeat.Caller.Id);
    }

    /// <summary>Advances the timers, before <see cref="AddDue"/>.</summary>
    /// <param name="term">In which this node leads.</param>
    /// <param name="monotonicMicros">The time; a step of the wall clock must not end sessions.</param>
    public void BeginDue(Term term, long monotonicMicros)
    {
        lock (_lock)
        {
            _timerMicros += Math.Clamp(monotonicMicros - _looked.MonotonicMicros, 0, PauseMicrosMax);
            if (term != _looked.Term)
            {
                foreach (KafkaGroup group in _groups.Values)
                    group.Timers.Restart();
            }
            _looked = (term, monotonicMicros);
        }
    }

    /// <summary>Adds the commands that end sessions and phases, set targets, and remove long empty groups.</summary>
    public void AddDue(long timeMicros, List<byte[]> commands)
    {
        lock (_lock)
        {
            if (_groups.Count == 0)
                return;
            int until = commands.Count + DueCommandsMax;
            foreach (KafkaGroup group in _groups.Values.TakeWhile(_ => commands.Count < until))
            {
                KafkaGroupStep? step =
                    IsEmpty(group) && timeMicros - group.Info.ChangedMicros >= KafkaGroupRules.DayMicros
                        ? new KafkaGroupStep { Kind = Kind.Delete }
                        : group.Timers.Due(_timerMicros, group.View);
                if (step is not null)
                    commands.Add(slots.RouteOf(group.Slot).AddTo(KafkaGroupCommand.Write(group.Info.Name, step)));
            }
        }
    }

    /// <summary>Drops the groups that this cluster no longer serves, after a step of sharding.</summary>
    /// <param name="isRebind">Whether a rebind begins. Any topic may then go back, so all members must, too.</param>
    public void DropMoved(bool isRebind)
    {
        bool dropsAll = slots.IsUnbound || isRebind;
        lock (_lock)
        {
            foreach (KafkaGroup group in _groups.Values.Where(one => dropsAll || !slots.Serves(one.Slot)).ToArray())
                Remove(group);
        }
    }

    /// <summary>Members must join again, or they would go on at offsets that the restored topics use anew.</summary>
    public void BeginNewCluster(LogIndex last, long timeMicros) => Clear();

    /// <inheritdoc/>
    public void Save(StoreSnapshot snapshot)
    {
        lock (_lock)
        {
            foreach (KafkaGroup group in _groups.Values)
                snapshot.Add(StorePart.KafkaGroups, group.Encode());
        }
    }

    /// <inheritdoc/>
    public void Clear()
    {
        lock (_lock)
        {
            _groups.Clear();
            (_bytes, _digest) = (0, null);
        }
    }

    /// <inheritdoc/>
    public bool TryLoad(ReadOnlySpan<byte> record)
    {
        if (KafkaGroupInfo.Parser.ParseOrNull(record) is not { Name.Length: > 0 } info)
            return false;
        lock (_lock)
            Store(new KafkaGroup(info));
        return true;
    }

    private static bool IsEmpty(KafkaGroup group) => group.Info is { Members.Count: 0, Invited.Count: 0 };

    private static KafkaGroupStep? ReadStep(in StoreCommand command, out string name)
    {
        name = Encoding.UTF8.GetString(command.Key);
        return command.Operation == Operation.KafkaGroupWrite && KafkaGroupRules.IsName(name)
            && StepParser.ParseOrNull(command.TopicBody) is { } step && KafkaGroupRules.IsValid(step)
                ? step
                : null;
    }

    private static KafkaHeartbeat? ReadHeartbeat(in StoreCommand query) =>
        KafkaHeartbeat.Parser.ParseOrNull(query.TopicBody) is { Caller: not null } heartbeat ? heartbeat : null;

    private KafkaGroup FindOrEmpty(string name) =>
        _groups.GetValueOrDefault(name) ?? new KafkaGroup(new KafkaGroupInfo { Name = name });

    private IEnumerable<KafkaGroupInfo> Describe(string name, bool withMembers) =>
        name.Length == 0 ? _groups.Values.Select(group => group.Summarize(withProgress: true))
        : _groups.TryGetValue(name, out KafkaGroup? found) ? [withMembers ? found.Info : found.Summarize()]
        : [];

    private KafkaGroupReply Change(KafkaGroup group, KafkaGroupStep step, ulong version, long timeMicros)
    {
        bool isNew = group.Bytes == 0;
        long roomBytes = Math.Min(KafkaGroupRules.GroupBytesMax - group.Bytes, KafkaGroupRules.AllBytesMax - _bytes);
        KafkaGroup? displaced = null;
        if (isNew && _groups.Count >= KafkaGroupRules.GroupsMax
            && (displaced = _groups.Values.Where(IsEmpty).MinBy(one => one.Info.ChangedMicros)) is null)
            roomBytes = 0;
        KafkaGroupReply reply = new KafkaGroupChanges(group, version, roomBytes).Apply(step);
        if (reply.Error != Error.None || (isNew && IsEmpty(group)))
            return reply;
        if (displaced is not null)
            Remove(displaced);
        group.Info.ChangedMicros = timeMicros;
        Store(group);
        return reply;
    }

    private Error Delete(KafkaGroup group)
    {
        if (group.Bytes == 0 || group.Info.Members.Count > 0)
            return group.Bytes == 0 ? Error.GroupIdNotFound : Error.NonEmptyGroup;
        Remove(group);
        return Error.None;
    }

    private void Store(KafkaGroup group)
    {
        _groups[group.Info.Name] = group;
        _bytes -= group.Bytes;
        _bytes += group.Bytes = group.Info.CalculateSize();
        _digest = group.DigestTerm = null;
    }

    private void Remove(KafkaGroup group)
    {
        _groups.Remove(group.Info.Name);
        (_bytes, _digest) = (_bytes - group.Bytes, null);
    }
}
