using System.Threading.Channels;

namespace Chorus.Common.Client;

/// <summary>Wakes one waiter when a key of a lock may have changed.</summary>
internal sealed class LockChanges(DistributedLock owner) : IDisposable
{
    // More than this many unread changes are dropped, like those that a watch misses.
    private const int ChangesMax = 1_000;

    private readonly Channel<KeyChange?> _changes = Channel.CreateBounded<KeyChange?>(
        new BoundedChannelOptions(ChangesMax) { FullMode = BoundedChannelFullMode.DropOldest });
    private IDisposable? _watch;
    private byte[] _prefix = [];

    /// <summary>Watches the lock's keys with a prefix, in place of those that it has watched so far.</summary>
    public void Watch(byte[] prefix)
    {
        if (prefix.AsSpan().SequenceEqual(_prefix))
            return;
        using IDisposable? former = _watch;
        _watch = owner.Host.Watch(owner.Name, prefix, change => _changes.Writer.TryWrite(change));
        _prefix = prefix;
    }

    /// <summary>Waits for a change of a key; at most a quarter of the lease, because a watch may miss it.</summary>
    public async Task WaitAsync(ReadOnlyMemory<byte> key, bool onlyRemoval, CancellationToken cancellation)
    {
        using ITimer timer = owner.Leases.CreateTimer(
            _ => _changes.Writer.TryWrite(null), null, owner.Lease / 4, Timeout.InfiniteTimeSpan);
        // A watch also reports creations that fail, such as the waiter's own.
        while (await _changes.Reader.ReadAsync(cancellation).ConfigureAwait(false) is { } change
            && !(change.Key.Span.SequenceEqual(key.Span) && (change.IsDelete || !onlyRemoval)))
        {
        }
        // The read that follows covers what has changed so far.
        while (_changes.Reader.TryRead(out _))
        {
        }
    }

    public void Dispose() => _watch?.Dispose();
}
