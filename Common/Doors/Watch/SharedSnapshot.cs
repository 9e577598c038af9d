using Chorus.Common.Client;
using Chorus.Common.Feed;

namespace Chorus.Doors;

/// <summary>
/// The state for streams whose history is gone. Those that need it at the same time share one temporary file.
/// Thread-safe.
/// </summary>
internal sealed class SharedSnapshot
{
    private readonly Lock _gate = new();
    private Fetched? _newest;

    /// <summary>Fetches a state that replaces a gap, and lends it to the caller.</summary>
    /// <param name="gap">What is missing.</param>
    /// <param name="fetch">Fetches it, unless another stream already does.</param>
    /// <param name="wait">Awaits a task that may take long.</param>
    /// <param name="use">Reads the state.</param>
    /// <exception cref="ChangesUnavailableException">No source sends a snapshot.</exception>
    public async Task<FeedCursor> UseAsync(
        HistoryGapException gap, Func<CancellationToken, Task<KeySnapshot>> fetch, Func<Task, Task> wait,
        Func<StateEvents, Task> use)
    {
        Fetched fetched = Join(gap, fetch);
        try
        {
            await wait(fetched.State).ConfigureAwait(false);
            StateEvents state = await fetched.State.ConfigureAwait(false);
            await use(state).ConfigureAwait(false);
            return state.Cursor;
        }
        finally
        {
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

        public Task<StateEvents> State { get; }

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

        private async Task<StateEvents> FetchAsync(Func<CancellationToken, Task<KeySnapshot>> fetch)
        {
            try
            {
                using KeySnapshot state = await fetch(_stop.Token).ConfigureAwait(false);
                return await Task.Factory.StartNew(
                    () => new StateEvents(state.Cursor, state.ReadAll(), _stop.Token), _stop.Token,
                    TaskCreationOptions.LongRunning, TaskScheduler.Default).ConfigureAwait(false);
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
