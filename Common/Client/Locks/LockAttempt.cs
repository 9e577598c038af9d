using System.Security.Cryptography;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>One acquisition of a lock. Disposing it removes what it has written and not returned.</summary>
/// <remarks>
/// Exclusion rests only on creating the lock's key if it is absent. The queue makes it fair: each waiter has a ticket,
/// a key with a lease, and the ticket with the lowest version is next.
/// </remarks>
internal sealed class LockAttempt(DistributedLock owner) : IAsyncDisposable
{
    private const int TicketIdLength = 32;
    private const int SlowRenewalsMax = 10;

    // The waiters in the first places watch all keys of the lock, so that no turn has to wait for a new watch. Each
    // of the others watches only the ticket this many places before its own, whose removal brings it to the front.
    private const int FrontPlaces = 4;

    // Stored as the flags of the lock's key, to recognize it if the response to its creation is lost.
    private readonly uint _mark = (uint)RandomNumberGenerator.GetInt32(1, int.MaxValue);
    private readonly byte[] _ticket = ValueCodec.Key($"{QueueOf(owner.Name)}{Guid.NewGuid():N}");
    private readonly LockChanges _changes = new(owner);
    private ITimer? _renewal;
    private bool _mayHaveTicket;
    private bool _mayHaveKey;

    /// <summary>The name of the lock whose queue a key belongs to; null if the key is not a ticket.</summary>
    public static string? LockOfTicket(string key)
    {
        int nameLength = (key.Length - QueueOf("").Length - TicketIdLength) / 2;
        if (nameLength <= 0)
            return null;
        string name = key[..nameLength];
        return key.StartsWith(QueueOf(name), StringComparison.Ordinal) ? name : null;
    }

    /// <summary>Takes the lock if it is free and nobody waits.</summary>
    public async Task<HeldLock?> TryAsync(CancellationToken cancellation)
    {
        var first = new KeyListing { Prefix = ValueCodec.Key(QueueOf(owner.Name)), Limit = 1, KeysOnly = true };
        KeyPage queue = await Queries(cancellation).ListAsync(first).ConfigureAwait(false);
        return queue.Entries.Count == 0 ? await TakeAsync(cancellation).ConfigureAwait(false) : null;
    }

    /// <summary>Waits in the queue. After a failure it can be called again, and keeps its place.</summary>
    public async Task<HeldLock> WaitAsync(CancellationToken cancellation)
    {
        while (true)
        {
            List<KvEntry> queue = _mayHaveTicket ? await ReadQueueAsync(cancellation).ConfigureAwait(false) : [];
            int place = queue.FindIndex(ticket => ticket.Key.Span.SequenceEqual(_ticket));
            HeldLock? held = null;
            if (place < 0)
                held = await TryAsync(cancellation).ConfigureAwait(false);
            else if (place < FrontPlaces)
                held = await WaitAtFrontAsync(queue[..(place + 1)], cancellation).ConfigureAwait(false);
            else
                await WaitBehindAsync(queue[place - FrontPlaces], queue[place], cancellation).ConfigureAwait(false);
            if (held is not null)
                return held;
            // If the ticket exists although the listing lacked it, the reads are stale, and need time.
            if (place < 0 && !await EnqueueAsync(cancellation).ConfigureAwait(false))
                await _changes.WaitAsync(owner.Key, onlyRemoval: true, cancellation).ConfigureAwait(false);
        }
    }

    public async ValueTask DisposeAsync()
    {
        _changes.Dispose();
        _renewal?.Dispose();
        // A write and not a read, so that it comes after a creation that is still under way.
        var check = new KeyEdit(owner.Key, KvEdit.Check) { Presence = KvPresence.Absent };
        if (_mayHaveKey && await owner.CleanUpAsync(check).ConfigureAwait(false) is { } key && IsOwn(key))
            await owner.CleanUpAsync(new(owner.Key, KvEdit.Delete) { Version = key.Version }).ConfigureAwait(false);
        if (_mayHaveTicket)
            await owner.CleanUpAsync(new(_ticket, KvEdit.Delete)).ConfigureAwait(false);
    }

    // The tag puts the tickets into the lock's slot, where their versions can be compared.
    private static string QueueOf(string name) => $"{name}/waiting{{{name}}}/";

    private bool IsOwn(KeyEntry key) => key.Flags == _mark && key.Value.Span.SequenceEqual(owner.Holder);

    private KeyQueries Queries(CancellationToken cancellation) => owner.Requests.Queries("lock_queue", cancellation);

    private ValueTask<List<KvEntry>> ReadQueueAsync(CancellationToken cancellation) =>
        Queries(cancellation).ScanAsync(ValueCodec.Key(QueueOf(owner.Name)), keysOnly: true)
            .OrderBy(ticket => ticket.Version).ToListAsync(cancellation);

    // A ticket that has expired and was written again has a new version, and its place is at the end of the queue.
    private async Task<List<KvEntry>> KeepRemainingAsync(List<KvEntry> tickets, CancellationToken cancellation)
    {
        KeyReads reads = await Queries(cancellation).ReadManyAsync([.. tickets.Select(ticket => ticket.Key.Memory)])
            .ConfigureAwait(false);
        return [.. tickets.Where((ticket, i) => reads.Entries[i]?.Version == ticket.Version)];
    }

    // Returns when one of the two tickets is gone.
    private async Task WaitBehindAsync(KvEntry earlier, KvEntry own, CancellationToken cancellation)
    {
        _changes.Watch(earlier.Key.ToByteArray());
        do
            await _changes.WaitAsync(earlier.Key.Memory, onlyRemoval: true, cancellation).ConfigureAwait(false);
        while (await KeepRemainingAsync([earlier, own], cancellation).ConfigureAwait(false) is [_, _]);
    }

    // Takes the queue up to the own ticket, before which no new one can appear. Returns null if that ticket is gone.
    private async Task<HeldLock?> WaitAtFrontAsync(List<KvEntry> front, CancellationToken cancellation)
    {
        KvEntry own = front[^1];
        while (front.Contains(own))
        {
            if (front.Count == 1 && await TakeAsync(cancellation).ConfigureAwait(false) is { } held)
                return held;
            _changes.Watch(owner.Key);
            // Each waiter waits only for the one before it, so a release wakes one process.
            ReadOnlyMemory<byte> awaited = front.Count == 1 ? owner.Key : front[^2].Key.Memory;
            await _changes.WaitAsync(awaited, onlyRemoval: true, cancellation).ConfigureAwait(false);
            front = await KeepRemainingAsync(front, cancellation).ConfigureAwait(false);
        }
        return null;
    }

    private async Task<bool> EnqueueAsync(CancellationToken cancellation)
    {
        if (!_mayHaveTicket)
            owner.Logger.LockAwaited(owner.Name);
        _mayHaveTicket = true;
        _renewal ??= owner.Leases.CreateTimer(
            _ => _ = RenewTicketAsync(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        ScheduleRenewal();
        return (await owner.Requests.WriteAsync("lock_wait", Creation(_ticket), cancellation).ConfigureAwait(false))
            .IsOk;
    }

    private void ScheduleRenewal() => _renewal!.Change(owner.Lease / 4, Timeout.InfiniteTimeSpan);

    // On the scheduler of leases, so that a waiter keeps its place when the application has used up the thread pool.
    private async Task RenewTicketAsync()
    {
        // A request to a replica that has failed may take longer than the lease, so the next one does not wait for it.
        ScheduleRenewal();
        try
        {
            await owner.RenewAsync(_ticket, version: null).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The waiter meets the same failure at its next look at the queue.
        }
    }

    private async Task<HeldLock?> TakeAsync(CancellationToken cancellation)
    {
        bool wasUncertain = _mayHaveKey;
        _mayHaveKey = true;
        long sent = owner.Leases.GetTimestamp();
        ClientResult result =
            await owner.Requests.WriteAsync("lock", Creation(owner.Key), cancellation).ConfigureAwait(false);
        KeyEntry? other = result.IsOk ? null : KeyEntry.Of(result);
        if (other is { Expires: null })
            throw new ValueFormatException(owner.Name, "has no expiry, so it is not a lock. Choose another name");
        if (other is not null && !(wasUncertain && IsOwn(other)))
        {
            _mayHaveKey = wasUncertain;
            return null;
        }
        ulong version = other?.Version ?? result.Index;
        // The lease may have begun long ago. A holder must not start with its last moments.
        int renewals = 0;
        while (other is not null || (result.IsOk && owner.Leases.GetElapsedTime(sent) > owner.Lease / 3))
        {
            renewals++;
            if (renewals > SlowRenewalsMax)
            {
                throw new ChorusClientException(
                    $"the lock {owner.Name} cannot be held, because each write takes more than a third of its lease. "
                        + "Choose a longer lease, and see Client doctor for what is slow");
            }
            other = null;
            sent = owner.Leases.GetTimestamp();
            result = await owner.Requests.WriteAsync("lock", owner.Renewal(owner.Key, version), cancellation)
                .ConfigureAwait(false);
        }
        _mayHaveKey = false;
        return result.IsOk ? new HeldLock(owner, new KeyVersion(version), sent) : null;
    }

    private byte[] Creation(byte[] key) => KeyEdit.Encode(
        [new(key) { Value = owner.Holder, Flags = _mark, Lifetime = owner.Lease, Presence = KvPresence.Absent }]);
}
