using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// A logger as a process: observes several clusters on one loop, the calling thread. Each has a folder, sockets and a
/// disk thread of its own; one that fails is given up and the others go on.
/// </summary>
/// <param name="options">What to record.</param>
/// <param name="loggers">Where lines go.</param>
internal sealed class LoggerHost(LoggerHostOptions options, ILoggerFactory loggers)
{
    private const long DrainSecondsMax = 5;
    private const int DrainWaitMs = 10;
    private const long WaitMicrosMax = 1_000_000;

    private readonly SystemClock _clock = new();

    /// <summary>Called for each cluster as soon as its folder is open, on the loop's thread.</summary>
    public Action<RecordedLog>? Opened { get; init; }

    /// <summary>Where other threads see how the process is; null: nobody looks.</summary>
    public LoggerView? View { get; init; }

    /// <summary>Called at the end if any cluster was recorded, while the clusters still hold their memory.</summary>
    internal Action<IEnumerable<MemoryOwner>>? MeasureHeap { get; init; }

    /// <summary>Called at the end if any cluster was recorded, also after an error.</summary>
    internal Action? Recorded { get; init; }

    /// <summary>Runs until stopped, or until every cluster has failed.</summary>
    /// <param name="stop">Ends the loop; what was received is written first.</param>
    /// <returns>
    /// The process's exit code: that of the first cluster that failed; <see cref="ExitCodes.Unreachable"/> when one was
    /// never reached.
    /// </returns>
    public int Run(CancellationToken stop)
    {
        using var contexts = new LoggerContexts(options, loggers);
        using var wakeup = new Wakeup();
        using CancellationTokenRegistration registration = stop.Register(wakeup.Signal);
        var poller = new Poller();
        poller.Add(wakeup);
        var sockets = new Dictionary<object, RecordedCluster>();
        List<RecordedCluster> clusters = [];
        clusters.AddRange(options.Clusters.Select(Make));
        View?.HasSeveralStores = clusters.Count > 1;
        View?.Show([.. clusters]);
        RecordedGroups? groups = options.Shards == RecordedShards.All
            ? new RecordedGroups(
                clusters, Make, cluster => Open([cluster]), View, contexts.Of(options.Clusters[0]).Keys, loggers, stop)
            {
                ExpectsShards = options.FollowsShards == true,
            }
            : null;
        try
        {
            using var transfer = new TransferThread(Open(clusters), _clock, loggers.CreateLogger("transfer"));
            foreach (RecordedCluster cluster in clusters.Where(cluster => cluster.Failure is null))
                cluster.Enter(stop);
            Loop(clusters, groups, poller, sockets, wakeup, stop);
            Drain(clusters, wakeup);
            if (clusters.Exists(cluster => cluster.HasEntered))
                MeasureHeap?.Invoke(clusters.SelectMany(cluster => cluster.MemoryOwners));
            return ExitCodeOf(clusters);
        }
        finally
        {
            if (clusters.Exists(cluster => cluster.HasEntered))
                Recorded?.Invoke();
            groups?.Dispose();
            FinishUploads(clusters);
            foreach (RecordedCluster cluster in clusters)
                cluster.Dispose();
        }

        RecordedCluster Make(LoggerCluster cluster) =>
            new(cluster, options, contexts.Of(cluster), poller, sockets, _clock, loggers, wakeup.Signal)
            {
                IsRecorded = id => clusters.Exists(one => one.ClusterId == id && one.Failure is null),
            };
    }

    private List<TransferService> Open(List<RecordedCluster> clusters)
    {
        var services = new List<TransferService>();
        foreach (RecordedCluster cluster in clusters)
        {
            try
            {
                RecordedLog recorded = cluster.Open(out TransferService service);
                services.Add(service);
                View?.Add(recorded);
                Opened?.Invoke(recorded);
            }
            catch (Exception error) when (RecordedCluster.IsOfThisCluster(error))
            {
                cluster.Fail(error);
            }
        }
        return services;
    }

    private void Loop(
        List<RecordedCluster> clusters, RecordedGroups? groups, Poller poller,
        Dictionary<object, RecordedCluster> sockets, Wakeup wakeup, CancellationToken stop)
    {
        var ready = new List<object>();
        var busy = new HashSet<RecordedCluster>();
        new IoRetry(() => !stop.IsCancellationRequested).Enter();
        while (!stop.IsCancellationRequested && clusters.Exists(cluster => cluster.Failure is null))
        {
            wakeup.Clear();
            ready.Clear();
            busy.Clear();
            poller.AddReadyTo(ready);
            bool isForAll = false;
            foreach (object source in ready)
            {
                if (sockets.TryGetValue(source, out RecordedCluster? owner))
                    busy.Add(owner);
                else
                    isForAll |= source != wakeup; // an answer to a fetch, of whichever cluster
            }
            long next = long.MaxValue;
            long now = _clock.MonotonicMicros;
            foreach (RecordedCluster cluster in clusters)
            {
                if (isForAll || cluster.HasNews || cluster.NextWorkMicros <= now || busy.Contains(cluster))
                    cluster.DoWork();
                next = Math.Min(next, cluster.NextWorkMicros);
            }
            next = Math.Min(next, groups?.Work(now) ?? long.MaxValue);
            View?.Turned(now, _clock.MonotonicMicros);
            poller.WaitMicros(MicrosUntil(next));
        }
    }

    private void Drain(List<RecordedCluster> clusters, Wakeup wakeup)
    {
        foreach (RecordedCluster cluster in clusters)
            cluster.EndOpening();
        var poller = new Poller();
        poller.Add(wakeup);
        long until = _clock.MonotonicMicros + DrainSecondsMax * 1_000_000;
        bool isDrained;
        do
        {
            wakeup.Clear();
            isDrained = true;
            foreach (RecordedCluster cluster in clusters)
                isDrained &= cluster.Drain();
            if (!isDrained)
                poller.Wait(DrainWaitMs);
        }
        while (!isDrained && _clock.MonotonicMicros < until);
        foreach (RecordedCluster cluster in clusters)
            cluster.SayEnd(cluster.Drain(), DrainSecondsMax);
    }

    // All at once, because a bucket that does not respond holds each of them for seconds.
    private static void FinishUploads(List<RecordedCluster> clusters)
    {
        Task[] uploads = [.. clusters.Select(cluster => cluster.FinishUploads())];
        Task.WaitAll(uploads);
    }

    private static int ExitCodeOf(List<RecordedCluster> clusters)
    {
        foreach (RecordedCluster cluster in clusters)
        {
            if (cluster.Failure is { } failure)
                return failure.ExitCode;
        }
        return clusters.TrueForAll(cluster => cluster.HasEntered) ? ExitCodes.Ok : ExitCodes.Unreachable;
    }

    private long MicrosUntil(long micros) => Math.Clamp(micros - _clock.MonotonicMicros, 0, WaitMicrosMax);
}
