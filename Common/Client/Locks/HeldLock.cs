using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A lock that is renewed in the background until it is disposed or lost. Neither the renewals nor
/// <see cref="Lost"/> need the thread pool, except renewals through the application's own client. Thread-safe.
/// </summary>
public sealed class HeldLock : IAsyncDisposable
{
    private static readonly TimeSpan RetryPauseMax = TimeSpan.FromMilliseconds(100);

#pragma warning disable CA2213 // its token stays in use after the release, and it has no timer
    private readonly CancellationTokenSource _lost = new();
#pragma warning restore CA2213
    private readonly DistributedLock _owner;
    private readonly LeaseScheduler _leases;
    private readonly ITimer _renewal;
    private readonly ITimer _deadline;
    private int _hasEnded;
    private int _isReleased;

    /// <summary>Begins to renew a lease that a request has begun, which was sent at a timestamp.</summary>
    internal HeldLock(DistributedLock owner, KeyVersion version, long sent)
    {
        _owner = owner;
        _leases = owner.Leases;
        Version = version;
        _renewal = CreateTimer(() => _ = RenewAsync());
        _deadline = CreateTimer(() => Lose("its lease could not be renewed in time"));
        NoteRenewal(sent);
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

    /// <summary>Releases the lock. If the cluster does not respond in two seconds, the lease ends by itself.</summary>
    /// <remarks>In a handler whose effects require the lock, it is released after their commit.</remarks>
    public ValueTask DisposeAsync() =>
        HandlerCall.TryPostponeRelease(Name, Version, ReleaseAsync) ? ValueTask.CompletedTask : ReleaseAsync();

    private async ValueTask ReleaseAsync()
    {
        if (Interlocked.Exchange(ref _isReleased, 1) == 1)
            return;
        // The lease is still renewed while the callbacks of Lost stop the holder's work.
        await _lost.CancelAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        TryEnd();
        await _owner.CleanUpAsync(new(_owner.Key, KvEdit.Delete) { Version = Version.Value }).ConfigureAwait(false);
    }

    private static void Set(ITimer timer, TimeSpan delay) =>
        timer.Change(delay > TimeSpan.Zero ? delay : TimeSpan.Zero, Timeout.InfiniteTimeSpan);

    private ITimer CreateTimer(Action fire) =>
        _leases.CreateTimer(_ => fire(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    private void NoteRenewal(long sent)
    {
        TimeSpan age = _leases.GetElapsedTime(sent);
        // The log's time may run a quarter fast, so a lease lasts at least 4/5 of its length from its request.
        Set(_deadline, (_owner.Lease * 2 / 3) - age);
        Set(_renewal, (_owner.Lease / 8) - age);
    }

    private async Task RenewAsync()
    {
        long sent = _leases.GetTimestamp();
        ClientResult result;
        try
        {
            result = await _owner.RenewAsync(_owner.Key, Version.Value).ConfigureAwait(false);
        }
        catch (InvalidOperationException)
        {
            Lose("its client is closed");
            return;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The application's own ICommandClient may throw where ours returns a failure.
            RetrySoon();
            return;
        }
        if (Volatile.Read(ref _hasEnded) == 1)
            return;
        if (result.IsOk)
            NoteRenewal(sent);
        else if (result.IsAnswer)
            Lose("its key has expired, or was changed");
        else
            RetrySoon();
    }

    private void RetrySoon() =>
        Set(_renewal, TimeSpan.FromTicks(Math.Min(RetryPauseMax.Ticks, _owner.Lease.Ticks / 30)));

    private void Lose(string cause)
    {
        if (!TryEnd())
            return;
        _leases.Cancel(_lost);
        LeaseScheduler.CallApplication(() => _owner.Logger.LockLost(Name, cause));
    }

    private bool TryEnd()
    {
        _renewal.Dispose();
        _deadline.Dispose();
        return Interlocked.Exchange(ref _hasEnded, 1) == 0;
    }
}
