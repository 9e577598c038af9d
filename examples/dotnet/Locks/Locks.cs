using System.Text.Json;
using Chorus.Common.Hosting;

/// <summary>Asks for a lock, or for more time with it.</summary>
/// <param name="Name">Name of the lock.</param>
/// <param name="Owner">Who wants it.</param>
/// <param name="Lease">How long it is held unless it is asked for again; zero: it is given back.</param>
public sealed record LockRequest(string Name, string Owner, TimeSpan Lease);

/// <summary>Who holds a lock.</summary>
/// <param name="Owner">Null: nobody.</param>
/// <param name="Fence">
/// Rises with each new owner. Whoever does something for the owner refuses a lower number than the last one it has
/// seen: so an owner that slept beyond its lease does no harm.
/// </param>
/// <param name="Until">When the lease ends, by the time of the log.</param>
public sealed record LockHolder(string? Owner, ulong Fence, DateTimeOffset Until)
{
    /// <summary>Nobody holds it.</summary>
    public static LockHolder Nobody { get; } = new(null, 0, default);
}

/// <summary>Locks with leases. They end by the time of the log, which is the same on every replica.</summary>
public sealed class Locks : StateMachine<LockRequest, string, LockHolder>
{
    private SortedDictionary<string, LockHolder> _held = new(StringComparer.Ordinal);

    /// <inheritdoc/>
    public override LockHolder Apply(LockRequest command, LogEntry entry)
    {
        foreach (string name in _held.Where(held => held.Value.Until <= entry.Time).Select(held => held.Key).ToArray())
            _held.Remove(name);
        LockHolder holder = _held.GetValueOrDefault(command.Name, LockHolder.Nobody);
        if (holder.Owner is not null && holder.Owner != command.Owner)
            return holder;
        if (command.Lease <= TimeSpan.Zero)
        {
            _held.Remove(command.Name);
            return LockHolder.Nobody;
        }
        ulong fence = holder.Owner is null ? entry.Index : holder.Fence;
        return _held[command.Name] = new LockHolder(command.Owner, fence, entry.Time + command.Lease);
    }

    /// <inheritdoc/>
    public override LockHolder Query(string name) => _held.GetValueOrDefault(name, LockHolder.Nobody);

    /// <inheritdoc/>
    public override byte[] WriteSnapshot() => JsonSerializer.SerializeToUtf8Bytes(_held);

    /// <inheritdoc/>
    public override void ReadSnapshot(byte[] snapshot) =>
        _held = new(JsonSerializer.Deserialize<Dictionary<string, LockHolder>>(snapshot)!, StringComparer.Ordinal);
}
