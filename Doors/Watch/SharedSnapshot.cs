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
    /// <param name="fetch">Fetches it, unless another stream already does.</param>
    /// <param name="wait">Awaits a task that may take long.</param>
    /// <param name="use">Reads the state.</param>
    /// <param name="stop">Ends the wait.</param>
    /// <exception cref="ChangesUnavailableException">No source sends a snapshot.</exception>
    public async Task<FeedCursor> UseAsync(
        HistoryGapException gap, Func<CancellationToken, Task<KeySnapshot>> fetch, Func<Task, Task> wait,
        Func<KeySnapshot, Task> use, CancellationToken stop)
    {
        Fetched fetched = Join(gap, fetch);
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

    private Fetched Join(HistoryGapException gap, Func<CancellationToken, Task<KeySnapshot>> fetch)
    {
        lock (_gate)
        {
            if (_newest is not { Users: > 0, State.IsFaulted: false }
                || _newest.Gap.ClusterId != gap.ClusterId || _newest.Gap.KeptFrom < gap.KeptFrom)
                _newest = new Fetched(gap, fetch);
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

        public Fetched(HistoryGapException gap, Func<CancellationToken, Task<KeySnapshot>> fetch) =>
            (Gap, State) = (gap, FetchAsync(fetch));

        public HistoryGapException Gap { get; }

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

        private async Task<KeySnapshot> FetchAsync(Func<CancellationToken, Task<KeySnapshot>> fetch)
        {
            try
            {
                return await fetch(_stop.Token).ConfigureAwait(false);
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
