using System.Collections.Concurrent;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Microsoft.Extensions.Hosting;

/// <summary>
/// A copy of a cluster's keys in the memory of this process, which follows each change. Reading it costs no message,
/// and gives what was there a moment ago; <see cref="WaitForAsync"/> makes sure of one's own writes.
/// </summary>
/// <param name="log">The changes.</param>
/// <param name="kv">Reads a key whose change nobody can tell.</param>
public sealed class FollowingCache(KeyChangeLog log, KvClient kv) : BackgroundService
{
    private readonly ConcurrentDictionary<string, string> _values = [];
    private readonly Lock _gate = new();
    private TaskCompletionSource _moved = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ulong _index;

    /// <summary>What stands under a key; null: nothing.</summary>
    /// <param name="key">The key.</param>
    public string? this[string key] => _values.GetValueOrDefault(key);

    /// <summary>Waits until the cache holds a write.</summary>
    /// <param name="index">Index of the write's result, where it took place.</param>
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
            try
            {
                await foreach (KeyChange change in log.ReadAsync(cursor, stoppingToken))
                {
                    Set(change.Key, !change.IsDelete, change.Value);
                    MoveTo(change.Cursor);
                    cursor = change.Cursor;
                }
            }
            catch (HistoryGapException gap)
            {
                // The cluster no longer keeps so old changes: its state replaces them.
                using KeySnapshot state = await log.ReadStateAsync(gap, stoppingToken);
                _values.Clear();
                foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in state.ReadEntries())
                    Set(key, exists: true, value);
                MoveTo(state.Cursor);
                cursor = state.Cursor;
            }
            catch (UnknownOutcomeException unknown)
            {
                foreach (KeyChange change in unknown.Changes)
                {
                    ClientResult now = (await kv.GetAsync(change.Key, stoppingToken)).EnsureAnswered();
                    Set(change.Key, now.IsOk, now.Payload);
                }
                cursor = unknown.Change.Cursor;
            }
            catch (ChangesUnavailableException outage)
            {
                await Console.Error.WriteLineAsync($"the cache is stale: {outage.Message}");
            }
            catch (WrongClusterException)
            {
                // The cluster was restored or replaced: nothing of the copy holds.
                _values.Clear();
                MoveTo(default);
                cursor = null;
            }
        }
    }

    private void Set(ReadOnlyMemory<byte> key, bool exists, ReadOnlyMemory<byte> value)
    {
        string name = Encoding.UTF8.GetString(key.Span);
        if (exists)
            _values[name] = Encoding.UTF8.GetString(value.Span);
        else
            _values.TryRemove(name, out _);
    }

    private void MoveTo(FeedCursor cursor)
    {
        TaskCompletionSource moved;
        lock (_gate)
        {
            _index = cursor.Index.Value;
            (moved, _moved) = (_moved, new(TaskCreationOptions.RunContinuationsAsynchronously));
        }
        moved.SetResult();
    }
}
