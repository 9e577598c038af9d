using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Shards;
using Microsoft.Extensions.Logging;

namespace Chorus.Kvstore;

/// <summary>Runs a job of sharding beside a replica, as a client of the groups, while a condition holds.</summary>
internal sealed partial class ShardWorker : IShardWorker
{
    private static readonly TimeSpan RestartDelay = TimeSpan.FromSeconds(5);

    private readonly string _name;
    private readonly ChorusClientOptions _client;
    private readonly ILogger _logger;
    private readonly Func<ShardTable, bool, bool> _isDue;
    private readonly Func<IShardNetwork, ILogger, CancellationToken, Task> _job;
    private CancellationTokenSource? _running;
    private Task _task = Task.CompletedTask;

    private ShardWorker(
        ReplicaSurroundings replica, string name, Func<ShardTable, bool, bool> isDue,
        Func<IShardNetwork, ILogger, CancellationToken, Task> job)
    {
        (_name, _isDue, _job) = (name, isDue, job);
        _client = new ChorusClientOptions
        {
            Servers = [replica.Options.Host.AdvertisedClientEndpoint.ToString()],
            Link = replica.Link,
        };
        _logger = replica.Loggers.CreateLogger("shards");
    }

    /// <summary>Runs the <see cref="ShardMover"/> while the replica leads the home.</summary>
    public static ShardWorker Mover(ReplicaSurroundings replica) => new(
        replica, "moving slots", (table, isLeader) => isLeader && table is { IsHome: true, State.Unbound: false },
        (groups, logger, stop) => new ShardMover(groups, new ShardMoverOptions(), logger).RunAsync(stop));

    /// <summary>Runs the <see cref="ShardSentry"/> while the replica's cluster is a group that serves.</summary>
    public static ShardWorker Sentry(ReplicaSurroundings replica, Func<ShardTable?> table, ShardPermit permit) => new(
        replica, "checking the other groups", (own, _) => !own.State.Unbound,
        (groups, logger, stop) => new ShardSentry(groups, table, permit, logger).RunAsync(stop));

    /// <inheritdoc/>
    public void Update(ShardTable? table, bool isLeader)
    {
        if (table is null || !_isDue(table, isLeader))
            Stop();
        else if (_task.IsCompleted)
            Start();
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Stop();
        _task.Wait();
    }

    [LoggerMessage(4202, LogLevel.Error, "{Job} failed unexpectedly, and starts again")]
    private static partial void Failed(ILogger logger, string job, Exception error);

    private void Start()
    {
        _running = new CancellationTokenSource();
        CancellationToken cancellation = _running.Token;
        _task = Task.Run(() => RunAsync(cancellation), CancellationToken.None);
    }

    // Asynchronously, so that the job's continuations do not run on the loop's thread.
    private void Stop()
    {
        _ = _running?.CancelAsync();
        _running = null;
    }

    private async Task RunAsync(CancellationToken cancellation)
    {
        try
        {
            await using var own = new ChorusClient(_client);
            await _job(own.Routed.Groups, _logger, cancellation).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
        }
#pragma warning disable CA1031 // the replica must go on serving whatever becomes of the job
        catch (Exception error)
#pragma warning restore CA1031
        {
            Failed(_logger, _name, error);
            await Task.WhenAny(Task.Delay(RestartDelay, cancellation)).ConfigureAwait(false);
        }
    }
}
