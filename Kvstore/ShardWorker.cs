using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Shards;
using Microsoft.Extensions.Logging;

namespace Chorus.Kvstore;

/// <summary>Runs a job of sharding beside a replica, as a client of the groups, while a condition holds.</summary>
internal sealed partial class ShardWorker : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    private readonly Lock _lock = new();
    private readonly string _name;
    private readonly string _address;
    private readonly ILogger _logger;
    private readonly Func<bool> _isDue;
    private readonly Func<IShardNetwork, ILogger, CancellationToken, Task> _job;
    private readonly Timer _timer;
    private CancellationTokenSource? _running;
    private Task _task = Task.CompletedTask;
    private bool _isDisposed;

    private ShardWorker(
        ReplicaSurroundings replica, string name, Func<bool> isDue,
        Func<IShardNetwork, ILogger, CancellationToken, Task> job)
    {
        (_name, _job) = (name, job);
        _address = replica.Options.Host.AdvertisedClientEndpoint.ToString();
        _logger = replica.Loggers.CreateLogger("shards");
        _isDue = () => isDue() && !replica.Stop.IsCancellationRequested;
        _timer = new Timer(_ => Look(), null, Interval, Interval);
    }

    /// <summary>Runs the <see cref="ShardMover"/> while the replica leads the home.</summary>
    /// <param name="replica">The replica.</param>
    /// <param name="table">Its table of slots; null while it is not sharded.</param>
    public static ShardWorker Mover(ReplicaSurroundings replica, Func<ShardTable?> table) => new(
        replica, "moving slots",
        () => table() is { IsHome: true, State.Unbound: false } && replica.View.Newest?.Status.Role == "leader",
        (groups, logger, stop) => new ShardMover(groups, new ShardMoverOptions(), logger).RunAsync(stop));

    /// <summary>Runs the <see cref="ShardSentry"/> while the replica's cluster is a group that serves.</summary>
    public static ShardWorker Sentry(ReplicaSurroundings replica, Func<ShardTable?> table, ShardPermit permit) => new(
        replica, "checking the other groups", () => table() is { State.Unbound: false },
        (groups, logger, stop) => new ShardSentry(groups, table, permit, logger).RunAsync(stop));

    /// <inheritdoc/>
    public void Dispose()
    {
        _timer.Dispose();
        lock (_lock)
            _isDisposed = true;
        Look();
        _task.Wait();
    }

    [LoggerMessage(4202, LogLevel.Error, "{Job} failed unexpectedly, and starts again")]
    private static partial void Failed(ILogger logger, string job, Exception error);

    private void Look()
    {
        lock (_lock)
        {
            if (_isDisposed || !_isDue())
                _running?.Cancel();
            else if (_task.IsCompleted)
            {
                _running?.Dispose();
                _running = new CancellationTokenSource();
                _task = RunAsync(_running.Token);
            }
        }
    }

    private async Task RunAsync(CancellationToken cancellation)
    {
        try
        {
            await using var own = new ChorusClient(new ChorusClientOptions { Servers = [_address] });
            await _job(own.Routed.Groups, _logger, cancellation).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
        }
#pragma warning disable CA1031 // the replica must go on serving whatever becomes of the job
        catch (Exception error)
#pragma warning restore CA1031
        {
            Failed(_logger, _name, error);
            await Task.WhenAny(Task.Delay(25 * Interval, cancellation)).ConfigureAwait(false);
        }
    }
}
