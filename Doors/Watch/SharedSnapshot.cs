using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Storage;

namespace Chorus.Doors;

/// <summary>
/// The state for streams whose history is gone. Those that need it at the same time share one temporary file, and read
/// it a few at a time. Thread-safe.
/// </summary>
internal sealed class SharedSnapshot
{
    // Each reader holds a piece of the snapshot and its entries.
    private const long ReaderBytes = 8 << 20;

    private static readonly SemaphoreSlim Turns =
        new((int)Math.Max(2, MemoryBudget.Share(16, 256 << 20) / ReaderBytes));

    private readonly Lock _gate = new();
    private Fetched? _newest;

    /// <summary>Fetches a state that replaces a gap, and lends it to the caller.</summary>
    /// <param name="gap">What is missing.</param>
    /// <param name="sources">Where to fetch it.</param>
    /// <param name="wait">Awaits a task that may take long.</param>
    /// <param name="use">Reads the state.</param>
    /// <param name="stop">Ends the wait.</param>
    /// <exception cref="ChangesUnavailableException">No source sends a snapshot.</exception>
    public async Task<FeedCursor> UseAsync(
        HistoryGapException gap, FollowSource[] sources, Func<Task, Task> wait, Func<KeySnapshot, Task> use,
        CancellationToken stop)
    {
        Fetched fetched = Join(gap, sources);
        Task turn = Turns.WaitAsync(stop);
        try
        {
            await wait(fetched.State).ConfigureAwait(false);
            KeySnapshot state = await fetched.State.ConfigureAwait(false);
            await wait(turn).ConfigureAwait(false);
            await turn.ConfigureAwait(false);
            await use(state).ConfigureAwait(false);
            return state.Cursor;
        }
        finally
        {
            _ = turn.ContinueWith(
                _ => Turns.Release(), CancellationToken.None, TaskContinuationOptions.OnlyOnRanToCompletion,
                TaskScheduler.Default);
            Leave(fetched);
        }
    }

    private Fetched Join(HistoryGapException gap, FollowSource[] sources)
    {
        lock (_gate)
        {
            if (_newest is not { Users: > 0, State.IsFaulted: false } || _newest.KeptFrom < gap.KeptFrom)
                _newest = new Fetched(gap, sources);
            _newest.Users++;
            return _newest;
        }
    }

    private void Leave(Fetched fetched)
    {
        lock (_gate)
        {
            if (--fetched.Users > 0)
                return;
        }
        fetched.Dispose();
    }

    private sealed class Fetched : IDisposable
    {
        private readonly CancellationTokenSource _stop = new();

        public Fetched(HistoryGapException gap, FollowSource[] sources)
        {
            KeptFrom = gap.KeptFrom;
            State = Task.Factory.StartNew(
                () => Fetch(gap, sources), _stop.Token, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        }

        public ulong KeptFrom { get; }

        public Task<KeySnapshot> State { get; }

        public int Users { get; set; }

        public void Dispose()
        {
            _stop.Cancel();
            _ = State.ContinueWith(
                ended =>
                {
                    _stop.Dispose();
                    if (ended.IsCompletedSuccessfully)
                        ended.Result.Dispose();
                },
                CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        }

        private KeySnapshot Fetch(HistoryGapException gap, FollowSource[] sources)
        {
            try
            {
                return KeySnapshot.Fetch(gap.ClusterId, gap.KeptFrom - 1, sources, null, _stop.Token);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                throw new ChangesUnavailableException(
                    $"the state that replaces the history cannot be fetched: {error.Message}",
                    "Connect again; check that the replica can write to its directory for temporary files");
            }
        }
    }
}
