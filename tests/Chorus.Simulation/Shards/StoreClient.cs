using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;
using KvOperation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Simulation.Shards;

/// <summary>
/// An application of the store. It checks each result: a read must show a state that its slot had at some moment
/// between call and return.
/// </summary>
/// <param name="store">The store.</param>
/// <param name="process">Its connections.</param>
/// <param name="routes">Whether it has the production router; otherwise it is a client of an older release.</param>
internal sealed class StoreClient(SimulatedStore store, ClientProcess process, bool routes = true)
{
    private readonly ShardRouter? _router = routes ? new ShardRouter(process, ClientProcess.TimeoutMs) : null;
    private readonly SeededRandom _random = store.World.Random.Fork();
    private readonly Dictionary<ByteString, KvEntry> _seen = [];

    public ClientProcess Process => process;

    public bool Routes => _router is not null;

    private Ledger Ledger => store.Ledger;

    /// <summary>Does one random operation.</summary>
    public Task ActAsync(double readShare)
    {
        ModelSlot slot = _random.Pick(Ledger.Slots);
        ByteString key = _random.Pick(slot.Keys);
        if (!_random.Chance(readShare))
            return WriteAsync(DrawWrite(slot, key));
        ReadMode mode = _random.Pick([ReadMode.Server, ReadMode.Index, ReadMode.Lease, ReadMode.Stale]);
        return _random.Next(8) switch
        {
            0 => ListAsync(_random.Pick<uint>([3, 5, 0])),
            1 => ReadManyAsync([.. Ledger.Slots.SelectMany(one => one.Keys).Where(_ => _random.Chance(0.5)), key]),
            _ => ReadAsync(key, mode),
        };
    }

    /// <summary>Sets a key to a new value.</summary>
    public Task<bool> SetAsync(ByteString key) =>
        WriteAsync(new KvCommand { Operation = KvOperation.Set, Key = key, Value = DrawValue() });

    /// <summary>Reads a key; false if there was no answer.</summary>
    public async Task<bool> ReadAsync(ByteString key, ReadMode mode = ReadMode.Server)
    {
        ModelSlot slot = Ledger.SlotOf(key.Span);
        int from = mode == ReadMode.Stale ? 0 : slot.State;
        ClientResult result = await QueryAsync(new KvCommand { Operation = KvOperation.Read, Key = key }, mode);
        if (!result.IsAnswer)
            return false;
        KvEntry[] found = result.IsOk ? [KvEntry.Parser.ParseFrom(result.Payload.Span)] : [];
        _seen.Remove(key);
        if (found is [var entry])
            (entry.Key, _seen[key]) = (key, entry);
        Check("a read", slot, from, [key], found);
        return true;
    }

    /// <summary>Lists all keys, page by page; false if a page had no answer.</summary>
    public async Task<bool> ListAsync(uint limit)
    {
        int[] from = [.. Ledger.Slots.Select(slot => slot.State)];
        var query = new KvCommand { Operation = KvOperation.List, Limit = limit };
        List<KvEntry> found = [];
        do
        {
            if (await QueryAsync(query, ReadMode.Server) is not { IsOk: true } result)
                return false;
            KvEntries page = KvEntries.Parser.ParseFrom(result.Payload.Span);
            found.AddRange(page.Entries);
            query.After = page.NextAfter;
        }
        while (!query.After.IsEmpty);
        if (found.Zip(found.Skip(1)).Any(pair => pair.First.Key.Span.SequenceCompareTo(pair.Second.Key.Span) >= 0))
            throw new Violation("a listing has each key once, in order", string.Join(", ", found));
        foreach ((int i, ModelSlot slot) in Ledger.Slots.Index())
        {
            foreach (ByteString key in slot.Keys)
                Check("a listing", slot, from[i], [key], found);
        }
        return true;
    }

    private async Task ReadManyAsync(ByteString[] keys)
    {
        int[] from = [.. Ledger.Slots.Select(slot => slot.State)];
        var query = new KvCommand { Operation = KvOperation.ReadMany, Key = keys[0], MoreKeys = { keys.Skip(1) } };
        if (await QueryAsync(query, ReadMode.Server) is not { IsOk: true } result)
            return;
        IReadOnlyList<KvEntry> found = KvEntries.Parser.ParseFrom(result.Payload.Span).Entries;
        // All keys of a slot come from one state, so no transaction is seen in part.
        foreach ((int i, ModelSlot slot) in Ledger.Slots.Index())
            Check("a read of several keys", slot, from[i], [.. slot.Keys.Intersect(keys)], found);
    }

    private async Task<ClientResult> QueryAsync(KvCommand query, ReadMode mode)
    {
        ClientResult result = Understood(_router is null
            ? await process.ReadAsync(null, query.ToByteArray(), new ShardCall(mode))
            : await _router.ReadAsync(query.ToByteArray(), mode, default));
        store.Reads += result.IsAnswer ? 1 : 0;
        return result;
    }

    private async Task<bool> WriteAsync(KvCommand command)
    {
        (int number, byte[] bytes) = Ledger.Begin(command);
        ClientResult result = Understood(_router is null
            ? await process.WriteAsync(null, bytes, default)
            : await _router.WriteAsync(bytes, default));
        Ledger.End(number, result);
        return result.IsAnswer;
    }

    private ClientResult Understood(ClientResult result) =>
        result.IsAnswer
            || result.Code is Code.NotLeader or Code.Overloaded or Code.OutcomeUnknown or Code.SessionExpired
            || (result.Code == Code.Refused && store.Lost is not null)
            || (_router is null && RefusalReason.IsMoved(result.Code, result.Payload.Span))
            ? result
            : throw new Violation("clients understood", $"{process.Machine}: {result.Code} {result.Message}");

    private void Check(string what, ModelSlot slot, int from, ByteString[] keys, IReadOnlyList<KvEntry> found)
    {
        // A read tells the time by its replica's clock, so a value may expire between two records.
        ulong latestMs = (ulong)(store.LatestClockMicros / 1_000);
        bool Shows(KvEntries state, ByteString key) =>
            (state.Entries.FirstOrDefault(one => one.Key == key), found.FirstOrDefault(one => one.Key == key)) switch
            {
                ({ } was, { } seen) =>
                    (was.Value, was.Version, was.ExpiresMs) == (seen.Value, seen.Version, seen.ExpiresMs),
                ({ } was, null) => was.ExpiresMs > 0 && was.ExpiresMs <= latestMs,
                (null, var seen) => seen is null,
            };
        if (!slot.HasBeen(from, state => keys.All(key => Shows(state, key))))
        {
            throw new Violation(
                "linearizability",
                $"{what} by {process.Machine} shows [{string.Join(", ", found.Where(one => keys.Contains(one.Key)))}] "
                    + $"for {string.Join(", ", keys.Select(key => key.ToStringUtf8()))}; slot {slot.Number} was "
                    + slot.Describe(from));
        }
    }

    private ByteString DrawValue() => ByteString.CopyFromUtf8($"{_random.Next(1_000_000_000)}");

    private KvCommand DrawWrite(ModelSlot slot, ByteString key)
    {
        var command = new KvCommand { Operation = KvOperation.Edit, Key = key };
        KvEntry? seen = _seen.GetValueOrDefault(key);
        switch (_random.Next(10))
        {
            case 0 or 1:
                (command.Operation, command.Value) = (KvOperation.Set, DrawValue());
                break;
            case 2 or 3:
                command.Operation = KvOperation.Delete;
                break;
            case 4:
                (command.Operation, command.Delta) = (KvOperation.Increment, 1);
                break;
            case 5:
                (command.Value, command.Version) = (DrawValue(), seen?.Version ?? 1);
                break;
            case 6:
                (command.Edit, command.LifetimeMs) = (KvEdit.Touch, _random.Pick([0, 40, 400]));
                break;
            case 7 or 8:
                (command.Value, command.LifetimeMs) = (DrawValue(), _random.Pick([10, 60, 300]));
                break;
            default:
                command.Value = DrawValue();
                command.Also.AddRange(slot.Keys.Where(other => other != key).Select(other => (_random.Chance(0.7)
                    ? new KvCommand { Key = other, Value = command.Value }
                    : new KvCommand { Key = other, Edit = KvEdit.Delete }).ToByteString()));
                break;
        }
        return command;
    }
}
