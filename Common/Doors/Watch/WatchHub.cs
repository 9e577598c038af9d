using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Doors;

/// <summary>
/// Reads the log for all streams of a process. One subscription fills the live window. Streams that resume before it
/// share at most two more, which end when their streams have reached the live one. Thread-safe.
/// </summary>
internal sealed class WatchHub
{
    /// <summary>How long the log may be unavailable before the streams are told.</summary>
    public static readonly TimeSpan UnavailableAfter = TimeSpan.FromSeconds(10);

    private const int HistoryWindowsMax = 2;

    // Waiting for a slow stream delays the others, which matters more to those that are live.
    private const long LiveGraceMs = 1_000;
    private const long HistoryGraceMs = 10_000;

    // The live window outlasts its streams for a while, so that they find it when they reconnect.
    private const int LingerMs = 30_000;

    private static readonly long LiveBytesMax = MemoryBudget.Share(32, 64 << 20);

    private readonly Lock _gate = new();
    private readonly Dictionary<ChangeWindow, StoreSubscription> _subscriptions = [];
    private readonly KvClient _store;
    private readonly ReplicaSurroundings _replica;
    private readonly ILogger _logger;
    private volatile ChangeWindow? _live;
    private int _readers;
    private long _attachments;

    public WatchHub(KvClient store, ReplicaSurroundings replica)
    {
        (_store, _replica, _logger) = (store, replica, replica.Loggers.CreateLogger("watch"));
        replica.Stop.Register(() => EndUnused(Interlocked.Read(ref _attachments)));
    }

    /// <summary>The status of this replica; null while it opens its data.</summary>
    public Status? Status => _replica.View.Newest?.Status;

    /// <summary>This replica, which is preferred, and the other members.</summary>
    public static FollowSource[] SourcesOf(Status status) =>
        [.. KeyChangeLog.SourcesOf(status).Select(source => source with { IsPreferred = source.Id == status.Id })];

    /// <summary>Attaches a reader to a window that reaches back to its position.</summary>
    /// <param name="reader">The reader.</param>
    /// <param name="sharded">The store a moment ago, if it is sharded.</param>
    /// <returns>Null if none can be opened now.</returns>
    public ChangeWindow? TryAttach(WatchReader reader, ShardedStore? sharded)
    {
        lock (_gate)
        {
            if (Status is not { } status)
                return null;
            FeedCursor position = reader.Position;
            if (_live is not { IsClosed: false })
            {
                EndIfUnused(_live, _live is { IsEmpty: true });
                // Once it is sharded, a later index of this log may not be a position of the store.
                FeedCursor end = sharded?.End
                    ?? (status.IsSharded ? position : new(position.ClusterId, new LogIndex(status.CommitIndex), 0));
                _live = Open(end.Covers(position) && position.Covers(end) ? position : end, isLive: true);
            }
            ChangeWindow? found = _live.TryAttach(reader) ? _live : TryAttachToHistory(reader, Open);
            if (found is not null)
                (_readers, _attachments) = (_readers + 1, _attachments + 1);
            return found;

            ChangeWindow Open(FeedCursor origin, bool isLive) =>
                OpenWindow(origin, status, sharded?.Layout, isLive, isLive ? null : reader);
        }
    }

    /// <summary>Whether a reader of a history window has come as far as the live one.</summary>
    public bool HasCaughtUp(ChangeWindow window, FeedCursor position) =>
        _live is { } live && live != window && live.Reaches(position);

    /// <summary>Lets a reader go, and ends what is no longer needed.</summary>
    public void Detach(ChangeWindow window, WatchReader reader)
    {
        lock (_gate)
        {
            window.Detach(reader);
            EndIfUnused(window, window.IsEmpty && (window != _live || window.IsClosed));
            if (--_readers > 0)
                return;
            long attachments = _attachments;
            _ = Task.Delay(LingerMs, _replica.Stop).ContinueWith(_ => EndUnused(attachments), TaskScheduler.Default);
        }
    }

    private ChangeWindow? TryAttachToHistory(WatchReader reader, Func<FeedCursor, bool, ChangeWindow> open)
    {
        FeedCursor position = reader.Position;
        // The streams that fell out of a window may take long to detach.
        foreach (ChangeWindow window in _subscriptions.Keys.Where(window => window != _live).ToArray())
            EndIfUnused(window, window.IsEmpty);
        ChangeWindow[] history = [.. _subscriptions.Keys.Where(window => window != _live && !window.IsClosed)];
        bool mayOpen = history.Length < HistoryWindowsMax;
        // A window that has yet to come to the position is the last choice: it may have far to go.
        return history.Where(window => !mayOpen || window.HasRead(position)).OrderByDescending(window => window.End)
            .FirstOrDefault(window => window.TryAttach(reader))
            ?? (mayOpen ? open(position, false) : null);
    }

    private void EndUnused(long attachments)
    {
        lock (_gate)
            EndIfUnused(_live, _readers == 0 && _attachments == attachments);
    }

    private void EndIfUnused(ChangeWindow? window, bool isUnused)
    {
        if (window is null || !isUnused || !_subscriptions.Remove(window, out StoreSubscription? subscription))
            return;
        window.Close(new OperationCanceledException());
        window.Clear();
        // Disposing waits for the subscription's thread.
        _ = Task.Run(subscription.Dispose);
    }

    private ChangeWindow OpenWindow(
        FeedCursor origin, Status status, ShardLayout? layout, bool isLive, WatchReader? first)
    {
        ChangeWindow window = isLive
            ? new(origin, LiveBytesMax, LiveGraceMs, MemoryBudget.Process)
            : new(origin, LiveBytesMax / 4, HistoryGraceMs, MemoryBudget.Process);
        if (first is not null)
            window.TryAttach(first);
        ulong passed = 0;
        var options = new LogSubscriptionOptions
        {
            Sources = layout?.Home is { } home && home.ClusterId != status.ClusterId
                ? ShardedStore.SourcesOf(home)
                : SourcesOf(status),
            Cursor = origin,
            HasRoom = () => MakeRoom(window),
            // A history window would keep other streams from getting one.
            Unavailable = isLive ? null : outage => throw outage,
            UnavailableAfter = UnavailableAfter,
            RoundEnded = outage => window.Advance(passed, outage, wakesAll: !isLive),
            Limits = limits => limits with
            {
                HeldBytesMax = LiveBytesMax / 4,
                Fetch = new TransferStreamOptions { WindowChunks = 4 },
            },
            Name = "/watch",
            // An old position is the concern of its client, which gets an event.
            Loggers = isLive ? _replica.Loggers : NullLoggerFactory.Instance,
        };
        var subscription = new StoreSubscription(options, layout, record =>
        {
            // An index cannot stand for a position in several logs, so each advance of those becomes a command.
            if (record is { Changes: [], Cursor.Others: null })
                passed = record.Cursor.Index.Value;
            else
                window.Append(CommandOf(record));
        });
        window.Moved = subscription.GoOn;
        subscription.Completion.ContinueWith(
            ended => window.Close(ended.Exception!.InnerException!), CancellationToken.None,
            TaskContinuationOptions.OnlyOnFaulted, TaskScheduler.Default);
        _subscriptions.Add(window, subscription);
        return window;
    }

    private WatchedCommand CommandOf(ChangeRecord record) => new(
        record.Cursor, [.. record.Changes.Select(change => record.IsCertain ? WatchEvent.Of(change) : Present(change))])
    {
        Own = record.Changes is [var change, ..] ? change.Behind : record.Cursor,
    };

    private bool MakeRoom(ChangeWindow window)
    {
        bool hasRoom = window.MakeRoom(out int lagged);
        if (lagged > 0)
            _logger.StreamsLagged(lagged);
        return hasRoom;
    }

    // The log does not say whether the change took place; the present value is true in any case.
    private WatchEvent Present(KeyChange change)
    {
        ClientResult result = _store.ReadAsync(change.Key, ReadMode.Index).AsTask().GetAwaiter().GetResult();
        return KeyEntry.Of(result.EnsureAnswered()) is { } entry
            ? WatchEvent.Of(entry with { Key = change.Key })
            : WatchEvent.Of(change with { Operation = KvCommand.Types.Operation.Delete });
    }
}
