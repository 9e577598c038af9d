using System.Buffers;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>The keys of a sharded store as of one cursor, in a temporary file.</summary>
/// <remarks>
/// The snapshots of its groups are of different moments, and a move between those puts a slot into two of them or into
/// none. So it lists the keys, reads the changes that were made meanwhile, and applies those that the listing lacks;
/// versions tell which. Only the keys that change during the listing take memory.
/// </remarks>
internal sealed class StoreListing(string path)
{
    private readonly Dictionary<ByteString, List<KeyChange>> _changes = [];

    /// <summary>The position after the last change that it has.</summary>
    public FeedCursor Cursor { get; private set; }

    /// <summary>Lists the keys.</summary>
    /// <exception cref="ChorusClientException">A group does not answer, or its changes cannot be read.</exception>
    public async Task FillAsync(KvClient client, Keyring? keys, CancellationToken stop)
    {
        ShardedStore before = await FindAsync(client, stop).ConfigureAwait(false);
        await WriteAsync(client, stop).ConfigureAwait(false);
        ShardedStore after = await FindAsync(client, stop).ConfigureAwait(false);
        Cursor = before.End;
        if (after.IsReachedBy(Cursor))
            return;
        var reached = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = new LogSubscriptionOptions
        {
            Sources = ShardedStore.SourcesOf(after.Layout.Home),
            Cursor = before.End,
            Keys = keys,
            Unavailable = outage => throw outage,
        };
        using var subscription = new StoreSubscription(options, after.Layout, record =>
        {
            if (reached.Task.IsCompleted)
                return;
            Note(record);
            if (after.IsReachedBy(Cursor))
                reached.SetResult();
        });
        Task ended = await Task.WhenAny(reached.Task, subscription.Completion).WaitAsync(stop).ConfigureAwait(false);
        await ended.ConfigureAwait(false);
    }

    /// <summary>Reads the keys, without those that have expired.</summary>
    public IEnumerable<KeyEntry> ReadAll()
    {
        HashSet<ByteString> unlisted = [.. _changes.Keys];
        foreach (KeyEntry listed in ReadListed())
        {
            ByteString key = UnsafeByteOperations.UnsafeWrap(listed.Key);
            if (Live(unlisted.Remove(key) ? _changes[key].Aggregate((KeyEntry?)listed, Apply) : listed) is { } entry)
                yield return entry;
        }
        foreach (ByteString key in unlisted)
        {
            if (Live(_changes[key].Aggregate((KeyEntry?)null, Apply)) is { } entry)
                yield return entry;
        }
    }

    /// <summary>A key after a change; null if it does not exist then.</summary>
    internal static KeyEntry? Apply(KeyEntry? entry, KeyChange change)
    {
        if (change.Index <= entry?.Version)
            return entry;
        if (change.IsDelete)
            return null;
        if (entry?.Expires <= change.Time)
            entry = null;
        if (change.Operation == KvCommand.Types.Operation.Edit)
        {
            return entry is null ? null : change.Edit switch
            {
                KvEdit.Touch => entry with { Expires = change.Expires },
                KvEdit.Append => entry with { Value = Join(entry.Value, change.Value), Version = change.Index },
                _ => entry with { Value = Join(change.Value, entry.Value), Version = change.Index },
            };
        }
        return change.Operation == KvCommand.Types.Operation.Increment && entry is not null
            ? entry with { Value = change.Value, Version = change.Index }
            : new KeyEntry(change.Key, change.Value, change.Index, change.Flags, change.Expires, null);
    }

    private static byte[] Join(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte> second) =>
        [.. first.Span, .. second.Span];

    private static KeyEntry? Live(KeyEntry? entry) => entry?.Expires - DateTimeOffset.UtcNow is not { } left ? entry
        : left > TimeSpan.Zero ? entry! with { Left = left } : null;

    private static async Task<ShardedStore> FindAsync(KvClient client, CancellationToken stop) =>
        await ShardedStore.FindAsync(client.Routed.Groups, stop).ConfigureAwait(false)
        ?? throw new ChangesUnavailableException("the cluster is no longer sharded", "Try again");

    private void Note(in ChangeRecord record)
    {
        if (!record.IsCertain)
            throw new UnknownOutcomeException(record.Changes[^1]) { Changes = record.Changes };
        Cursor = record.Cursor;
        foreach (KeyChange change in record.Changes)
        {
            ByteString key = UnsafeByteOperations.UnsafeWrap(change.Key);
            if (!_changes.TryGetValue(key, out List<KeyChange>? changes))
                _changes[key] = changes = [];
            if (change.Operation is not (KvCommand.Types.Operation.Edit or KvCommand.Types.Operation.Increment))
                changes.Clear();
            changes.Add(change);
        }
    }

    private async Task WriteAsync(KvClient client, CancellationToken stop)
    {
        using var file = new BinaryWriter(File.Create(path));
        var bytes = new ArrayBufferWriter<byte>();
        // The changes that follow include markers, which a listing of all keys leaves out.
        byte[][] prefixes = [[], MarkerKeys.Prefix.ToArray()];
        foreach (byte[] prefix in prefixes)
        {
            await foreach (KvEntry entry in client.Queries(ReadMode.Index, stop)
                .ScanAsync(prefix, keysOnly: false).ConfigureAwait(false))
            {
                bytes.ResetWrittenCount();
                entry.WriteTo(bytes);
                file.Write(bytes.WrittenCount);
                file.Write(bytes.WrittenSpan);
            }
        }
    }

    private IEnumerable<KeyEntry> ReadListed()
    {
        using var file = new BinaryReader(File.OpenRead(path));
        for (long length = file.BaseStream.Length; file.BaseStream.Position < length;)
            yield return KeyEntry.From(KvEntry.Parser.ParseFrom(file.ReadBytes(file.ReadInt32())));
    }
}
