using System.Runtime.CompilerServices;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>
/// Watches the keys of a cluster or a sharded store. Each watch opens its own connections and closes them when it ends.
/// It receives the whole log and filters it in this process. With a CURVE key that may not read the log, it reads the
/// keys that have changed instead: it then has no cursors, and may omit a value that is soon replaced.
/// </summary>
/// <param name="client">The servers at least. A watch always reads linearizably.</param>
/// <param name="loggers">Gets events about connections.</param>
public sealed class KeyValueWatcher(ChorusClientOptions client, ILoggerFactory? loggers = null) : IKeyValueWatcher
{
    /// <summary>Watches a cluster with the default options.</summary>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, separated by commas.</param>
    /// <param name="loggers">Gets events about connections.</param>
    public KeyValueWatcher(string servers, ILoggerFactory? loggers = null)
        : this(new ChorusClientOptions { Servers = [servers] }, loggers)
    {
    }

    /// <summary>Converts values other than strings and bytes. Default: JSON.</summary>
    public IStateSerializer Serializer { get; init; } = JsonStateSerializer.Default;

    /// <summary>Remembers the members from one watch to the next.</summary>
    internal ServerList Servers { get; init; } = new(string.Join(',', client.Servers));

    /// <inheritdoc/>
    public async IAsyncEnumerable<KeyValueChange<T>> WatchAsync<T>(
        string prefix, WatchOptions? options = null, [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        byte[] wanted = ValueCodec.Prefix(prefix);
        options ??= new WatchOptions();
        ChorusClientOptions own = client.ListedServersOnly
            ? client
            : client with { Servers = [await Servers.FindAsync(client.Keys, cancellation).ConfigureAwait(false)] };
        // A stale listing could lack a write from before the start index, which the watch would never yield.
        await using var reader = new ChorusClient(
            own with { Reads = ReadMode.Index, CompleteInline = false, ThrowsWhenCancelled = true },
            loggers?.CreateLogger<ChorusClient>());
        await using var store = new KeyValueStore(reader) { Serializer = Serializer };
        ulong start = options.After?.Index.Value
            ?? await store.ReadIndexAsync(prefix, cancellation).ConfigureAwait(false);
        Status? status = options.After is null ? await StatusAsync(reader, cancellation).ConfigureAwait(false) : null;
        if (status is { LogRefusal.Length: > 0 })
        {
            var watch = new ConvergingWatch(reader, prefix, loggers?.CreateLogger<KeyValueWatcher>());
            await foreach (KeyValueChange<byte[]> change in
                watch.WatchAsync(status, options, cancellation).ConfigureAwait(false))
                yield return Decode<T>(change);
            yield break;
        }
        FeedCursor? after = options.After
            ?? (await ShardedStore.FindAsync(reader.Routed.Groups, cancellation).ConfigureAwait(false))?.End;
        bool isSharded = options.After is null ? after is not null : after?.Others is not null;
        if (options is { After: null, SkipExisting: false })
        {
            await foreach ((string key, T value, ulong version) in
                store.ListVersionsAsync<T>(prefix, cancellation).ConfigureAwait(false))
                yield return new KeyValueChange<T>(key, value) { Index = isSharded ? version : 0 };
        }
        options.Started?.Invoke(isSharded ? 0 : start);
        await foreach (Command command in ReadCommandsAsync(after, start, cancellation).ConfigureAwait(false))
        {
            KeyChange[] matching = [.. command.Changes.Where(change => change.Key.Span.IsShownUnder(wanted))];
            for (int i = 0; i < matching.Length; i++)
            {
                KeyValueChange<T> change =
                    await ResolveAsync<T>(matching[i], command.IsCertain, store, cancellation).ConfigureAwait(false);
                yield return i == matching.Length - 1 ? change with { Cursor = command.Changes[^1].Cursor } : change;
            }
        }
    }

    // That of the first server to respond; null if none does.
    private static async Task<Status?> StatusAsync(ChorusClient reader, CancellationToken cancellation)
    {
        using var enough = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task<Status?>[] asked = [.. reader.KnownServers.Select(server => reader.StatusAsync(server, enough.Token))];
        await foreach (Task<Status?> response in Task.WhenEach(asked).ConfigureAwait(false))
        {
            Status? status = await response.ConfigureAwait(false);
            if (status is not { ClusterId.Length: 16 })
                continue;
            // From this machine, the address that a member announces may lead to another cluster.
            if (reader.ClusterId is { } own && own != new Guid(status.ClusterId.Span))
                continue;
            await enough.CancelAsync().ConfigureAwait(false);
            return status;
        }
        return null;
    }

    private KeyValueChange<T> Decode<T>(KeyValueChange<byte[]> change) =>
        new(change.Key, change.IsDelete ? default : ValueCodec.Decode<T>(Serializer, change.Key, change.Value))
        {
            IsDelete = change.IsDelete,
            Index = change.Index,
        };

    private async ValueTask<KeyValueChange<T>> ResolveAsync<T>(
        KeyChange change, bool isCertain, KeyValueStore store, CancellationToken cancellation)
    {
        string key = ValueCodec.DecodeKey(change.Key.Span);
        (bool exists, ReadOnlyMemory<byte> value) = (!change.IsDelete, change.Value);
        // The log has only a part of the value after an append or a touch, and may lack a conditional write's outcome.
        if (!isCertain || change.Operation == KvCommand.Types.Operation.Edit)
        {
            byte[]? current = await store.GetAsync<byte[]>(key, cancellation).ConfigureAwait(false);
            (exists, value) = (current is not null, current);
        }
        return new KeyValueChange<T>(key, exists ? ValueCodec.Decode<T>(Serializer, key, value.Span) : default)
        {
            IsDelete = !exists,
            Index = change.Index,
        };
    }

    private async IAsyncEnumerable<Command> ReadCommandsAsync(
        FeedCursor? cursor, ulong start, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var log = new KeyChangeLog([Servers], loggers) { Keys = client.Keys };
        while (true)
        {
            IAsyncEnumerator<KeyChange> changes =
                (cursor is null ? log.ReadFromAsync(start + 1, cancellation) : log.ReadAsync(cursor, cancellation))
                    .GetAsyncEnumerator(cancellation);
            await using (changes.ConfigureAwait(false))
            {
                Command command;
                do
                {
                    command = await NextCommandAsync(changes).ConfigureAwait(false);
                    yield return command;
                }
                while (command.IsCertain);
                cursor = command.Changes[^1].Cursor;
            }
        }
    }

    // The changes never end, except by an exception.
    private static async ValueTask<Command> NextCommandAsync(IAsyncEnumerator<KeyChange> changes)
    {
        List<KeyChange> all = [];
        try
        {
            while (all is [] or [.., { HasMore: true }] && await changes.MoveNextAsync().ConfigureAwait(false))
                all.Add(changes.Current);
            return new Command(all, IsCertain: true);
        }
        catch (UnknownOutcomeException unknown)
        {
            return new Command(unknown.Changes, IsCertain: false);
        }
    }

    private readonly record struct Command(IReadOnlyList<KeyChange> Changes, bool IsCertain);
}
