using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>
/// The watch of a caller that may not read the log. It reads the keys that <see cref="ChangeHints"/> names, and yields
/// those that differ from what it saw last. So it reaches the current state, but may omit values in between.
/// </summary>
/// <param name="client">It must read linearizably, or an older value could follow a newer one.</param>
/// <param name="prefix">How the keys begin.</param>
/// <param name="logger">Gets outages.</param>
internal sealed class ConvergingWatch(ChorusClient client, string prefix, ILogger? logger)
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    private readonly Dictionary<string, SeenValue> _seen = [];
    private bool _isUnavailable;

    private string Name => $"The watch of '{prefix}'";

    /// <summary>Yields as <see cref="IKeyValueWatcher"/> does, without cursors.</summary>
    public async IAsyncEnumerable<KeyValueChange<byte[]>> WatchAsync(
        Status status, WatchOptions options, [EnumeratorCancellation] CancellationToken cancellation)
    {
        await using var store = new KeyValueStore(client);
        logger?.WatchesWithoutLog(Name, status.LogRefusal);
        await foreach (KeyValueChange<byte[]> existing in ListAsync(store, cancellation).ConfigureAwait(false))
        {
            if (!options.SkipExisting)
                yield return status.IsSharded ? existing : existing with { Index = 0 };
        }
        options.Started?.Invoke(0);
        using var hints = new ChangeHints(client, new Guid(status.ClusterId.Span), ValueCodec.Prefix(prefix));
        while (true)
        {
            string[]? keys = await hints.TakeAsync(cancellation).ConfigureAwait(false);
            IAsyncEnumerable<KeyValueChange<byte[]>> round =
                keys is null ? ListAsync(store, cancellation) : ReadAsync(store, keys, cancellation);
            IAsyncEnumerator<KeyValueChange<byte[]>> changes = round.GetAsyncEnumerator(cancellation);
            await using (changes.ConfigureAwait(false))
            {
                while (await TryMoveNextAsync(changes).ConfigureAwait(false))
                    yield return changes.Current;
            }
            if (_isUnavailable)
            {
                await Task.Delay(RetryDelay, ClientContext.Of(client).Time, cancellation).ConfigureAwait(false);
                hints.AskForListing();
            }
        }
    }

    // A watch outlasts an outage, but not a refusal.
    private async ValueTask<bool> TryMoveNextAsync(IAsyncEnumerator<KeyValueChange<byte[]>> changes)
    {
        try
        {
            bool hasNext = await changes.MoveNextAsync().ConfigureAwait(false);
            if (_isUnavailable)
                logger?.ChangesAvailable(Name);
            _isUnavailable = false;
            return hasNext;
        }
        catch (ClientException error) when (error.Result is { Code: not Code.BadRequest, IsKeyFault: false })
        {
            if (!_isUnavailable)
                logger?.ChangesUnavailable(Name, error.Message, "It keeps trying");
            _isUnavailable = true;
            return false;
        }
    }

    private async IAsyncEnumerable<KeyValueChange<byte[]>> ListAsync(
        KeyValueStore store, [EnumeratorCancellation] CancellationToken cancellation)
    {
        HashSet<string> missing = [.. _seen.Keys];
        await foreach ((string key, byte[] value, ulong version) in
            store.ListVersionsAsync<byte[]>(prefix, cancellation).ConfigureAwait(false))
        {
            missing.Remove(key);
            if (Compare(key, value, version) is { } change)
                yield return change;
        }
        foreach (string key in missing)
            yield return Compare(key, null, 0)!;
    }

    private async IAsyncEnumerable<KeyValueChange<byte[]>> ReadAsync(
        KeyValueStore store, string[] keys, [EnumeratorCancellation] CancellationToken cancellation)
    {
        KeyEntry?[] entries = await Task
            .WhenAll(keys.Select(key => store.ReadEntryAsync(key, cancellation).AsTask()))
            .ConfigureAwait(false);
        foreach ((string key, KeyEntry? entry) in keys.Zip(entries))
        {
            if (Compare(key, entry?.Value.ToArray(), entry?.Version ?? 0) is { } change)
                yield return change;
        }
    }

    // Notes the state of a key, and returns null if that was known.
    private KeyValueChange<byte[]>? Compare(string key, byte[]? value, ulong version)
    {
        if (value is null)
            return _seen.Remove(key) ? new KeyValueChange<byte[]>(key, null) { IsDelete = true } : null;
        var current = new SeenValue(version, BitConverter.ToUInt128(SHA256.HashData(value)));
        bool isKnown = _seen.TryGetValue(key, out SeenValue last)
            && last.Hash == current.Hash && (last.Version == version || last.Version == 0);
        _seen[key] = current;
        return isKnown ? null : new KeyValueChange<byte[]>(key, value) { Index = version };
    }

    // The version alone would not do: it is 0 until the cluster's first edit, which gives every key one.
    private readonly record struct SeenValue(ulong Version, UInt128 Hash);
}
