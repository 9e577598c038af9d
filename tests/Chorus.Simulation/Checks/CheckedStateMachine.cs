using System.Buffers;
using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Simulation.Checks;

/// <summary>The production state machine, and beside it what every replica applied at each index.</summary>
internal sealed class CheckedStateMachine(string node, AppliedLog log, IStateMachine inner) : IStateMachine, IStateParts
{
    private readonly ArrayBufferWriter<byte> _answer = new();
    private ulong _last = inner.RestoredIndex.Value;
    private long _lastTimeMicros;

    /// <summary>Checks the size of the state.</summary>
    public required QuotaWatch Quota { get; init; }

    /// <summary>Null except in sharded runs, so that the others have no gate.</summary>
    public ShardMachine? Shards { get; init; }

    /// <summary>Null except in runs with topics.</summary>
    public TopicMachine? Topics { get; init; }

    public T? FindPart<T>()
        where T : class => Shards as T ?? Topics as T ?? (Topics is null ? null : inner.Find<KafkaGroupMachine>() as T)
            ?? inner as T;

    public ulong Digest => inner.Digest;

    public LogIndex RestoredIndex => inner.RestoredIndex;

    public Code Validate(ReadOnlySpan<byte> command, out string message) => inner.Validate(command, out message);

    public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response)
    {
        if (index.Value <= _last || timeMicros < _lastTimeMicros)
            throw new Violation("applied in order", $"{node} applies {index} after {_last}");
        (_last, _lastTimeMicros) = (index.Value, timeMicros);
        log.Begin(node, index.Value, timeMicros, command);
        _answer.ResetWrittenCount();
        Code code = inner.Apply(index, timeMicros, command, _answer);
        response.Write(_answer.WrittenSpan);
        log.End(node, index.Value, code, _answer.WrittenSpan, Digest);
        Quota.Applied(node, index, inner);
        return code;
    }

    public byte CommandVersion => inner.CommandVersion;

    public byte VersionOf(ReadOnlySpan<byte> command) => inner.VersionOf(command);

    public IReadOnlyList<byte[]> Due(long timeMicros)
    {
        IReadOnlyList<byte[]> commands = inner.Due(timeMicros);
        foreach (byte[] command in commands)
            log.Planned?.Invoke(command);
        return commands;
    }

    public bool IsDigest(ulong digest) => inner.IsDigest(digest);

    public int ExpectsAhead => inner.ExpectsAhead;

    public void Expect(ReadOnlySpan<byte> command) => inner.Expect(command);

    public void Applied(LogIndex index, SessionTable sessions) => inner.Applied(index, sessions);

    // A state in memory is made from a snapshot, which holds the sessions: no state machine has to keep them.
    public SessionTable RestoredSessions() =>
        inner is SlotStateMachine ? inner.RestoredSessions() : new SessionTable();

    public bool HasRoom => inner.HasRoom;

    public IStateSnapshot? BeginSnapshot() => inner.BeginSnapshot();

    public void Restore(LogIndex index, SnapshotRestore snapshot)
    {
        inner.Restore(index, snapshot);
        log.Restored(node, index.Value, Digest);
        _last = index.Value;
    }

    public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message) =>
        inner.Query(query, response, out message);

    public Code QueryAt(long timeMicros, ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
    {
        if (KvCommandView.TryRead(query, out KvCommandView view) && view.Operation == KvCommand.Types.Operation.List
            && Shards?.Table is null && inner.Find<KvStateMachine>() is { } store)
            CheckOrder(store.Keys, timeMicros);
        return inner.QueryAt(timeMicros, query, response, out message);
    }

    // The places of the table do not depend on the order of keys, so they show what a listing must contain.
    private void CheckOrder(KvStore keys, long timeMicros)
    {
        _answer.ResetWrittenCount();
        var query = new KvCommand { Operation = KvCommand.Types.Operation.List };
        inner.QueryAt(timeMicros, query.ToByteArray(), _answer, out _);
        KvEntry[] listed = [.. KvEntries.Parser.ParseFrom(_answer.WrittenSpan).Entries];
        IEnumerable<(string, string)> pairs = listed.Select(one => (one.Key.ToStringUtf8(), one.Value.ToStringUtf8()));
        if (!pairs.SequenceEqual(StoredAt(keys, timeMicros).OrderBy(pair => pair.Key, StringComparer.Ordinal)))
            throw new Violation("a listing has all keys in order", $"{node} lists other keys at {_last}");
        if (listed.Any(entry => entry.ExpiresMs > 0 && (long)entry.ExpiresMs <= timeMicros / 1_000))
            throw new Violation("no expired value is served", $"{node} lists one at {_last}");
    }

    private static IEnumerable<(string Key, string Value)> StoredAt(KvStore keys, long timeMicros)
    {
        KvTable table = keys.Entries;
        long nowMs = Math.Max(timeMicros, keys.TimeMicros) / 1_000;
        for (int place = 0; place < table.PlacesUntil; place++)
        {
            if (!table.At(place).IsTaken || !table.KeyAt(place).IsShownUnder(default))
                continue;
            long expiresMs = table.ReadAttributes(place).ExpiresMs;
            if (expiresMs > 0 && expiresMs <= nowMs)
                continue;
            yield return (Encoding.UTF8.GetString(table.KeyAt(place)), Encoding.UTF8.GetString(table.ValueAt(place)));
        }
    }
}
