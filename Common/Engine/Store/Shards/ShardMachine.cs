using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>The part of a store that makes it a group of a sharded one: it checks routes, and moves keys.</summary>
/// <param name="store">The keys.</param>
/// <param name="slots">Its own state.</param>
/// <param name="pins">What the other parts cannot move.</param>
/// <param name="options">Limits.</param>
internal sealed class ShardMachine(
    KvStore store, GroupSlots slots, Func<IEnumerable<SlotPin>> pins, KvStateMachineOptions options) : IStorePart
{
    private const int PieceBytesMax = 1 << 20;
    private const int PurgedKeysMax = 1024;

    // Searches of one turn, so that a few keys among many are found before the next turn is due.
    private const int PurgeSearchesMax = 16;

    private readonly ShardSteps _steps = new(store, slots, pins);
    private readonly ShardCallers _callers = new();
    private readonly SpanningWrites _spanning = new();
    private int _purgeFrom;

    /// <summary>Which slots are served; null: the store is not sharded. Any thread.</summary>
    public ShardTable? Table => slots.Table;

    /// <summary>Must allow each write of a key; null: none is needed. Set before the replica starts.</summary>
    public ShardPermit? Permit { get; set; }

    /// <summary>Writes for other slots that reached the log. The gate keeps this at 0.</summary>
    public long MisroutedWrites { get; private set; }

    /// <inheritdoc/>
    public ulong Digest => Table?.Digest ?? 0;

    /// <inheritdoc/>
    public IEnumerable<SlotPin> Pins => [];

    /// <inheritdoc/>
    public Code Validate(in StoreCommand command, out string message)
    {
        bool isStep = ShardCommand.TryReadStep(command.Bytes, out _, out _);
        message = isStep ? "" : "the command is not a ShardStep that this version knows";
        return isStep ? Code.Ok : Code.BadRequest;
    }

    /// <summary>Counts the keys that arrive. A decided move must end, so only the steps before that count.</summary>
    public long GrowthBytes(in StoreCommand command, bool looksUp)
    {
        if (!ShardCommand.TryReadStep(command.Bytes, out ShardStep? step, out ReadOnlySpan<byte> piece) || step.Decided)
            return 0;
        if (step.Kind != Kind.Piece)
            return (long)Math.Min(step.Bytes, long.MaxValue / 4);
        long bytes = 0;
        while (KvPieces.TryRead(ref piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out _))
            bytes += KvSize.OfEntry(key.Length, value.Length);
        return bytes;
    }

    /// <summary>Applies a step. One that is refused ends with a failed condition.</summary>
    public Code Apply(LogIndex index, long timeMicros, in StoreCommand command, IBufferWriter<byte> response)
    {
        if (!ShardCommand.TryReadStep(command.Bytes, out ShardStep? step, out ReadOnlySpan<byte> entries))
            return Code.BadRequest;
        string? refusal = _steps.Apply(index, step, entries);
        new ShardReply
        {
            Refusal = refusal ?? "",
            Progress = Table?.State.Progress,
            TimeMicros = timeMicros,
            Index = index.Value,
        }.WriteTo(response);
        return refusal is null ? Code.Ok : Code.ConditionFailed;
    }

    /// <summary>Checks the route of a write to a sharded store again, and prepares its version.</summary>
    /// <returns>False if it must not be applied.</returns>
    public bool BeginWrite(in StoreCommand command, IBufferWriter<byte> response)
    {
        if (Table is not { } table)
        {
            _spanning.Note(command, store.TimeMicros);
            return true;
        }
        // A leader's expiries span slots, and pass over the keys that are not served. New rules hold for all slots.
        if (!command.IsRouted || command.IsExpiry || command.Bytes.SequenceEqual(TopicCommand.NewRules))
            return true;
        store.VersionOffset = command.Route.VersionOffset;
        if (table.JudgeWrite(command) is not { } refusal)
            return true;
        MisroutedWrites++;
        response.Write(refusal.Payload);
        return false;
    }

    /// <summary>Why this group does not answer a query; null if it does.</summary>
    public ShardRefusal? JudgeRead(in StoreCommand query) => !query.IsRouted ? null
        : Table is { } table ? table.JudgeRead(query)
        : query.Route.Group != 0 ? ShardRefusal.NotSharded : null;

    /// <summary>Checks the route of a read at the moment when it is served.</summary>
    /// <returns><see cref="Code.Ok"/> if the read is to be answered.</returns>
    public Code BeginRead(in StoreCommand query, IBufferWriter<byte> response, out string message)
    {
        if (JudgeRead(query) is { } refusal)
            return Refuse(refusal, response, out message);
        if (query is { Route.Group: not 0, Operation: Operation.List, Part: StorePart.Keys })
            new KvEntries { Slots = Table!.ServedSlots() }.WriteTo(response);
        message = "";
        return Code.Ok;
    }

    /// <summary>Answers a query of sharding.</summary>
    public Code Query(in StoreCommand command, IBufferWriter<byte> response, out string message)
    {
        if (!ShardCommand.TryReadQuery(command.Bytes, out Operation operation, out ShardQuery? query))
        {
            message = "the query is not a ShardQuery";
            return Code.BadRequest;
        }
        if (operation == Operation.ShardExport)
            return Export(query, command.Route, response, out message);
        ShardReport report = Report(query.WithSlots);
        if (query.WithSlots)
            report.Callers.AddRange(_callers.Recent(store.TimeMicros));
        IEnumerable<SlotPin> topics = pins().Where(pin => pin.Slot != SlotPin.AllSlots);
        if (query.WithSlots || query.WithTopics)
            report.TopicSlots.AddRange(topics.Select(pin => (uint)pin.Slot).Distinct().Order());
        if (query.WithTopics)
            report.Topics.AddRange(topics.Select(pin => pin.Name));
        if (query.WithTopics && Table is null)
            report.Spanning = _spanning.Describe(store.TimeMicros);
        if (query.Caller is { } caller && (Table is not { State.Unbound: false } bound
            || bound.Layout.Find(caller.ClusterId) is null))
            _callers.Note(caller, store.TimeMicros);
        if (query.Caller is not null && Table?.Layout.Map.Generation <= query.Generation)
            report.State = new ShardState(report.State) { Map = ByteString.Empty };
        report.WriteTo(response);
        message = "";
        return Code.Ok;
    }

    /// <summary>Describes the group.</summary>
    public ShardReport Report(bool withSlots)
    {
        var report = new ShardReport
        {
            State = Table?.State,
            Keys = (ulong)store.Entries.Count,
            VersionsFrom = store.VersionsFrom,
            TimeMicros = store.TimeMicros,
            SpanningTransactions = _spanning.KeyTransactions,
        };
        // A leader that has started from a snapshot has its index, and writes no steps for a replica that lacks one.
        if (withSlots)
            slots.Keys?.IndexMore();
        for (int slot = 0; withSlots && slots.Keys is { IsComplete: true } keys && slot < ShardSlots.Count; slot++)
        {
            report.SlotKeys.Add((ulong)keys.TotalsOf(slot).Keys);
            report.SlotBytes.Add((ulong)keys.TotalsOf(slot).Bytes);
        }
        return report;
    }

    /// <summary>Counts the keys of the slots that are served.</summary>
    public int CountServedKeys() =>
        (int)Enumerable.Range(0, ShardSlots.Count).Where(Table!.Serves).Sum(slot => slots.Keys!.TotalsOf(slot).Keys);

    /// <summary>Adds the command that indexes more keys, or that drops keys which other groups have.</summary>
    public void AddDue(long timeMicros, List<byte[]> commands)
    {
        if (Table is not { State: { Unbound: false, PreparedGeneration: 0 } } table)
            return;
        if (!slots.Keys!.IsComplete)
            commands.Add(ShardCommand.Encode(new ShardStep { Kind = Kind.Index }));
        else if (!table.ServesAll && FindForeignKeys(table) is { IsEmpty: false } keys)
            commands.Add(ShardCommand.Encode(new ShardStep { Kind = Kind.Purge }, keys));
    }

    /// <summary>The new cluster must serve nothing until it is rebound.</summary>
    public void BeginNewCluster(LogIndex last, long timeMicros)
    {
        if (Table is { } table)
            slots.Use(table.Unbound(last.Value));
    }

    /// <inheritdoc/>
    public void Save(StoreSnapshot snapshot)
    {
        if (Table is { } table)
            snapshot.Add(StorePart.Shards, table.Bytes, isHead: true);
    }

    /// <inheritdoc/>
    public void Clear()
    {
        slots.Clear();
        _spanning.NoteSnapshot();
        _purgeFrom = 0;
    }

    /// <inheritdoc/>
    public bool TryLoad(ReadOnlySpan<byte> record)
    {
        if (ShardTable.Parse(record) is not { } table)
            return false;
        slots.Use(table);
        return true;
    }

    private static Code Refuse(ShardRefusal refusal, IBufferWriter<byte> response, out string message)
    {
        response.Write(refusal.Payload);
        message = refusal is { Code: Code.Refused, Payload: null }
            ? $"{refusal.Message}. {refusal.Cure}"
            : refusal.Message;
        return refusal.Code;
    }

    private Code Export(ShardQuery query, RouteStamp stamp, IBufferWriter<byte> response, out string message)
    {
        message = "this group is not the source of that move";
        if (Table is not { IsSource: true, State.Unbound: false, Move: { } move } table || move.Number != query.Move
            || stamp.Group != table.Group)
            return Code.Refused;
        ShardExport export = slots.Keys!.Export ??= new(store.Entries, slots.Keys, move, options.NewExportId());
        message = "the export began at another replica, or has fallen too far behind the writes";
        if (export.Next(query.Cursor, (int)Math.Clamp(query.BytesMax, 1, PieceBytesMax)) is not { } piece)
            return Code.Refused;
        piece.Drained = table.State.Progress is not null && piece is { Walked: true, BehindBytes: 0 };
        piece.TimeMicros = store.TimeMicros;
        piece.WriteTo(response);
        message = "";
        return Code.Ok;
    }

    private ByteString FindForeignKeys(ShardTable table)
    {
        bool[]? foreign = null;
        for (int slot = 0; slot < ShardSlots.Count; slot++)
        {
            if (table.Drops(slot) && slots.Keys!.TotalsOf(slot).Keys > 0)
                (foreign ??= new bool[ShardSlots.Count])[slot] = true;
        }
        if (foreign is null)
            return ByteString.Empty;
        KvTable entries = store.Entries;
        var keys = new ArrayBufferWriter<byte>();
        for (int searches = 0; searches < PurgeSearchesMax && keys.WrittenCount == 0; searches++)
        {
            if (_purgeFrom >= entries.PlacesUntil)
                _purgeFrom = 0;
            int until = (int)Math.Min(entries.PlacesUntil, (long)_purgeFrom + ShardKeys.SearchedMax);
            for (int count = 0; count < PurgedKeysMax && keys.WrittenCount < options.PurgeBytesMax
                && slots.Keys!.TryFind(foreign, ref _purgeFrom, until); count++)
                KvPieces.Write(keys, entries.KeyAt(_purgeFrom++), default);
        }
        return UnsafeByteOperations.UnsafeWrap(keys.WrittenMemory);
    }
}
