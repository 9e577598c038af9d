using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Microsoft.Extensions.Hosting;

/// <summary>
/// A copy of a cluster's text values in this process, which follows each change. Reading it costs no message,
/// and gives what was there a moment ago; <see cref="WaitForAsync"/> makes sure of one's own writes.
/// </summary>
/// <param name="watcher">Delivers the keys and their changes.</param>
public sealed class FollowingCache(IKeyValueWatcher watcher) : BackgroundService
{
    private readonly ConcurrentDictionary<string, string> _values = [];
    private readonly Lock _gate = new();
    private TaskCompletionSource _moved = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ulong _index;

    /// <summary>What stands under a key; null: nothing.</summary>
    /// <param name="key">The key.</param>
    public string? this[string key] => _values.GetValueOrDefault(key);

    /// <summary>Waits until the cache holds a write.</summary>
    /// <remarks>Not for a sharded store, whose writes have no common order.</remarks>
    /// <param name="index">What the write returned.</param>
    /// <param name="stop">Ends the wait.</param>
    public async Task WaitForAsync(ulong index, CancellationToken stop = default)
    {
        while (true)
        {
            Task moved;
            lock (_gate)
            {
                if (_index >= index)
                    return;
                moved = _moved.Task;
            }
            await moved.WaitAsync(stop);
        }
    }

    /// <inheritdoc/>
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        FeedCursor? cursor = null;
        while (true)
        {
            if (cursor is null)
            {
                MoveTo(0);
                _values.Clear();
            }
            try
            {
                var options = new WatchOptions { After = cursor, Started = MoveTo };
                await foreach (KeyValueChange<string> change in watcher.WatchAsync<string>("", options, stoppingToken))
                {
                    if (change.IsDelete)
                        _values.TryRemove(change.Key, out _);
                    else
                        _values[change.Key] = change.Value;
                    if (change.Cursor is null)
                        continue;
                    cursor = change.Cursor;
                    MoveTo(change.Index);
                }
            }
            catch (Exception error) when (error is HistoryGapException or WrongClusterException)
            {
                // The cursor is too old, or the cluster was restored: load all keys again.
                cursor = null;
            }
            catch (ChorusClientException error) when (error is not (ValueFormatException or UnknownCommandException))
            {
                await Console.Error.WriteLineAsync($"the cache is stale: {error.Message}");
                await Task.Delay(TimeSpan.FromSeconds(1), stoppingToken);
            }
        }
    }

    private void MoveTo(ulong index)
    {
        TaskCompletionSource moved;
        lock (_gate)
        {
            _index = index;
            (moved, _moved) = (_moved, new(TaskCreationOptions.RunContinuationsAsynchronously));
        }
        moved.SetResult();
    }
}
