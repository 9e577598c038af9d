using System.Globalization;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Simulation.Shards;

/// <summary>
/// Follows the logs of all groups, in the order in which their commands are first applied, and checks that together
/// they behave like one store. That moment is also where each write takes effect for linearizability.
/// </summary>
internal sealed class Ledger
{
    // A field of KvCommand that no state machine knows.
    private const int NumberField = 310;

    private readonly SimulatedStore _store;
    private readonly List<Write> _writes = [];
    private readonly ulong[] _releasedEpochs = new ulong[ShardSlots.Count];
    private readonly Dictionary<SimulatedGroup, ShardTable> _tables = [];
    private bool _countsVersions;

    public Ledger(SimulatedStore store, SeededRandom random)
    {
        _store = store;
        Slots =
        [
            .. Enumerable.Range(0, 4).Select(_ => new ModelSlot($"{random.Next(100_000)}", keys: 3))
                .DistinctBy(slot => slot.Number),
        ];
        foreach (SimulatedGroup group in store.Groups)
            Follow(group);
    }

    /// <summary>The slots that have keys.</summary>
    public IReadOnlyList<ModelSlot> Slots { get; }

    /// <summary>What a subscriber must be told, in the order in which it was applied.</summary>
    public List<KeyEvent> Changes { get; } = [];

    /// <summary>Writes that were acknowledged.</summary>
    public int Acknowledged { get; private set; }

    /// <summary>Called with each command when it is first applied.</summary>
    public Action<SimulatedGroup, AppliedLog.Applied>? CommandApplied { get; set; }

    /// <summary>Called with each command that a leader finds due.</summary>
    public Action<byte[]>? CommandPlanned { get; set; }

    private Situations Situations => _store.Situations;

    /// <summary>The slot of a key.</summary>
    public ModelSlot SlotOf(ReadOnlySpan<byte> key)
    {
        int number = ShardSlots.Of(key);
        return Slots.First(slot => slot.Number == number);
    }

    /// <summary>A restored cluster takes the place of a group.</summary>
    public void Replace(SimulatedGroup lost, SimulatedGroup restored)
    {
        lost.Context.Applied.Observer = null;
        Follow(restored);
        foreach (ModelSlot slot in Slots.Where(slot => slot.Servers.LastOrDefault() == lost))
            slot.Servers[^1] = restored;
    }

    /// <summary>A client begins a write.</summary>
    /// <returns>Its number, and the command with that number.</returns>
    public (int Number, byte[] Command) Begin(KvCommand command)
    {
        _writes.Add(new Write());
        Span<byte> field = stackalloc byte[16];
        int length = WireWriter.WriteVarint(field, NumberField << 3);
        length += WireWriter.WriteVarint(field[length..], (ulong)_writes.Count);
        return (_writes.Count, [.. command.ToByteArray(), .. field[..length]]);
    }

    /// <summary>The client has the result of a write.</summary>
    public void End(int number, in ClientResult result)
    {
        Write write = _writes[number - 1];
        if (result.IsAnswer)
        {
            Acknowledged++;
            if (write.Place is null || write.Version != result.Index || write.Code != result.Code
                || !result.Payload.Span.SequenceEqual(write.Answer))
            {
                throw new Violation(
                    "acknowledged means applied",
                    $"write #{number} got {result.Code} with version {result.Index}; the logs have {write}");
            }
        }
        else if (!result.IsOutcomeUnknown)
        {
            write.IsRefused = true;
            if (write.Place is not null)
                throw new Violation("refused means never", $"write #{number} got {result.Code}; the logs have {write}");
        }
    }

    /// <summary>A server has redirected a client.</summary>
    public void CheckRedirection(string server, ShardRoute route)
    {
        Situations.Note(Situation.ClientRedirected);
        if (route.Epoch > _releasedEpochs[route.Slot])
        {
            throw new Violation(
                "only a committed release redirects", $"{server} names epoch {route.Epoch} of slot {route.Slot}");
        }
    }

    private static int NumberOf(ReadOnlySpan<byte> command)
    {
        var fields = new WireReader(command);
        while (fields.Read())
        {
            if (fields.Field == NumberField)
                return (int)fields.Number;
        }
        return 0;
    }

    private static bool Serves(ShardTable? table, int slot) => table is { State.Unbound: false } && table.Serves(slot);

    private void Follow(SimulatedGroup group)
    {
        group.Context.Applied.Observer = (index, time, applied) => Applied(group, index, time, applied);
        group.Context.Applied.Planned = command => CommandPlanned?.Invoke(command);
    }

    private void Applied(SimulatedGroup group, ulong index, long timeMicros, AppliedLog.Applied applied)
    {
        group.Commands.Add((index, timeMicros, applied.Command));
        if (group.State.Shards.MisroutedWrites > 0)
            throw new Violation("no write for another group is in a log", $"{group.Name} has one at {index}");
        if (!_countsVersions && group == _store.Home && group.State.HasVersions)
        {
            _countsVersions = true;
            foreach (ModelSlot slot in Slots)
                slot.Pass(index, timeMicros);
        }
        if (ShardCommand.TryReadStep(applied.Command, out ShardStep? step, out _))
            Stepped(group, index, timeMicros, step, ShardReply.Parser.ParseFrom(applied.Answer));
        else if (NumberOf(applied.Command) is > 0 and var number)
            Wrote(group, index, timeMicros, applied, number);
        else if (new StoreCommand(applied.Command).ChangesTopics)
        {
            Situations.NoteIf(
                TopicReply.Parser.ParseFrom(applied.Answer).Failure == TopicReply.Types.Failure.Moving,
                Situation.TopicRefusedInMovingSlot);
        }
        else if (new StoreCommand(applied.Command).IsExpiry)
            Expired(group, index, timeMicros, applied);
        CommandApplied?.Invoke(group, applied);
        if (group.State.Topics.Topics.FirstOrDefault(topic => group.Table?.Serves(topic.Slot) == false) is { } left)
            throw new Violation("a topic keeps its slot", $"{group.Name} has {left.Name}, and does not serve it");
    }

    private void Wrote(SimulatedGroup group, ulong index, long timeMicros, AppliedLog.Applied applied, int number)
    {
        Write write = _writes[number - 1];
        string place = $"{group.Name}@{index}";
        if (write.Place is not null || write.IsRefused)
        {
            throw new Violation(
                write.IsRefused ? "refused means never" : "exactly once", $"write #{number} ({write}) is at {place}");
        }
        KvCommandView.TryRead(applied.Command, out KvCommandView view);
        ModelSlot slot = SlotOf(view.Key);
        (write.Place, write.Version) = (place, new StoreCommand(applied.Command).Route.VersionAt(index));
        _store.World.Trace.Add(group.Name, "writes", (ulong)number, (ulong)slot.Number, place);
        (write.Code, write.Answer) = slot.Write(write.Version, timeMicros, applied.Command);
        if (write.Code != applied.Code || !write.Answer.AsSpan().SequenceEqual(applied.Answer))
            throw new Violation("the groups are one store", $"write #{number} ends {applied.Code}, not {write}");
        Compare(group, slot, timeMicros);
        if (view.IsRelative && write.Code != Code.Ok)
            return;
        KvCommand command = KvCommand.Parser.ParseFrom(applied.Command);
        Changes.AddRange(command.Also.Select(KvCommand.Parser.ParseFrom).Prepend(command)
            .Select(step => new KeyEvent(step.Key, group.Context.ClusterId, index, write.Version)));
    }

    private void Expired(SimulatedGroup group, ulong index, long timeMicros, AppliedLog.Applied applied)
    {
        ulong removed = ulong.Parse(applied.Answer, CultureInfo.InvariantCulture);
        var steps = new KvEditReader(applied.Command);
        while (steps.Read())
        {
            if ((removed >> steps.Number & 1) == 0)
                continue;
            ModelSlot slot = SlotOf(steps.Step.Key);
            if (group.Table?.Serves(slot.Number) == false)
                throw new Violation("only its server changes a slot", $"{group.Name} expires a key of {slot.Number}");
            var key = ByteString.CopyFrom(steps.Step.Key);
            slot.Expire(key, timeMicros);
            Changes.Add(new KeyEvent(
                key, group.Context.ClusterId, index, new StoreCommand(applied.Command).Route.VersionAt(index)));
            Situations.Note(Situation.KeyExpired);
        }
    }

    private void Stepped(SimulatedGroup group, ulong index, long timeMicros, ShardStep step, ShardReply reply)
    {
        _store.World.Trace.Add(group.Name, $"applies {step.Kind}", step.Move, index, reply.Refusal);
        Situations.NoteIf(step.Move > 0 && step.Move != group.Table?.Move?.Number, Situation.LateStepRefused);
        Situations.NoteIf(
            step.Kind == Kind.Serve && reply is { Refusal.Length: 0, Progress.Release: null },
            Situation.TargetWaitedForItsClock);
        Situations.NoteIf(reply.Refusal.Contains("topic", StringComparison.Ordinal), Situation.MoveRefusedForTopic);
        if (group.Table is not { } table)
            return;
        ShardTable? before = _tables.GetValueOrDefault(group);
        _tables[group] = table;
        if (table != before)
            Changed(group, before, table, step.Kind, timeMicros);
        CheckKeys(group, table, timeMicros);
        _store.StepApplied?.Invoke(group, step.Kind);
    }

    private void Changed(SimulatedGroup group, ShardTable? before, ShardTable table, Kind kind, long timeMicros)
    {
        if (kind != Kind.Rebind && before is not null && table.Layout.Home.ClusterId != before.Layout.Home.ClusterId)
            throw new Violation("a group obeys its own home", $"{group.Name} has taken the map of another");
        if (kind == Kind.Release && table.State.Progress is not null && before!.State.Progress is null)
        {
            foreach (uint slot in table.Move!.Slots)
                _releasedEpochs[slot] = table.Layout[(int)slot].Epoch + 1;
            foreach (ModelSlot slot in Slots.Where(slot => table.UseOf(slot.Number) == SlotUse.Frozen))
                slot.Pass(slot.Version, timeMicros);
        }
        for (int slot = 0; kind == Kind.Rebind && slot < ShardSlots.Count; slot++)
            _releasedEpochs[slot] = Math.Max(_releasedEpochs[slot], table.Layout[slot].Epoch);
        bool isReleased = table.Move?.Slots[0] is { } first && _releasedEpochs[first] > table.Layout[(int)first].Epoch;
        Situations.NoteIf(kind == Kind.Arrive && isReleased, Situation.CopyRepeatedAfterRelease);
        Situations.NoteIf(
            kind == Kind.Serve && table.State.Progress?.Release is not null, Situation.SlotsServedByTarget);
        if (kind == Kind.SetMap && before?.Move is { } ended && ended.Number != table.Move?.Number
            && table.Layout[(int)ended.Slots[0]].Owner == ended.Source)
        {
            Situations.Note(Situation.MoveGivenUp);
            if (ended.Decided)
                throw new Violation("a decided move ends at its target", $"move {ended.Number} is given up");
        }
        CheckServers(group, before, table);
    }

    private void CheckServers(SimulatedGroup group, ShardTable? before, ShardTable table)
    {
        for (int slot = 0; slot < ShardSlots.Count; slot++)
        {
            if (Serves(table, slot) == Serves(before, slot))
                continue;
            if (!table.Serves(slot) && table.UseOf(slot) != SlotUse.Frozen)
                throw new Violation("only a release ends the serving of a slot", $"{group.Name} drops slot {slot}");
            foreach (SimulatedGroup other in _store.Groups)
            {
                if (other != group && table.Serves(slot) && Serves(other.Table, slot))
                    throw new Violation("a slot has at most one server", $"{other.Name} and {group.Name} serve {slot}");
            }
        }
        foreach (ModelSlot slot in Slots)
        {
            if (!Serves(table, slot.Number) || slot.Servers.LastOrDefault() == group)
                continue;
            Situations.NoteIf(slot.Servers.Count > 0 && slot.Count > 0, Situation.KeysMoved);
            Situations.NoteIf(slot.Servers.Contains(group) && slot.Count > 0, Situation.KeysReturned);
            slot.Servers.Add(group);
        }
    }

    private void CheckKeys(SimulatedGroup group, ShardTable table, long timeMicros)
    {
        // Until its target serves a slot, the source has the only complete copy.
        ModelSlot[] held = [.. Slots.Where(slot => slot.Servers.LastOrDefault() == group)];
        foreach (ModelSlot slot in held.Where(slot => Serves(table, slot.Number)))
            Compare(group, slot, timeMicros);
        if (group.State.Count < held.Sum(slot => slot.Count))
            throw new Violation("no key is lost", $"{group.Name} has only {group.State.Count} keys");
    }

    private static void Compare(SimulatedGroup group, ModelSlot slot, long timeMicros)
    {
        if (!slot.IsEqualTo(group.State, timeMicros))
        {
            throw new Violation(
                "the groups are one store", $"slot {slot.Number} of {group.Name} is not {slot.Describe(slot.State)}");
        }
    }

    private sealed class Write
    {
        /// <summary>Group and index at which it was applied; null: it was not.</summary>
        public string? Place { get; set; }

        public ulong Version { get; set; }

        public Code Code { get; set; }

        public byte[] Answer { get; set; } = [];

        public bool IsRefused { get; set; }

        public override string ToString() => Place is null ? "nothing" : $"{Code} with version {Version} at {Place}";
    }
}

/// <summary>A change of a key: where it is in a log, and its version.</summary>
internal sealed record KeyEvent(ByteString Key, Guid Cluster, ulong Index, ulong Version)
{
    public override string ToString() => $"{Key.ToStringUtf8()} version {Version} at {Cluster}@{Index}";
}
