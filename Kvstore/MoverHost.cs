using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Shards;
using Microsoft.Extensions.Logging;

namespace Chorus.Kvstore;

/// <summary>Runs the <see cref="ShardMover"/> while this replica leads the home of a sharded store.</summary>
internal sealed partial class MoverHost : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    private readonly Lock _lock = new();
    private readonly string _address;
    private readonly ILogger _logger;
    private readonly Func<bool> _leadsHome;
    private readonly Timer _timer;
    private CancellationTokenSource? _running;
    private Task _mover = Task.CompletedTask;
    private bool _isDisposed;

    /// <summary>Begins to watch.</summary>
    /// <param name="replica">The replica.</param>
    /// <param name="table">Its table of slots; null while it is not sharded.</param>
    public MoverHost(ReplicaSurroundings replica, Func<ShardTable?> table)
    {
        _address = replica.Options.Host.AdvertisedClientEndpoint.ToString();
        _logger = replica.Loggers.CreateLogger("shards");
        _leadsHome = () => table() is { IsHome: true, State.Unbound: false }
            && replica.View.Newest?.Status.Role == "leader" && !replica.Stop.IsCancellationRequested;
        _timer = new Timer(_ => Look(), null, Interval, Interval);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _timer.Dispose();
        lock (_lock)
            _isDisposed = true;
        Look();
        _mover.Wait();
    }

    [LoggerMessage(4202, LogLevel.Error, "moving slots failed unexpectedly, and starts again")]
    private static partial void Failed(ILogger logger, Exception error);

    private void Look()
    {
        lock (_lock)
        {
            if (_isDisposed || !_leadsHome())
                _running?.Cancel();
            else if (_mover.IsCompleted)
            {
                _running?.Dispose();
                _running = new CancellationTokenSource();
                _mover = RunAsync(_running.Token);
            }
        }
    }

    private async Task RunAsync(CancellationToken cancellation)
    {
        try
        {
            await using var home = new ChorusClient(new ChorusClientOptions { Servers = [_address] });
            await new ShardMover(home.Routed.Groups, new ShardMoverOptions(), _logger).RunAsync(cancellation)
                .ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
        }
#pragma warning disable CA1031 // the replica must go on serving whatever becomes of a move
        catch (Exception error)
#pragma warning restore CA1031
        {
            Failed(_logger, error);
            await Task.WhenAny(Task.Delay(25 * Interval, cancellation)).ConfigureAwait(false);
        }
    }
}
