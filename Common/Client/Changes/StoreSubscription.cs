using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Raft;

namespace Chorus.Common.Client;

/// <summary>
/// Follows the changes of a store, sharded or not: one <see cref="LogSubscription"/> for each log that
/// <see cref="ShardedChanges"/> needs. The handler and <c>RoundEnded</c> are called by their threads, one at a time.
/// </summary>
internal sealed class StoreSubscription : IDisposable
{
    // Only the home's map says that a group has left, and its log cannot say whether a change of the map took place.
    private static readonly TimeSpan MapInterval = TimeSpan.FromSeconds(1);

    private readonly LogSubscriptionOptions _options;
    private readonly Action<ChangeRecord> _handler;
    private readonly ShardedChanges _merged;
    private readonly Guid _homeId;
    private readonly TaskCompletionSource _completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _stop = new();
    private readonly Dictionary<Guid, ChangesUnavailableException> _outages = [];
    private readonly List<Task> _tasks = [];
    private readonly Lock _gate = new();

    // Changed under both locks. GoOn takes only this one, because its caller may hold a lock that the handler takes.
    private readonly Dictionary<Guid, LogSubscription> _subscriptions = [];
    private readonly Lock _subscriptionsGate = new();
    private bool _followsMap;

    /// <summary>Starts following.</summary>
    /// <param name="options">
    /// With a cursor and the sources of its first log. A gap ends the subscription; <c>RoundEnded</c> gets any outage.
    /// </param>
    /// <param name="layout">The map, if the store is known to be sharded.</param>
    /// <param name="handler">Takes each command, and each advance of the cursor.</param>
    public StoreSubscription(LogSubscriptionOptions options, ShardLayout? layout, Action<ChangeRecord> handler)
    {
        (_options, _handler, _merged) = (options, handler, new ShardedChanges(options.Cursor!.Value));
        _homeId = _merged.Cursor.ClusterId;
        Change(() =>
        {
            if (layout is not null)
                _merged.Learn(layout);
        });
    }

    /// <summary>Faults with the exception that ended it; never completes otherwise.</summary>
    public Task Completion => _completion.Task;

    /// <summary>The status of each log that is being read.</summary>
    public IReadOnlyList<(Guid ClusterId, LogSubscriptionStatus Status)> Statuses
    {
        get
        {
            lock (_subscriptionsGate)
                return [.. _subscriptions.Select(pair => (pair.Key, pair.Value.Status))];
        }
    }

    private bool HasEnded => _completion.Task.IsCompleted;

    /// <summary>See <see cref="LogSubscription.GoOn"/>.</summary>
    public void GoOn()
    {
        lock (_subscriptionsGate)
        {
            foreach (LogSubscription subscription in _subscriptions.Values)
                subscription.GoOn();
        }
    }

    /// <summary>Stops, and waits for its threads. Do not call it from the handler.</summary>
    public void Dispose()
    {
        Task[] tasks;
        lock (_gate)
        {
            _completion.TrySetCanceled();
            foreach (Guid clusterId in _subscriptions.Keys.ToArray())
                Close(clusterId);
            tasks = [.. _tasks];
        }
        _stop.Cancel();
        Task.WaitAll(tasks);
        _stop.Dispose();
    }

    private void Change(Action change)
    {
        lock (_gate)
        {
            try
            {
                if (HasEnded)
                    return;
                change();
                Arrange();
            }
            catch (Exception error)
            {
                _completion.TrySetException(error);
            }
        }
    }

    private void Arrived(ChangeRecord record)
    {
        lock (_gate)
        {
            try
            {
                if (!HasEnded && Deliver(record))
                {
                    Arrange();
                    GoOn();
                }
            }
            catch (Exception error)
            {
                // Under the lock, or another thread would deliver what follows a record that was not handled.
                _completion.TrySetException(error);
            }
        }
    }

    // Returns whether a step of sharding was among the records.
    private bool Deliver(in ChangeRecord record)
    {
        _merged.Add(record);
        bool hasSteps = false;
        while (_merged.TryTake(out ChangeRecord next))
        {
            hasSteps |= next.Step is not null;
            _handler(next);
        }
        return hasSteps;
    }

    private void Arrange()
    {
        if (_merged is { Layout: null, Cursor.Others: not null })
            throw new WrongClusterException(_homeId, "the cursor is of a sharded store, and the cluster is not");
        FeedCursor[] logs = [.. _merged.Logs];
        foreach (Guid clusterId in _subscriptions.Keys.Except(logs.Select(log => log.ClusterId)).ToArray())
            Close(clusterId);
        foreach (FeedCursor log in logs.Where(log => !_subscriptions.ContainsKey(log.ClusterId)))
            Open(log);
        if (_followsMap || logs.Length < 2)
            return;
        _followsMap = true;
        ShardGroup home = _merged.Layout!.Home;
        _tasks.Add(Task.Run(() => FollowMapAsync(home)));
    }

    private void Open(FeedCursor position)
    {
        Guid clusterId = position.ClusterId;
        ShardGroup? group = _merged.GroupOf(clusterId);
        LogSubscription subscription = LogSubscription.OfRecords(
            _options with
            {
                Sources = clusterId == _homeId ? _options.Sources : ShardedStore.SourcesOf(group!),
                Cursor = position,
                Name = clusterId == _homeId ? _options.Name : $"{_options.Name} of group {group!.Name}",
                HasRoom = () => !IsWaiting(clusterId) && (_options.HasRoom?.Invoke() ?? true),
                AcceptsGap = gap => throw new HistoryGapException(clusterId, gap),
                Unavailable = outage => Report(clusterId, outage),
                RoundEnded = outage => EndRound(clusterId, outage),
            },
            Arrived);
        lock (_subscriptionsGate)
            _subscriptions.Add(clusterId, subscription);
        subscription.Completion.ContinueWith(
            ended => Change(() =>
            {
                if (_subscriptions.ContainsValue(subscription))
                    _completion.TrySetException(ended.Exception!.InnerException!);
            }),
            CancellationToken.None, TaskContinuationOptions.OnlyOnFaulted, TaskScheduler.Default);
    }

    // On a thread of its own: disposing waits for the subscription's thread, which may be this one, or want the lock.
    private void Close(Guid clusterId)
    {
        LogSubscription? subscription;
        lock (_subscriptionsGate)
            _subscriptions.Remove(clusterId, out subscription);
        _outages.Remove(clusterId);
        _tasks.RemoveAll(task => task.IsCompleted);
        _tasks.Add(Task.Factory.StartNew(
            subscription!.Dispose, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default));
    }

    private bool IsWaiting(Guid clusterId)
    {
        lock (_gate)
            return HasEnded || _merged.IsWaiting(clusterId);
    }

    private void Report(Guid clusterId, ChangesUnavailableException outage)
    {
        lock (_gate)
        {
            if (HasEnded || !_subscriptions.ContainsKey(clusterId))
                return;
            if (_merged.GroupOf(clusterId) is { } group)
            {
                outage = new ChangesUnavailableException($"group {group.Name}: {outage.Why}", outage.Cure)
                {
                    Gap = outage.Gap,
                };
            }
            _outages[clusterId] = outage;
            if (GapOf(clusterId) is { } gap)
                throw gap;
        }
        _options.Unavailable?.Invoke(outage);
    }

    private void EndRound(Guid clusterId, ChangesUnavailableException? outage)
    {
        lock (_gate)
        {
            if (HasEnded)
                return;
            if (outage is null)
                _outages.Remove(clusterId);
            else if (GapOf(clusterId) is { } gap)
                throw gap;
            _options.RoundEnded?.Invoke(_outages.Count == 0 ? null : _outages.Values.First());
        }
    }

    // A group that has left need not come back, so what was not read of it is lost.
    private HistoryGapException? GapOf(Guid clusterId) => _merged.GroupOf(clusterId) is { Gone: true } group
        && _merged.Logs.FirstOrDefault(log => log.ClusterId == clusterId) is var read && read.ClusterId == clusterId
        && read.Index.Value < group.ReleaseIndex
            ? new HistoryGapException(
                clusterId, new FollowerGap(read.Index.Next, new LogIndex(group.ReleaseIndex + 1), ""))
            : null;

    private async Task FollowMapAsync(ShardGroup home)
    {
        var options = new ChorusClientOptions
        {
            Servers = ShardLayout.AddressesOf(home),
            Cluster = _homeId,
            FollowsRestoredCluster = false,
            Keys = _options.Keys,
        };
        await using var client = new ChorusClient(options);
        var calls = new ShardCalls(client.Routed.Groups, _stop.Token);
        while (!HasEnded)
        {
            try
            {
                await Task.Delay(MapInterval, _stop.Token).ConfigureAwait(false);
                (ShardLayout layout, _) = await calls.MapAsync().ConfigureAwait(false);
                Change(() => _merged.Learn(layout));
            }
            catch (Exception error) when (error is ShardException or OperationCanceledException)
            {
                // The subscription to the home reports its outages.
            }
        }
    }
}
