using System.Diagnostics;
using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Web;

namespace Chorus.Doors;

/// <summary>One response of <c>/watch</c>: finds its start, and copies events from the hub's windows.</summary>
/// <param name="hub">Reads the log.</param>
/// <param name="snapshot">Replaces history that is gone.</param>
/// <param name="store">Tells where the log ends.</param>
/// <param name="writer">The response.</param>
/// <param name="prefix">What the keys begin with.</param>
/// <param name="abort">Closes the connection; must not block.</param>
/// <param name="stop">Ends the stream.</param>
internal sealed class WatchStream(
    WatchHub hub, SharedSnapshot snapshot, KvClient store, EventWriter writer, byte[] prefix, Action abort,
    CancellationToken stop)
{
    private static readonly TimeSpan AttachInterval = TimeSpan.FromMilliseconds(200);

    private readonly List<WatchedCommand> _commands = [];
    private FeedCursor _sent;
    private ShardedStore? _sharded;

    private Status Status => hub.Status ?? throw new ChangesUnavailableException(
        "this replica is opening its data", "Reconnect, or use another replica");

    /// <summary>Sends changes until the client goes, or until an event has said why there are no more.</summary>
    /// <param name="from">The position after which it begins, perhaps without a cluster; null: now.</param>
    public async Task RunAsync(FeedCursor? from)
    {
        try
        {
            FeedCursor position = await FindStartAsync(from).ConfigureAwait(false);
            while (true)
            {
                writer.WritePosition(_sent = position);
                await writer.FlushAsync().ConfigureAwait(false);
                position = await FollowUntilResetAsync(position).ConfigureAwait(false);
            }
        }
        catch (ChangesUnavailableException outage)
        {
            await EndAsync("unavailable", outage.Why, outage.Cure).ConfigureAwait(false);
        }
        catch (ClientException failed)
        {
            await EndAsync("no_leader", failed.Result.Message, failed.Result.Cure).ConfigureAwait(false);
        }
        catch (UnknownCommandException unknown)
        {
            await EndAsync("unknown_command", unknown.Message, "Use a replica that has been upgraded")
                .ConfigureAwait(false);
        }
    }

    // Before the first byte: a client that sees the stream open misses no later change, also after a break.
    private async Task<FeedCursor> FindStartAsync(FeedCursor? from)
    {
        if (from is null or { Others: not null } || Status.MayBeSharded)
            await SurveyAsync().ConfigureAwait(false);
        if (_sharded is { } sharded)
            return await FindStartAsync(from, sharded).ConfigureAwait(false);
        ulong end = from is null ? await EndOfLogAsync().ConfigureAwait(false) : Status.CommitIndex;
        var clusterId = new Guid(Status.ClusterId.Span);
        FeedCursor start = from ?? new FeedCursor(clusterId, new LogIndex(end), 0);
        if (start.ClusterId == Guid.Empty)
            start = start with { ClusterId = clusterId };
        // This replica may be behind the one that gave the position.
        if (start.ClusterId == clusterId && start.Index.Value > end)
            end = await EndOfLogAsync().ConfigureAwait(false);
        bool isKnown = start.ClusterId == clusterId && start.Others is null && start.Index.Value <= end;
        return await BeginAsync(start, isKnown, clusterId).ConfigureAwait(false);
    }

    private Task<FeedCursor> FindStartAsync(FeedCursor? from, ShardedStore sharded)
    {
        FeedCursor start = from ?? sharded.End;
        if (start.ClusterId == Guid.Empty)
            start = start with { ClusterId = sharded.Id };
        // The end of a group that has left is not asked for.
        bool isKnown = sharded.Objection(start) is null && sharded.Layout.Present
            .Select(group => new Guid(group.ClusterId.Span))
            .All(clusterId => !(start.In(clusterId)?.Index > sharded.End.In(clusterId)?.Index));
        return BeginAsync(start, isKnown, sharded.Id);
    }

    private async Task<FeedCursor> BeginAsync(FeedCursor start, bool isKnown, Guid clusterId)
    {
        writer.Write(": changes of keys\n");
        if (isKnown)
            return start;
        writer.Write("\n");
        return await ResetToBeginningAsync(clusterId).ConfigureAwait(false);
    }

    private async Task SurveyAsync() =>
        _sharded = await ShardedStore.FindAsync(store.Routed.Groups, stop).ConfigureAwait(false);

    private async Task<ulong> EndOfLogAsync()
    {
        ClientResult now = await store.ReadAsync("now"u8.ToArray(), ReadMode.Index, stop).ConfigureAwait(false);
        stop.ThrowIfCancellationRequested();
        return now.EnsureAnswered().Index;
    }

    // Returns the position at which the stream continues after an event "reset".
    private async Task<FeedCursor> FollowUntilResetAsync(FeedCursor position)
    {
        using var reader = new WatchReader(prefix, position, abort);
        while (true)
        {
            ChangeWindow window = await AttachAsync(reader).ConfigureAwait(false);
            Exception? trouble;
            try
            {
                trouble = await CopyAsync(window, reader).ConfigureAwait(false);
            }
            finally
            {
                hub.Detach(window, reader);
            }
            if (reader.Cursor.Others is not null || Status.IsSharded)
                await SurveyAsync().ConfigureAwait(false);
            // The window may have failed at a position before that of this stream.
            switch (trouble)
            {
                case FellBehindException:
                    // Streams that wait for a history window go first.
                    await Task.Delay(2 * AttachInterval, stop).ConfigureAwait(false);
                    continue;
                case null:
                case HistoryGapException gap when HasPassed(reader, gap):
                case ChangesUnavailableException { Gap: { } missing }
                    when window.IsClosed && HasPassed(reader, missing):
                case WrongClusterException
                    when window.IsClosed && HasChain(window.Origin) && window.Origin != reader.Cursor:
                    continue;
                case HistoryGapException gap:
                    return await ResetToStateAsync(gap, reader.Position.Index.Value + 1).ConfigureAwait(false);
                case WrongClusterException when HasChain(reader.Cursor) || _sharded?.Objection(reader.Cursor) != null:
                    return await ResetToBeginningAsync(_sharded?.Id ?? position.ClusterId).ConfigureAwait(false);
                case WrongClusterException other:
                    throw new ChangesUnavailableException(other.Why, "Check the addresses of this replica");
                default:
                    throw trouble;
            }
        }
    }

    private static bool HasPassed(WatchReader reader, HistoryGapException gap) =>
        reader.Position.In(gap.ClusterId)?.Index.Value >= gap.KeptFrom - 1;

    private static bool HasChain(FeedCursor cursor) => cursor.Positions.Any(position => position.Chain != 0);

    private async Task<ChangeWindow> AttachAsync(WatchReader reader)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            if (hub.TryAttach(reader, _sharded) is { } window)
                return window;
            if (Stopwatch.GetElapsedTime(start) > WatchHub.UnavailableAfter)
            {
                throw new ChangesUnavailableException(
                    hub.Status is null ? "this replica is opening its data" : "other streams are reading history here",
                    "Reconnect, or use another replica");
            }
            await Task.Delay(AttachInterval, stop).ConfigureAwait(false);
        }
    }

    // Returns null when the live window can take over.
    private async Task<Exception?> CopyAsync(ChangeWindow window, WatchReader reader)
    {
        for (FeedCursor written = reader.Cursor; ;)
        {
            if (window.Read(reader, _commands, out FeedCursor cursor, out FeedCursor position) is { } trouble)
                return trouble;
            bool hasCommands = _commands.Count > 0;
            foreach (WatchedCommand command in _commands)
                await writer.WriteAsync(command, prefix, written = written.Merge(command.Cursor)).ConfigureAwait(false);
            _commands.Clear();
            if (hasCommands || writer.UntilKeepAlive == TimeSpan.Zero)
            {
                if (!hasCommands)
                    writer.Write(":\n\n");
                if (cursor != _sent)
                    writer.WritePosition(_sent = cursor);
                await writer.FlushAsync().ConfigureAwait(false);
            }
            if (hub.HasCaughtUp(window, position) && !reader.IsUnverified)
                return null;
            if (!hasCommands)
                await reader.WaitAsync(writer.UntilKeepAlive, stop).ConfigureAwait(false);
        }
    }

    // The changes from the beginning of this log, or the state that replaces them, give all keys as they are.
    private async Task<FeedCursor> ResetToBeginningAsync(Guid clusterId)
    {
        await WriteResetAsync("other_log", 1, 0).ConfigureAwait(false);
        return new FeedCursor(clusterId, LogIndex.Zero, 0);
    }

    private async Task<FeedCursor> ResetToStateAsync(HistoryGapException gap, ulong from)
    {
        FollowSource[] sources = WatchHub.SourcesOf(Status);
        return await snapshot.UseAsync(gap, FetchAsync, KeepAliveUntilAsync, WriteStateAsync).ConfigureAwait(false);

        Task<KeySnapshot> FetchAsync(CancellationToken abandoned) => _sharded is not null
            ? KeySnapshot.ListAsync(store, null, abandoned)
            : Task.Factory.StartNew(
                () => KeySnapshot.Fetch(gap.ClusterId, gap.KeptFrom - 1, sources, null, abandoned), abandoned,
                TaskCreationOptions.LongRunning, TaskScheduler.Default);

        async Task WriteStateAsync(StateEvents state)
        {
            await WriteResetAsync("history_lost", from, state.Cursor.Index.Value).ConfigureAwait(false);
            await state.CopyAsync(prefix, writer, stop).ConfigureAwait(false);
        }
    }

    private async Task KeepAliveUntilAsync(Task task)
    {
        while (true)
        {
            await task.WaitAsync(writer.UntilKeepAlive, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            stop.ThrowIfCancellationRequested();
            if (task.IsCompleted)
                return;
            writer.Write(":\n\n");
            await writer.FlushAsync().ConfigureAwait(false);
        }
    }

    private ValueTask WriteResetAsync(string reason, ulong from, ulong index) => WriteAsync("reset", json =>
    {
        json.WriteNumber("from", from);
        json.WriteNumber("index", index);
        json.WriteString("reason", reason);
    });

    // An event and not a status: a browser reconnects after a stream that ends, but never after an error.
    private async Task EndAsync(string code, string detail, string cure)
    {
        await WriteAsync("unavailable", json =>
        {
            json.WriteString("code", code);
            json.WriteString("detail", detail);
            json.WriteString("cure", cure);
        }).ConfigureAwait(false);
        await writer.FlushAsync().ConfigureAwait(false);
    }

    private ValueTask WriteAsync(string name, Action<Utf8JsonWriter> writeFields) =>
        writer.WriteAsync(new WatchEvent(name, default, KeyJson.Make(json =>
        {
            json.WriteStartObject();
            writeFields(json);
            json.WriteEndObject();
        })));
}
