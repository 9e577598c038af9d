using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A lock that is renewed in the background until it is disposed or lost. Thread-safe.</summary>
public sealed class HeldLock : IAsyncDisposable
{
    private static readonly TimeSpan TickMax = TimeSpan.FromMilliseconds(100);

#pragma warning disable CA2213 // its token stays in use after the release, and it has no timer
    private readonly CancellationTokenSource _lost = new();
#pragma warning restore CA2213
    private readonly DistributedLock _owner;
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private (Task<ClientResult> Result, long Sent)? _renewal;
    private long _renewed;
    private int _isReleased;

    /// <summary>Begins to renew a lease that a request has begun, which was sent at a timestamp.</summary>
    internal HeldLock(DistributedLock owner, KeyVersion version, long sent)
    {
        (_owner, _time, Version, _renewed) = (owner, owner.Host.Time, version, sent);
        _timer = _time.CreateTimer(_ => Tick(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        Tick();
    }

    /// <summary>The key of the lock.</summary>
    public string Name => _owner.Name;

    /// <summary>
    /// The fencing token: the version of the key, which is greater for each later holder. See
    /// <see cref="LockExtensions.IfHeld"/>.
    /// </summary>
    public KeyVersion Version { get; }

    /// <summary>
    /// Cancelled before the lease can expire if it cannot be renewed, and before a release. Also cancelled, within a
    /// sixth of the lease, if someone has deleted the key. A lock that is lost does not return.
    /// </summary>
    public CancellationToken Lost => _lost.Token;

    // The log's time may run a quarter fast, so a lease lasts at least 4/5 of its length from when it was requested.
    private TimeSpan Left => (_owner.Lease * 2 / 3) - _time.GetElapsedTime(_renewed);

    /// <summary>Releases the lock. If the cluster does not respond in two seconds, the lease ends by itself.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isReleased, 1) == 1)
            return;
        await _lost.CancelAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _timer.DisposeAsync().ConfigureAwait(false);
        await _owner.CleanUpAsync(new(_owner.Key, KvEdit.Delete) { Version = Version.Value }).ConfigureAwait(false);
    }

    // It awaits nothing, so that it also keeps pace with the simulated time of a test cluster.
    private void Tick()
    {
        if (_lost.IsCancellationRequested)
            return;
        if (Renew() is { } cause)
        {
            _ = _lost.CancelAsync();
            _owner.Logger.LockLost(Name, cause);
            return;
        }
        long ticks = Math.Min(Math.Min(TickMax.Ticks, _owner.Lease.Ticks / 30), Left.Ticks);
        _timer.Change(TimeSpan.FromTicks(Math.Max(ticks, TimeSpan.TicksPerMillisecond)), Timeout.InfiniteTimeSpan);
    }

    /// <returns>Why the lock is lost; null if it is not.</returns>
    private string? Renew()
    {
        if (_renewal is ({ IsCompleted: true } answer, long sent))
        {
            _renewal = null;
            if (answer is { IsCompletedSuccessfully: true, Result.IsOk: true })
                _renewed = sent;
            else if (answer is { IsCompletedSuccessfully: true, Result.IsAnswer: true })
                return "its key has expired, or was changed";
        }
        if (Left <= TimeSpan.Zero)
            return "its lease could not be renewed in time";
        if (_renewal is not null || _time.GetElapsedTime(_renewed) < _owner.Lease / 8)
            return null;
        try
        {
            long now = _time.GetTimestamp();
            _renewal = (_owner.Client.WriteAsync(_owner.Renewal(_owner.Key, Version.Value)).AsTask(), now);
            return null;
        }
        catch (InvalidOperationException)
        {
            return "its client is closed";
        }
    }
}
