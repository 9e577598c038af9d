using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using System.Threading.Channels;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Client;

/// <summary>
/// The changes of keys that one or several clusters have committed, each once, in the order of its log: <c>await
/// foreach (KeyChange change in log.ReadAsync(cursor, stop))</c>. Thread-safe; each reading is one of its own.
/// </summary>
/// <remarks>
/// Exactly once needs the reader's help: it stores <see cref="KeyChange.Cursor"/> with what it makes of the change, in
/// one transaction, and begins there the next time.
/// </remarks>
public sealed class KeyChangeLog
{
    /// <summary>
    /// So many bytes of changes, and one fetch more, wait for a slow reader. Then no more are taken from the cluster.
    /// </summary>
    public const long WaitingBytesMax = 8 << 20;

    /// <summary>
    /// Name of the meter. Its gauge <c>chorus.changes.lag</c> says how many records of a cluster's log are committed
    /// and not read, with the cluster's id as <c>cluster</c>.
    /// </summary>
    public const string MeterName = "Chorus.Client";

    private const int SilentSecondsMax = 1;

    private static readonly ConcurrentDictionary<Reading, Reading> Readings = new();
    private static readonly Meter Meter = new(MeterName);

    private readonly string[] _clusters;
    private readonly ILoggerFactory _loggers;

    static KeyChangeLog() => Meter.CreateObservableGauge(
        "chorus.changes.lag",
        () => Readings.Keys.Select(reading => new Measurement<long>(
            reading.Lag, new KeyValuePair<string, object?>("cluster", reading.ClusterId.ToString()))),
        "{record}", "Committed records that a reader of changes has not come to.");

    /// <summary>The changes of one cluster.</summary>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, with commas between.</param>
    /// <param name="loggers">Where lines go; null: nowhere.</param>
    public KeyChangeLog(string servers, ILoggerFactory? loggers = null)
        : this([servers], loggers)
    {
    }

    /// <summary>The changes of several clusters.</summary>
    /// <param name="clusters">For each of them client addresses of some members, with commas between.</param>
    /// <param name="loggers">Where lines go; null: nowhere.</param>
    public KeyChangeLog(IEnumerable<string> clusters, ILoggerFactory? loggers = null) =>
        (_clusters, _loggers) = ([.. clusters], loggers ?? NullLoggerFactory.Instance);

    /// <summary>Reads the changes of one cluster, and goes on as they come, until it is cancelled.</summary>
    /// <param name="cursor">Of the last change that was taken; null: begins with the first of all.</param>
    /// <param name="cancellation">Ends it with an <see cref="OperationCanceledException"/>.</param>
    /// <exception cref="HistoryGapException">
    /// What comes next is no longer kept: see <see cref="ReadStateAsync"/>.
    /// </exception>
    /// <exception cref="UnknownOutcomeException">
    /// Nobody can tell whether a conditional write took place: read the key, and begin behind its cursor.
    /// </exception>
    /// <exception cref="WrongClusterException">The cursor is of another cluster.</exception>
    [OverloadResolutionPriority(1)]
    public IAsyncEnumerable<KeyChange> ReadAsync(
        FeedCursor? cursor = null, CancellationToken cancellation = default) =>
        ReadAsync(cursor is { } one ? [one] : Array.Empty<FeedCursor>(), LogIndex.Zero, cancellation);

    /// <summary>Reads the changes of several clusters; otherwise the same.</summary>
    /// <param name="cursors">
    /// For each cluster that of its last change, in any order. One without a cursor begins with its first change.
    /// </param>
    /// <param name="cancellation">Ends it with an <see cref="OperationCanceledException"/>.</param>
    public IAsyncEnumerable<KeyChange> ReadAsync(
        IEnumerable<FeedCursor> cursors, CancellationToken cancellation = default) =>
        ReadAsync([.. cursors], LogIndex.Zero, cancellation);

    /// <summary>Reads the changes from an index of the log on; otherwise the same.</summary>
    /// <param name="index">The first index that may hold one.</param>
    /// <param name="cancellation">Ends it with an <see cref="OperationCanceledException"/>.</param>
    public IAsyncEnumerable<KeyChange> ReadFromAsync(ulong index, CancellationToken cancellation = default) =>
        ReadAsync([], new LogIndex(index), cancellation);

    /// <summary>
    /// Fetches the state that replaces a history which is no longer kept: all keys and values as of one index. What
    /// was made of earlier changes is to be replaced by it; then the reading goes on behind its cursor.
    /// </summary>
    /// <param name="gap">What is missing.</param>
    /// <param name="cancellation">Ends it.</param>
    /// <exception cref="IOException">No member has a snapshot now, or the disk for temporary files failed.</exception>
    public async Task<KeySnapshot> ReadStateAsync(HistoryGapException gap, CancellationToken cancellation = default)
    {
        Cluster[] clusters = await FindAllAsync(cancellation).ConfigureAwait(false);
        Cluster cluster = clusters.FirstOrDefault(cluster => cluster.Id == gap.ClusterId)
            ?? throw new WrongClusterException(gap.ClusterId);
        return await Task.Factory.StartNew(
            () => KeySnapshot.Fetch(cluster.Id, gap.KeptFrom - 1, cluster.Sources, cancellation), cancellation,
            TaskCreationOptions.LongRunning, TaskScheduler.Default).ConfigureAwait(false);
    }

    private async IAsyncEnumerable<KeyChange> ReadAsync(
        FeedCursor[] cursors, LogIndex from, [EnumeratorCancellation] CancellationToken cancellation)
    {
        Cluster[] clusters = await FindAllAsync(cancellation).ConfigureAwait(false);
        foreach (FeedCursor cursor in cursors)
        {
            if (!clusters.Any(cluster => cluster.Id == cursor.ClusterId))
                throw new WrongClusterException(cursor.ClusterId);
        }
        var queue = Channel.CreateUnbounded<Arrival>(new UnboundedChannelOptions { SingleReader = true });
        Reading[] readings = [.. clusters.Select(cluster => new Reading(cluster, queue.Writer))];
        try
        {
            foreach (Reading reading in readings)
            {
                int at = Array.FindIndex(cursors, cursor => cursor.ClusterId == reading.ClusterId);
                reading.Begin(at < 0 ? null : cursors[at], from, _loggers);
                Readings[reading] = reading;
            }
            while (true)
            {
                Arrival next = await queue.Reader.ReadAsync(cancellation).ConfigureAwait(false);
                // Another member that keeps more may not have been heard yet.
                if (next.Error is HistoryGapException
                    && !await next.Reading.StaysInGapAsync(cancellation).ConfigureAwait(false))
                    continue;
                if (next.Change is null)
                    throw next.Error!;
                next.Reading.Taken(next.Change);
                yield return next.Change;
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
    private async Task<Cluster[]> FindAllAsync(CancellationToken cancellation)
    {
        Cluster[] found = await Task.WhenAll(_clusters.Select(servers => FindAsync(servers, cancellation)))
            .ConfigureAwait(false);
        return [.. found.DistinctBy(cluster => cluster.Id)];
    }

    // The servers know where each member publishes its log, and to which cluster it belongs.
    private static async Task<Cluster> FindAsync(string servers, CancellationToken cancellation)
    {
        var options = new ChorusClientOptions
        {
            Servers = [servers],
            Timeout = TimeSpan.FromSeconds(SilentSecondsMax),
            ThrowsWhenCancelled = true,
        };
        await using var client = new ChorusClient(options);
        while (true)
        {
            Status?[] answers = await Task.WhenAll(
                servers.Split(',').Select(server => client.StatusAsync(server, cancellation))).ConfigureAwait(false);
            Status[] found = [.. answers.OfType<Status>().Where(status => status.ClusterId.Length == 16)];
            if (found.Length == 0)
                continue;
            var id = new Guid(found[0].ClusterId.Span);
            if (found.Any(status => new Guid(status.ClusterId.Span) != id))
                throw new ArgumentException($"{servers} belong to different clusters: name each cluster by itself");
            return new Cluster(id, SourcesOf(found));
        }
    }

    private static FollowSource[] SourcesOf(Status[] found) =>
    [
        .. found.Select(status => new FollowSource(status.Id, status.FeedAddress, status.TransferAddress, false))
            .Concat(found.SelectMany(status => status.Members).Select(status => status.Member).Select(
                member => new FollowSource(
                    member.Id, MemberAddresses.FeedOf(member), MemberAddresses.TransferOf(member),
                    member.Kind == Protocol.Member.Types.Kind.Observer)))
            .Where(source => source.FeedAddress.Length > 0)
            .DistinctBy(source => source.FeedAddress),
    ];

    private sealed record Cluster(Guid Id, FollowSource[] Sources);

    private readonly record struct Arrival(Reading Reading, KeyChange? Change, Exception? Error);

    /// <summary>The subscription to one cluster, and how far its changes were read.</summary>
    private sealed class Reading(Cluster cluster, ChannelWriter<Arrival> queue) : IDisposable
    {
        private const int BytesBeside = 256;
        private const int GapPatienceMs = 1_000;

        private LogSubscription? _subscription;
        private long _waitingBytes;
        private ulong _arrived;
        private ulong _taken;

        public Guid ClusterId => cluster.Id;

        public long Lag
        {
            get
            {
                if (_subscription?.Status is not { } status)
                    return 0;
                ulong taken = Volatile.Read(ref _taken);
                ulong read = taken == Volatile.Read(ref _arrived) ? Math.Max(taken, status.Position.Value) : taken;
                return Math.Max(0, (long)(status.Commit.Value - read));
            }
        }

        public void Begin(FeedCursor? cursor, LogIndex from, ILoggerFactory loggers)
        {
            var options = new LogSubscriptionOptions
            {
                Sources = cluster.Sources,
                Cursor = cursor ?? new FeedCursor(cluster.Id, LogIndex.Zero, 0),
                From = from,
                AcceptsGap = gap =>
                {
                    End(new HistoryGapException(cluster.Id, gap));
                    return false;
                },
                UnknownOutcome = change => End(new UnknownOutcomeException(change)),
                HasRoom = () => Volatile.Read(ref _waitingBytes) < WaitingBytesMax,
                Name = "changes",
                Loggers = loggers,
            };
            _subscription = new LogSubscription(options, Arrived);
            _subscription.Completion.ContinueWith(
                ended => End(ended.Exception!.InnerException!), CancellationToken.None,
                TaskContinuationOptions.OnlyOnFaulted, TaskScheduler.Default);
        }

        public void Taken(KeyChange change)
        {
            Volatile.Write(ref _taken, change.Index);
            long left = Interlocked.Add(ref _waitingBytes, -BytesOf(change));
            if (left < WaitingBytesMax && left + BytesOf(change) >= WaitingBytesMax)
                _subscription!.GoOn();
        }

        public async Task<bool> StaysInGapAsync(CancellationToken cancellation)
        {
            await Task.Delay(GapPatienceMs, cancellation).ConfigureAwait(false);
            return _subscription!.Status.State == FollowerState.Gap;
        }

        public void Dispose() => _subscription?.Dispose();

        private static long BytesOf(KeyChange change) => BytesBeside + change.Key.Length + change.Value.Length;

        private void Arrived(KeyChange change)
        {
            Interlocked.Add(ref _waitingBytes, BytesOf(change));
            Volatile.Write(ref _arrived, change.Index);
            queue.TryWrite(new Arrival(this, change, null));
        }

        private void End(Exception error) => queue.TryWrite(new Arrival(this, null, error));
    }
}

/// <summary>Changes that a reader has not taken are no longer kept by any member.</summary>
/// <param name="clusterId">The cluster.</param>
/// <param name="gap">What is missing.</param>
public sealed class HistoryGapException(Guid clusterId, FollowerGap gap) : Exception(
    $"the log of cluster {clusterId} is no longer kept from index {gap.LostFrom} to {gap.KeptFrom.Previous}. Fetch the "
        + $"state that replaces it by {nameof(KeyChangeLog)}.{nameof(KeyChangeLog.ReadStateAsync)}")
{
    /// <summary>The cluster.</summary>
    public Guid ClusterId => clusterId;

    /// <summary>First index that is lost.</summary>
    public ulong LostFrom => gap.LostFrom.Value;

    /// <summary>First index that is still kept.</summary>
    public ulong KeptFrom => gap.KeptFrom.Value;
}

/// <summary>A cursor is of a cluster to which none of the servers belongs.</summary>
/// <param name="clusterId">The cluster of the cursor.</param>
public sealed class WrongClusterException(Guid clusterId) : Exception(
    $"the cursor is of cluster {clusterId}, to which none of the servers belongs. Name its servers, or begin without "
        + "the cursor and make everything anew")
{
    /// <summary>The cluster of the cursor.</summary>
    public Guid ClusterId => clusterId;
}
