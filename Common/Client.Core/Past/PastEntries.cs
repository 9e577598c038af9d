using Chorus.Common.Protocol;
using Google.Protobuf;
using KvOperation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Client;

/// <summary>
/// Keys as their changes leave them. It decides no condition, since it gets only the writes that took place. The
/// simulator compares it with the state machine.
/// </summary>
internal sealed class PastEntries
{
    private readonly Dictionary<ByteString, KvEntry> _entries = [];

    // Keys whose value depends on a write with an unknown outcome, and that write.
    private readonly Dictionary<ByteString, PastChange> _doubts = [];

    /// <summary>Adds an entry of the state before the first change.</summary>
    public void Load(KvEntry entry) => _entries[entry.Key] = entry;

    /// <summary>Applies the next change.</summary>
    public void Apply(PastChange past)
    {
        ChangedKey change = past.Change;
        if (past.Command.OutcomeUnknown)
        {
            // An expiry removes only what no read returns anyway.
            if (change.Edit != KvEdit.Expire)
                _doubts.TryAdd(change.Key, past);
            return;
        }
        if (past.ReplacesEntry && _doubts.Count > 0)
            _doubts.Remove(change.Key);
        if (change.Operation == KvOperation.Delete)
        {
            _entries.Remove(change.Key);
            return;
        }
        KvEntry? old = past.ReplacesEntry ? null : _entries.GetValueOrDefault(change.Key);
        if (old is null || HasExpired(old, past.Command.TimeMicros))
            Put(past);
        else
            Update(old, past);
    }

    /// <summary>The entries that have not expired at a time, in the order of their keys.</summary>
    /// <exception cref="PastException">The value of a key is not known.</exception>
    public List<KvEntry> At(long timeMicros)
    {
        if (_doubts.Count > 0)
            throw _doubts.Values.First().ToUnknownOutcome();
        List<KvEntry> live = [.. _entries.Values.Where(entry => !HasExpired(entry, timeMicros))];
        live.Sort((one, other) => one.Key.Span.SequenceCompareTo(other.Key.Span));
        return live;
    }

    private static bool HasExpired(KvEntry entry, long timeMicros) =>
        entry.ExpiresMs != 0 && (long)entry.ExpiresMs <= timeMicros / 1_000;

    private static void Update(KvEntry entry, PastChange past)
    {
        ChangedKey change = past.Change;
        if (change.Edit == KvEdit.Touch)
        {
            entry.ExpiresMs = (ulong)change.ExpiresMs;
            return;
        }
        entry.Version = past.Index;
        entry.Value = change.Edit switch
        {
            KvEdit.Append => Join(entry.Value, change.Value),
            KvEdit.Prepend => Join(change.Value, entry.Value),
            _ => change.Value,
        };
    }

    private static ByteString Join(ByteString first, ByteString second) =>
        UnsafeByteOperations.UnsafeWrap((byte[])[.. first.Span, .. second.Span]);

    private void Put(PastChange past) => _entries[past.Change.Key] = new KvEntry
    {
        Key = past.Change.Key,
        Value = past.Change.Value,
        Version = past.Index,
        Flags = past.Change.Flags,
        ExpiresMs = (ulong)past.Change.ExpiresMs,
    };
}
