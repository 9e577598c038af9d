using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using System.Threading.Channels;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Client;

/// <summary>
/// The changes of keys that one or several clusters have committed, each once, in the order of its log: <c>await
/// foreach (KeyChange change in log.ReadAsync(cursor, stop))</c>. Thread-safe; each enumeration is independent.
/// </summary>
/// <remarks>
/// For exactly-once processing, store <see cref="KeyChange.Cursor"/> in the same transaction as the data derived from
/// the change, and resume from it. A sharded store counts as one cluster: any of its groups may be named, the changes
/// of each key are in order, and the last cursor is enough to resume.
/// </remarks>
public sealed class KeyChangeLog
{
    /// <summary>
    /// Bytes of changes buffered for a slow reader, plus at most one fetch. At this limit, fetching pauses.
    /// </summary>
    public const long WaitingBytesMax = 8 << 20;

    /// <summary>
    /// Name of the meter. Its gauge <c>chorus.changes.lag</c> says how many records of a cluster's log are committed
    /// and not read, with the cluster's id as <c>cluster</c>.
    /// </summary>
    public const string MeterName = "Chorus.Client";

    private const string LogRefusalCure = "Use a CURVE key that may follow the log. With a prefix limit, use Client "
        + "watch, a KeyValueWatcher without After, or /watch with a token";

    private const int SilentSecondsMax = 1;
    private const int AskAgainMs = 100;

    private static readonly ConcurrentDictionary<Reading, Reading> Readings = new();
    private static readonly Meter Meter = new(MeterName);

    private readonly ServerList[] _clusters;
    private readonly ILoggerFactory _loggers;

    static KeyChangeLog() => Meter.CreateObservableGauge(
        "chorus.changes.lag",
        () => Readings.Keys.SelectMany(reading => reading.Lags).Select(lag => new Measurement<long>(
            lag.Records, new KeyValuePair<string, object?>("cluster", lag.ClusterId.ToString()))),
        "{record}", "Committed records that a change reader has not read yet.");

    /// <summary>The changes of one cluster.</summary>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, separated by commas.</param>
    /// <param name="loggers">The logger factory; null disables logging.</param>
    public KeyChangeLog(string servers, ILoggerFactory? loggers = null)
        : this([servers], loggers)
    {
    }

    /// <summary>The changes of several clusters.</summary>
    /// <param name="clusters">For each cluster, client addresses of some members, separated by commas.</param>
    /// <param name="loggers">The logger factory; null disables logging.</param>
    public KeyChangeLog(IEnumerable<string> clusters, ILoggerFactory? loggers = null)
        : this([.. clusters.Select(servers => new ServerList(servers))], loggers)
    {
    }

    internal KeyChangeLog(ServerList[] clusters, ILoggerFactory? loggers)
    {
        _clusters = clusters;
        _loggers = loggers ?? NullLoggerFactory.Instance;
    }

    /// <summary>The CURVE keys to connect with; null uses the keyring of the process, if any.</summary>
    public Keyring? Keys { get; init; }

    /// <summary>
    /// How long a read may be unable to deliver before it throws a <see cref="ChangesUnavailableException"/>, or calls
    /// <see cref="Unavailable"/>. Default 20 s. Shards that restart after an outage get that long again to apply their
    /// logs.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">It is not positive.</exception>
    public TimeSpan UnavailableAfter
    {
        get;
        init => field = value > TimeSpan.Zero ? value : throw new ArgumentOutOfRangeException(
            nameof(UnavailableAfter), value, "it must be positive; set Unavailable to keep reading during an outage");
    } = ChangesUnavailableException.DefaultAfter;

    /// <summary>
    /// If set, it is called once for each outage, on any thread, and the read keeps trying instead of throwing.
    /// </summary>
    public Action<ChangesUnavailableException>? Unavailable { get; init; }

    /// <summary>Called after each round of a reading with its outage, or null.</summary>
    internal Action<ChangesUnavailableException?>? RoundEnded { get; init; }

    /// <summary>Reads the changes of one cluster, and waits for new ones until cancelled.</summary>
    /// <param name="cursor">
    /// The cursor of the last change processed; null starts with the first change in the log.
    /// </param>
    /// <param name="cancellation">
    /// Ends the read with an <see cref="OperationCanceledException"/>, never between the changes of one command.
    /// </param>
    /// <exception cref="HistoryGapException">
    /// The next changes are no longer kept: see <see cref="ReadStateAsync"/>.
    /// </exception>
    /// <exception cref="UnknownOutcomeException">
    /// The outcome of a conditional write is unknown: read the key, and resume from the change's cursor.
    /// </exception>
    /// <exception cref="WrongClusterException">
    /// The cursor belongs to another log, or the cluster was restored or replaced during the read.
    /// </exception>
    /// <exception cref="ChangesUnavailableException">See <see cref="UnavailableAfter"/>.</exception>
    /// <exception cref="UnknownCommandException">The servers run a newer version.</exception>
    [OverloadResolutionPriority(1)]
    public IAsyncEnumerable<KeyChange> ReadAsync(
        FeedCursor? cursor = null, CancellationToken cancellation = default) =>
        ReadAsync(cursor is { } one ? [one] : Array.Empty<FeedCursor>(), LogIndex.Zero, cancellation);

    /// <summary>Reads the changes of several clusters, and waits for new ones until cancelled.</summary>
    /// <param name="cursors">
    /// The last cursor of each cluster, in any order. A cluster without a cursor starts with its first change.
    /// </param>
    /// <param name="cancellation">Ends the read with an <see cref="OperationCanceledException"/>.</param>
    public IAsyncEnumerable<KeyChange> ReadAsync(
        IEnumerable<FeedCursor> cursors, CancellationToken cancellation = default) =>
        ReadAsync([.. cursors], LogIndex.Zero, cancellation);

    /// <summary>Reads the changes from a log index on, and waits for new ones until cancelled.</summary>
    /// <param name="index">
    /// The first index to read. In a sharded store it must be an index of the home from before the first move.
    /// </param>
    /// <param name="cancellation">Ends the read with an <see cref="OperationCanceledException"/>.</param>
    public IAsyncEnumerable<KeyChange> ReadFromAsync(ulong index, CancellationToken cancellation = default) =>
        ReadAsync([], new LogIndex(index), cancellation);

    /// <summary>The cursor of the present moment: reading from it yields every later change.</summary>
    /// <param name="cancellation">Cancels the request.</param>
    /// <exception cref="InvalidOperationException">Several clusters were named.</exception>
    /// <exception cref="ChorusClientException">The cluster, or one of its groups, does not answer.</exception>
    public async Task<FeedCursor> ReadEndAsync(CancellationToken cancellation = default)
    {
        if (await FindAllAsync([], cancellation).ConfigureAwait(false) is not [var cluster])
            throw new InvalidOperationException("each cluster has an end of its own: name one cluster or store");
        if (cluster.Store is { } known)
            return known.End;
        await using KvClient client = Connect(cluster);
        ClientResult now = await client.ReadAsync("0"u8.ToArray(), ReadMode.Index, cancellation).ConfigureAwait(false);
        // The replicas that were asked first may have been behind.
        return (await ShardedStore.FindAsync(client.Routed.Groups, cancellation).ConfigureAwait(false))?.End
            ?? new FeedCursor(cluster.Id, new LogIndex(now.EnsureAnswered().Index), 0);
    }

    /// <summary>
    /// Fetches a snapshot of all keys and values, for a reader whose next changes are no longer kept. Replace the data
    /// derived from earlier changes with it, then resume from its cursor. It has the keys of all groups of a store.
    /// </summary>
    /// <param name="gap">The gap that the read reported.</param>
    /// <param name="cancellation">Cancels the scan.</param>
    /// <exception cref="IOException">No member has a snapshot now, or the disk for temporary files failed.</exception>
    public async Task<KeySnapshot> ReadStateAsync(HistoryGapException gap, CancellationToken cancellation = default)
    {
        Cluster[] clusters = await FindAllAsync([], cancellation).ConfigureAwait(false);
        Cluster cluster = clusters.FirstOrDefault(cluster => cluster.Has(gap.ClusterId))
            ?? throw new WrongClusterException(gap.ClusterId);
        if (cluster.Store is not null)
        {
            await using KvClient client = Connect(cluster);
            return await KeySnapshot.ListAsync(client, Keys, cancellation).ConfigureAwait(false);
        }
        return await Task.Factory.StartNew(
            () => KeySnapshot.Fetch(cluster.Id, gap.KeptFrom - 1, cluster.Sources, Keys, cancellation), cancellation,
            TaskCreationOptions.LongRunning, TaskScheduler.Default).ConfigureAwait(false);
    }

    private async IAsyncEnumerable<KeyChange> ReadAsync(
        FeedCursor[] cursors, LogIndex from, [EnumeratorCancellation] CancellationToken cancellation)
    {
        Cluster[] clusters = await FindAllAsync(cursors, cancellation).ConfigureAwait(false);
        foreach (FeedCursor cursor in cursors)
        {
            Cluster cluster = clusters.FirstOrDefault(cluster => cluster.Has(cursor.ClusterId))
                ?? throw new WrongClusterException(cursor.ClusterId);
            if (cluster.Store?.Objection(cursor) is { } objection)
                throw objection;
        }
        var queue = Channel.CreateUnbounded<Arrival>(new UnboundedChannelOptions { SingleReader = true });
        Reading[] readings = [.. clusters.Select(cluster => new Reading(cluster, queue.Writer))];
        try
        {
            foreach (Reading reading in readings)
            {
                int at = Array.FindIndex(cursors, cursor => cursor.ClusterId == reading.ClusterId);
                reading.Begin(at < 0 ? reading.Before(from) : cursors[at], this);
                Readings[reading] = reading;
            }
            while (true)
            {
                Arrival next = await queue.Reader.ReadAsync(cancellation).ConfigureAwait(false);
                foreach (KeyChange change in next.Changes ?? throw next.Error!)
                {
                    next.Reading.Taken(change);
                    yield return change;
                }
            }
        }
        finally
        {
            foreach (Reading reading in readings)
            {
                Readings.TryRemove(reading, out _);
                reading.Dispose();
            }
        }
    }

    // One that is named twice is read once.
    private async Task<Cluster[]> FindAllAsync(FeedCursor[] cursors, CancellationToken cancellation)
    {
        Cluster[] found = await Task.WhenAll(_clusters.Select(servers => FindAsync(servers, cursors, cancellation)))
            .ConfigureAwait(false);
        return [.. found.DistinctBy(cluster => cluster.Id)];
    }

    // The servers know where each member publishes its log, and to which cluster it belongs.
    private async Task<Cluster> FindAsync(ServerList list, FeedCursor[] cursors, CancellationToken cancellation)
    {
        var options = new ChorusClientOptions
        {
            Servers = [list.Listed],
            Keys = Keys,
            Timeout = TimeSpan.FromSeconds(SilentSecondsMax),
            WaitsForSlowLinks = true,
            ThrowsWhenCancelled = true,
        };
        await using var client = new ChorusClient(options);
        long start = Stopwatch.GetTimestamp();
        // Apart from the start, so that an outage does not use up the time that restarted replicas need.
        long? disagreeSince = null;
        for (bool isReported = false; ; await Task.Delay(AskAgainMs, cancellation).ConfigureAwait(false))
        {
            string servers = await list.FindAsync(Keys, cancellation).ConfigureAwait(false);
            ClientResult[] answers = await Task.WhenAll(servers.Split(',').Select(
                server => client.AskStatusAsync(server, cancellation).AsTask())).ConfigureAwait(false);
            Status[] found =
            [
                .. answers.Where(answer => answer.IsOk).Select(answer => Status.Parser.ParseFrom(answer.Payload.Span))
                    .Where(status => status.ClusterId.Length == 16),
            ];
            if (Array.Find(found, status => status.LogRefusal.Length > 0) is { } refused)
                throw new ChangesUnavailableException(refused.LogRefusal, LogRefusalCure);
            bool isSharded = found.Any(status => status.IsSharded);
            ChangesUnavailableException? outage = null;
            if (found.Length > 0)
            {
                var id = new Guid(found[0].ClusterId.Span);
                Guid storeId = ShardSummaries.StoreOf(found[0]);
                if (found.Any(status => new Guid(status.ClusterId.Span) != id
                    && (storeId == Guid.Empty || ShardSummaries.StoreOf(status) != storeId)))
                {
                    // A replica that does not know its store yet looks like one of another cluster.
                    bool mayBeOneStore = found.Any(status => status.MayBeSharded)
                        && found.Any(status => !status.IsSharded)
                        && !await IsAnyUnshardedAsync(client, found, cancellation).ConfigureAwait(false);
                    disagreeSince ??= Stopwatch.GetTimestamp();
                    if (mayBeOneStore && Stopwatch.GetElapsedTime(disagreeSince.Value) < UnavailableAfter)
                        continue;
                    throw new ArgumentException(
                        $"{servers} belong to different clusters: list servers of one cluster only"
                            + (mayBeOneStore ? $". {ShardSummaries.RestartCure}" : ""));
                }
                list.Learn(found[0]);
                if (!isSharded && !found.All(status => status.MayBeSharded)
                    && !cursors.Any(cursor => cursor.Others is not null && cursor.In(id) is not null))
                    return new Cluster(id, servers, SourcesOf(found));
                try
                {
                    await using ChorusClient? wider =
                        servers == list.Listed ? null : new ChorusClient(options with { Servers = [servers] });
                    IShardNetwork groups = (wider ?? client).Routed.Groups;
                    if (await ShardedStore.FindAsync(groups, cancellation).ConfigureAwait(false) is { } store)
                        return new Cluster(store.Id, servers, ShardedStore.SourcesOf(store.Layout.Home), store);
                    if (!isSharded)
                        return new Cluster(id, servers, SourcesOf(found));
                }
                catch (ChorusClientException error)
                {
                    outage = error as ChangesUnavailableException
                        ?? new ChangesUnavailableException(error.Message, "Client status shows the members");
                }
            }
            disagreeSince = null;
            if (isReported || Stopwatch.GetElapsedTime(start) < UnavailableAfter)
                continue;
            isReported = true;
            Report(outage ?? Explain(servers, answers));
        }
    }

    // A follower's log may end before the sharding, so only its leader can tell that a cluster is no group of a store.
    private static async Task<bool> IsAnyUnshardedAsync(
        ChorusClient client, Status[] found, CancellationToken cancellation)
    {
        foreach (Status status in found.Where(status => !status.IsSharded))
        {
            if (status.Members.FirstOrDefault(one => one.Member.Id == status.Leader)?.Member is not { } member)
                continue;
            ClientResult answer = await client.AskStatusAsync(member.ClientAddress, cancellation).ConfigureAwait(false);
            if (answer.IsOk && Status.Parser.ParseFrom(answer.Payload.Span) is { MayBeSharded: false } leader
                && leader.ClusterId == status.ClusterId)
                return true;
        }
        return false;
    }

    private KvClient Connect(Cluster cluster) =>
        new(new ChorusClientOptions { Servers = [cluster.Servers], Keys = Keys });

    // A failed handshake says more than silence does.
    private static ChangesUnavailableException Explain(string servers, ClientResult[] answers) =>
        answers.FirstOrDefault(answer => answer.Code == Code.BadRequest) is { Code: Code.BadRequest } refusal
            ? new ChangesUnavailableException(refusal.Message, refusal.Cure)
            : new ChangesUnavailableException(
                $"no member of a cluster answers at {servers}",
                "Check that the replicas are running and that these are their client addresses");

    private void Report(ChangesUnavailableException outage) => (Unavailable ?? throw outage)(outage);

    /// <summary>The nodes that have answered, and the members that they name.</summary>
    internal static FollowSource[] SourcesOf(params Status[] found) =>
    [
        .. found.Select(status => new FollowSource(status.Id, status.FeedAddress, status.TransferAddress, false))
            .Concat(found.SelectMany(status => status.Members)
                .Select(status => SubscriptionDiagnosis.SourceOf(status.Member)))
            .Where(source => source.FeedAddress.Length > 0)
            .DistinctBy(source => source.FeedAddress),
    ];

    private sealed record Cluster(Guid Id, string Servers, FollowSource[] Sources, ShardedStore? Store = null)
    {
        public bool Has(Guid clusterId) => Store?.Has(clusterId) ?? clusterId == Id;
    }

    private readonly record struct Arrival(Reading Reading, KeyChange[]? Changes, Exception? Error);

    /// <summary>The subscription to one cluster, and how far its changes were read.</summary>
    private sealed class Reading(Cluster cluster, ChannelWriter<Arrival> queue) : IDisposable
    {
        private const int BytesBeside = 256;

        private StoreSubscription? _subscription;
        private long _waitingBytes;
        private FeedCursor _start;
        private volatile KeyChange? _taken;

        public Guid ClusterId => cluster.Id;

        public IEnumerable<(Guid ClusterId, long Records)> Lags => _subscription!.Statuses.Select(log =>
        {
            LogIndex read = Volatile.Read(ref _waitingBytes) == 0
                ? log.Status.Position
                : (_taken?.Cursor ?? _start).In(log.ClusterId)?.Index ?? LogIndex.Zero;
            return (log.ClusterId, Math.Max(0, (long)(log.Status.Commit.Value - read.Value)));
        });

        public FeedCursor Before(LogIndex from)
        {
            var cursor = new FeedCursor(cluster.Id, from == LogIndex.Zero ? from : from.Previous, 0);
            return cluster.Store?.Objection(cursor) is { } objection ? throw objection : cursor;
        }

        public void Begin(FeedCursor cursor, KeyChangeLog log)
        {
            var options = new LogSubscriptionOptions
            {
                Sources = cluster.Sources,
                IsClusterUp = cluster.Store is null,
                Cursor = _start = cursor,
                Keys = log.Keys,
                Unavailable = log.Report,
                UnavailableAfter = log.UnavailableAfter,
                RoundEnded = log.RoundEnded,
                HasRoom = () => Volatile.Read(ref _waitingBytes) < WaitingBytesMax,
                Name = "changes",
                Loggers = log._loggers,
            };
            _subscription = new StoreSubscription(options, cluster.Store?.Layout, Arrived);
            _subscription.Completion.ContinueWith(
                ended => End(ended.Exception!.InnerException!), CancellationToken.None,
                TaskContinuationOptions.OnlyOnFaulted, TaskScheduler.Default);
        }

        public void Taken(KeyChange change)
        {
            _taken = change;
            long left = Interlocked.Add(ref _waitingBytes, -BytesOf(change));
            if (left < WaitingBytesMax && left + BytesOf(change) >= WaitingBytesMax)
                _subscription!.GoOn();
        }

        public void Dispose() => _subscription?.Dispose();

        private static long BytesOf(KeyChange change) => BytesBeside + change.Key.Length + change.Value.Length;

        private void Arrived(ChangeRecord record)
        {
            if (record.Changes is not [_, ..] changes)
                return;
            if (!record.IsCertain)
            {
                End(new UnknownOutcomeException(changes[^1]) { Changes = changes });
                return;
            }
            Interlocked.Add(ref _waitingBytes, changes.Sum(BytesOf));
            queue.TryWrite(new Arrival(this, changes, null));
        }

        private void End(Exception error) => queue.TryWrite(new Arrival(this, null, error));
    }
}

/// <summary>Changes that a reader has not read are no longer kept by any member.</summary>
/// <param name="clusterId">The cluster.</param>
/// <param name="gap">The gap that the read reported.</param>
public sealed class HistoryGapException(Guid clusterId, FollowerGap gap) : ChorusClientException(
    $"the log of cluster {clusterId} is no longer kept from index {gap.LostFrom} to {gap.KeptFrom.Previous}. Fetch the "
        + $"state that replaces it with {nameof(KeyChangeLog)}.{nameof(KeyChangeLog.ReadStateAsync)}")
{
    /// <summary>The cluster.</summary>
    public Guid ClusterId => clusterId;

    /// <summary>First index that is lost.</summary>
    public ulong LostFrom => gap.LostFrom.Value;

    /// <summary>First index that is still kept.</summary>
    public ulong KeptFrom => gap.KeptFrom.Value;
}
