using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Kafka.Port;

/// <summary>
/// Ends the lookups of topics early while their group of a sharded store is silent. One request of Kafka may name
/// topics of several groups. If it waited for the store's timeout, a client with a shorter one would never get the
/// response for the healthy topics. Thread-safe.
/// </summary>
/// <param name="client">The way to the store.</param>
internal sealed class ShardLookups(RoutedClient client)
{
    private readonly ConcurrentDictionary<ByteString, GroupSilence> _groups = [];

    /// <summary>The group of a slot; null if the store is not sharded, or the map is not known yet.</summary>
    public ShardGroup? GroupOf(int slot) => client.Router.Routes[slot]?.Group;

    /// <summary>Runs a lookup that throws if its group fails. One in this replica's own group has all its time.
    /// </summary>
    /// <exception cref="ChorusClientException">The lookup has failed, or the group is silent.</exception>
    public ValueTask<T> RunAsync<T>(
        ShardGroup? group, Func<CancellationToken, ValueTask<T>> lookup, CancellationToken cancellation) =>
        IsRemote(group)
            ? _groups.GetOrAdd(group!.ClusterId, _ => new GroupSilence(client.Context.Time))
                .RunAsync(lookup, cancellation)
            : lookup(cancellation);

    /// <summary>The same for a read whose failures are results.</summary>
    public async ValueTask<ClientResult> ReadAsync(
        ShardGroup? group, Func<CancellationToken, ValueTask<ClientResult>> read, CancellationToken cancellation)
    {
        if (!IsRemote(group))
            return await read(cancellation).ConfigureAwait(false);
        try
        {
            return await RunAsync(
                group, async token => (await read(token).ConfigureAwait(false)).EnsureAnswered(), cancellation)
                .ConfigureAwait(false);
        }
        catch (ChorusClientException error)
        {
            return (error as ClientException)?.Result
                ?? new ClientResult(Code.NotLeader, default, 0, $"group {group!.Name}: {error.Message}", "");
        }
    }

    private bool IsRemote(ShardGroup? group) =>
        group is not null && new Guid(group.ClusterId.Span) != client.First.ClusterId;
}

/// <summary>Notices when a group leaves its lookups unanswered, and ends the waits for them. Thread-safe.</summary>
/// <remarks>
/// A lookup goes on after its caller has given up. Its response shows that the group is back, or that it is only slow.
/// </remarks>
internal sealed class GroupSilence(TimeProvider time)
{
    // Longer than an election, and well below the shortest timeouts that Kafka's clients are given.
    private const long PatienceMsMin = 1_000;

    private readonly Lock _lock = new();
    private int _running;
    private long _silentSinceMs;
    private long _patienceMs = PatienceMsMin;

    /// <summary>Runs a lookup, unless the group is silent already.</summary>
    /// <exception cref="ChorusClientException">The lookup has failed, or the group is silent.</exception>
    public async ValueTask<T> RunAsync<T>(Func<CancellationToken, ValueTask<T>> lookup, CancellationToken cancellation)
    {
        lock (_lock)
        {
            if (_running == 0)
                _silentSinceMs = time.NowMs();
            else if (LeftMs() <= 0)
                throw Silent();
            _running++;
        }
        Task<T> running = MeasureAsync(lookup);
        while (!running.IsCompleted)
        {
            long leftMs = LeftMs();
            if (leftMs <= 0 || cancellation.IsCancellationRequested)
            {
                _ = running.ContinueWith(static ended => ended.Exception, TaskScheduler.Default);
                cancellation.ThrowIfCancellationRequested();
                throw Silent();
            }
            await ((Task)running).WaitAsync(TimeSpan.FromMilliseconds(leftMs), time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        return await running.ConfigureAwait(false);
    }

    private static TopicException Silent() => TopicException.Unavailable("the topic's group does not answer");

    private long LeftMs()
    {
        lock (_lock)
            return _silentSinceMs + _patienceMs - time.NowMs();
    }

    private async Task<T> MeasureAsync<T>(Func<CancellationToken, ValueTask<T>> lookup)
    {
        long startMs = time.NowMs();
        try
        {
            T found = await lookup(CancellationToken.None).ConfigureAwait(false);
            lock (_lock)
            {
                _silentSinceMs = time.NowMs();
                _patienceMs = Math.Max(PatienceMsMin, 2 * (_silentSinceMs - startMs));
            }
            return found;
        }
        finally
        {
            lock (_lock)
                _running--;
        }
    }
}
