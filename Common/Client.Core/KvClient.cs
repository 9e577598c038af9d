using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>
/// A client of Kvstore and DiskStorage: <c>await using var kv = new KvClient("host:11000,host:11001");</c>. Keys and
/// values are bytes, or text in UTF-8. Thread-safe; one is enough for a process.
/// </summary>
/// <remarks>
/// A missing key, a condition that does not hold and an unknown outcome are results, not exceptions. <see
/// cref="ClientResult.EnsureAnswered"/> throws where the cluster has not answered.
/// </remarks>
public sealed class KvClient : IAsyncDisposable, IDisposable
{
    private static readonly UTF8Encoding StrictUtf8 = new(false, throwOnInvalidBytes: true);

    private readonly bool _isOwner;

    /// <summary>
    /// Uses a client that somebody else disposes of. A call that is cancelled ends as that client's options say.
    /// </summary>
    /// <param name="client">The client to use; not disposed here.</param>
    public KvClient(ChorusClient client) => Client = client;

    /// <summary>
    /// Starts a client; connects in the background. A call that is cancelled throws an <see
    /// cref="OperationCanceledException"/>; a write that was sent before may have been applied.
    /// </summary>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, with commas between.</param>
    /// <param name="logger">Where lines about connections, leader and session go; null: nowhere.</param>
    /// <exception cref="FormatException">An address is none; the message says why.</exception>
    public KvClient(string servers, ILogger? logger = null)
        : this(new ChorusClientOptions { Servers = [servers] }, logger)
    {
    }

    /// <summary>Starts a client with options, as they may come from configuration; otherwise the same.</summary>
    /// <param name="options">The servers at least.</param>
    /// <param name="logger">Where lines about connections, leader and session go; null: nowhere.</param>
    /// <exception cref="FormatException">An address is none; the message says why.</exception>
    /// <exception cref="ArgumentException">There is no server.</exception>
    public KvClient(ChorusClientOptions options, ILogger? logger = null)
        : this(new ChorusClient(options with { ThrowsWhenCancelled = true }, logger)) => _isOwner = true;

    /// <summary>The client below: the leader, the status of nodes, changes of the members.</summary>
    public ChorusClient Client { get; }

    /// <summary>Ends the client, unless it was handed in.</summary>
    public ValueTask DisposeAsync() => _isOwner ? Client.DisposeAsync() : ValueTask.CompletedTask;

    /// <summary>The same, for owners that cannot wait otherwise: blocks for up to a fifth of a second.</summary>
    public void Dispose()
    {
        if (_isOwner)
            Client.Dispose();
    }

    /// <summary>Reads a key, linearizably. <see cref="Code.NotFound"/> when it does not exist.</summary>
    public ValueTask<ClientResult> GetAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default) =>
        Client.ReadAsync(Encode(KvCommand.Types.Operation.Get, key, default), cancellation);

    /// <summary>Sets a key.</summary>
    public ValueTask<ClientResult> SetAsync(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, CancellationToken cancellation = default) =>
        Client.WriteAsync(Encode(KvCommand.Types.Operation.Set, key, value), cancellation);

    /// <summary>Removes a key. <see cref="Code.NotFound"/> when it did not exist.</summary>
    public ValueTask<ClientResult> DeleteAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default) =>
        Client.WriteAsync(Encode(KvCommand.Types.Operation.Delete, key, default), cancellation);

    /// <summary>
    /// Sets a key if its value is an expected one; otherwise <see cref="Code.ConditionFailed"/>, with what stands
    /// there.
    /// </summary>
    /// <param name="key">The key.</param>
    /// <param name="expected">What must stand there, perhaps an empty value; null: nothing must.</param>
    /// <param name="value">What to set.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> CompareAndSetAsync(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte>? expected, ReadOnlyMemory<byte> value,
        CancellationToken cancellation = default) =>
        Client.WriteAsync(EncodeCompareAndSet(key, expected, value), cancellation);

    /// <summary>The same for an array, of which the compiler would otherwise make an empty value where it is null.
    /// </summary>
    public ValueTask<ClientResult> CompareAndSetAsync(
        ReadOnlyMemory<byte> key, byte[]? expected, ReadOnlyMemory<byte> value,
        CancellationToken cancellation = default) =>
        CompareAndSetAsync(key, Optional(expected), value, cancellation);

    /// <summary>
    /// Sets a key that does not exist; otherwise <see cref="Code.ConditionFailed"/>, with what stands there.
    /// </summary>
    public ValueTask<ClientResult> SetIfAbsentAsync(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, CancellationToken cancellation = default) =>
        CompareAndSetAsync(key, (ReadOnlyMemory<byte>?)null, value, cancellation);

    /// <summary>
    /// Adds to a number in decimal, none counting as 0, and tells the sum; <see cref="Code.ConditionFailed"/> where
    /// something else stands there.
    /// </summary>
    public ValueTask<ClientResult> IncrementAsync(
        ReadOnlyMemory<byte> key, long delta = 1, CancellationToken cancellation = default) =>
        Client.WriteAsync(EncodeIncrement(key, delta), cancellation);

    /// <summary>
    /// Changes a key if the conditions hold. <see cref="Code.NotFound"/>: it must exist, and does not; <see
    /// cref="Code.ConditionFailed"/>: <see cref="KeyEntry.Of"/> tells what is there. <see cref="ClientResult.Index"/>
    /// is the version of the value that was written. Kvstore only.
    /// </summary>
    public ValueTask<ClientResult> EditAsync(KeyEdit edit, CancellationToken cancellation = default) =>
        Client.WriteAsync(KeyEdit.Encode([edit]), cancellation);

    /// <summary>
    /// Puts, removes and checks several keys at once: all, or none where a condition does not hold. Then <see
    /// cref="KeyEntry.Of"/> names the first such key, and what is there. Kvstore only.
    /// </summary>
    /// <param name="edits">1 to 128.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> EditAsync(
        IReadOnlyList<KeyEdit> edits, CancellationToken cancellation = default) =>
        Client.WriteAsync(KeyEdit.Encode(edits), cancellation);

    /// <summary>
    /// Has the cluster count versions, if it does not yet: from then on, <see cref="ClientResult.Index"/> of any write
    /// is the version of its value. Changes nothing else. Needs Chorus 0.2.0 on all members; Kvstore only.
    /// </summary>
    public ValueTask<ClientResult> BeginVersionsAsync(CancellationToken cancellation = default) =>
        EditAsync(new KeyEdit("versions"u8.ToArray(), KvEdit.Check), cancellation);

    /// <summary>
    /// Reads a key with what belongs to its value, linearizably: <see cref="KeyEntry.Of"/> tells it. Kvstore only.
    /// </summary>
    /// <param name="key">The key.</param>
    /// <param name="needsVersion">
    /// Whether a version is needed. A cluster begins to count them when it is first asked, and needs Chorus 0.2.0 on
    /// all members for it.
    /// </param>
    /// <param name="cancellation">Ends the wait.</param>
    public async ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> key, bool needsVersion = true, CancellationToken cancellation = default)
    {
        byte[] query = Encode(KvCommand.Types.Operation.Read, key, default);
        ClientResult result = await Client.ReadAsync(query, cancellation).ConfigureAwait(false);
        if (!needsVersion || !result.IsOk || KeyEntry.Of(result) is not { Version: 0 })
            return result;
        ClientResult begun = await BeginVersionsAsync(cancellation).ConfigureAwait(false);
        return begun.IsOk ? await Client.ReadAsync(query, cancellation).ConfigureAwait(false) : begun;
    }

    /// <summary>
    /// Reads a key with what belongs to its value, as <see cref="KeyEntry.Of"/> tells it. Kvstore only.
    /// </summary>
    /// <param name="key">The key.</param>
    /// <param name="reads">How it is answered; all but <see cref="ReadMode.Stale"/> are linearizable.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> key, ReadMode reads, CancellationToken cancellation = default)
    {
        byte[] query = Encode(KvCommand.Types.Operation.Read, key, default);
        return reads == ReadMode.Server
            ? Client.ReadAsync(query, cancellation)
            : Client.ReadAsync(query, reads, cancellation);
    }

    /// <summary>
    /// Reads several keys at one index of the log, so that no transaction shows in part. Needs Kvstore 0.3.0.
    /// </summary>
    /// <param name="keys">Up to 10,000, which have at most 16 MiB with their values.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="ArgumentException">There is no key.</exception>
    /// <exception cref="ClientException">The cluster has not answered, or has refused the read.</exception>
    public ValueTask<KeyReads> ReadManyAsync(
        IReadOnlyList<ReadOnlyMemory<byte>> keys, CancellationToken cancellation = default)
    {
        ArgumentOutOfRangeException.ThrowIfZero(keys.Count);
        return Queries(ReadMode.Server, cancellation).ReadManyAsync(keys);
    }

    /// <summary>The same for keys that are text.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<KeyReads> ReadManyAsync(IReadOnlyList<string> keys, CancellationToken cancellation = default) =>
        ReadManyAsync([.. keys.Select(key => (ReadOnlyMemory<byte>)Bytes(key))], cancellation);

    /// <summary>Reads a page of keys, in the order of their bytes and at one index of the log. Kvstore only.</summary>
    /// <param name="listing">Which keys; for a further page, <see cref="KeyPage.Next"/>.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="ArgumentOutOfRangeException">The limit is not between 1 and 10,000.</exception>
    /// <exception cref="ClientException">The cluster has not answered.</exception>
    public ValueTask<KeyPage> ListAsync(KeyListing listing, CancellationToken cancellation = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(listing.Limit, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(listing.Limit, KvListing.EntriesMax);
        return Queries(listing.Reads, cancellation).ListAsync(listing);
    }

    /// <summary>
    /// Goes through the keys that begin with some bytes, page by page, in the order of their bytes (from a server of
    /// 0.2.0 in no order). No key comes twice, and none is missed that exists all the time, also over a fail-over.
    /// Kvstore only.
    /// </summary>
    /// <param name="prefix">How they begin; empty: all keys.</param>
    /// <param name="keysOnly">Whether the values are left out.</param>
    /// <param name="cancellation">Ends it.</param>
    /// <exception cref="ClientException">The cluster has not answered.</exception>
    public async IAsyncEnumerable<KeyEntry> ScanAsync(
        ReadOnlyMemory<byte> prefix, bool keysOnly = false,
        [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        await foreach (KvEntry entry in Queries(ReadMode.Server, cancellation)
            .ScanAsync(prefix, keysOnly, sortsOldServers: false).ConfigureAwait(false))
            yield return KeyEntry.From(entry);
    }

    /// <summary>Reads a key, linearizably. <see cref="ClientResult.Text"/> is its value.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> GetAsync(string key, CancellationToken cancellation = default) =>
        GetAsync(Bytes(key), cancellation);

    /// <summary>Sets a key to a text.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> SetAsync(string key, string value, CancellationToken cancellation = default) =>
        SetAsync(Bytes(key), Bytes(value), cancellation);

    /// <summary>Sets a key to bytes.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> SetAsync(
        string key, ReadOnlyMemory<byte> value, CancellationToken cancellation = default) =>
        SetAsync(Bytes(key), value, cancellation);

    /// <summary>Removes a key. <see cref="Code.NotFound"/> when it did not exist.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> DeleteAsync(string key, CancellationToken cancellation = default) =>
        DeleteAsync(Bytes(key), cancellation);

    /// <summary>Sets a key to a text if an expected one stands there; null: nothing must.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> CompareAndSetAsync(
        string key, string? expected, string value, CancellationToken cancellation = default) =>
        CompareAndSetAsync(Bytes(key), expected is null ? null : Bytes(expected), Bytes(value), cancellation);

    /// <summary>Sets a key to bytes if expected ones stand there; null: nothing must.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> CompareAndSetAsync(
        string key, byte[]? expected, ReadOnlyMemory<byte> value, CancellationToken cancellation = default) =>
        CompareAndSetAsync(Bytes(key), expected, value, cancellation);

    /// <summary>Sets a key that does not exist to a text.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> SetIfAbsentAsync(
        string key, string value, CancellationToken cancellation = default) =>
        SetIfAbsentAsync(Bytes(key), Bytes(value), cancellation);

    /// <summary>Sets a key that does not exist to bytes.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> SetIfAbsentAsync(
        string key, ReadOnlyMemory<byte> value, CancellationToken cancellation = default) =>
        SetIfAbsentAsync(Bytes(key), value, cancellation);

    /// <summary>Adds to a number, none counting as 0; <see cref="ClientResult.Number"/> is the sum.</summary>
    [OverloadResolutionPriority(-1)]
    public ValueTask<ClientResult> IncrementAsync(
        string key, long delta = 1, CancellationToken cancellation = default) =>
        IncrementAsync(Bytes(key), delta, cancellation);

    /// <summary>The bytes of a compare-and-set.</summary>
    public static byte[] EncodeCompareAndSet(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte>? expected, ReadOnlyMemory<byte> value)
    {
        var output = new ArrayBufferWriter<byte>(key.Length + value.Length + (expected?.Length ?? 0) + 32);
        KvCommandView.WriteCompareAndSet(
            output, key.Span, expected is not null, (expected ?? default).Span, value.Span);
        return output.WrittenSpan.ToArray();
    }

    /// <summary>The bytes of a compare-and-set that expects an array, or nothing where that is null.</summary>
    public static byte[] EncodeCompareAndSet(
        ReadOnlyMemory<byte> key, byte[]? expected, ReadOnlyMemory<byte> value) =>
        EncodeCompareAndSet(key, Optional(expected), value);

    /// <summary>The bytes of edits that are made together, all or none.</summary>
    /// <param name="edits">1 to 128.</param>
    public static byte[] EncodeEdits(IReadOnlyList<KeyEdit> edits) => KeyEdit.Encode(edits);

    /// <summary>The bytes of an increment.</summary>
    public static byte[] EncodeIncrement(ReadOnlyMemory<byte> key, long delta)
    {
        var output = new ArrayBufferWriter<byte>(key.Length + 32);
        KvCommandView.WriteIncrement(output, key.Span, delta);
        return output.WrittenSpan.ToArray();
    }

    /// <summary>The bytes of a command.</summary>
    public static byte[] Encode(
        KvCommand.Types.Operation operation, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) =>
        new KvCommand
        {
            Operation = operation,
            Key = UnsafeByteOperations.UnsafeWrap(key),
            Value = UnsafeByteOperations.UnsafeWrap(value),
        }.ToByteArray();

    internal KeyQueries Queries(ReadMode reads, CancellationToken cancellation) => new(
        query => reads == ReadMode.Server
            ? Client.ReadAsync(query, cancellation)
            : Client.ReadAsync(query, reads, cancellation),
        failure => new ClientException(failure));

    // Text that has no bytes would otherwise become the key of another text that has none.
    private static byte[] Bytes(string text) => StrictUtf8.GetBytes(text);

    // A conditional expression would have the type of its array, and null become an empty value.
    private static ReadOnlyMemory<byte>? Optional(byte[]? value)
    {
        if (value is null)
            return null;
        return value;
    }
}
