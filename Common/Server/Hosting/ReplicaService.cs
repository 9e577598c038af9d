using Chorus.Common.Log;
using Chorus.Common.Replica;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Runs a replica as a service of a host, on a thread of its own.</summary>
/// <param name="options">What to run.</param>
/// <param name="make">Makes the state machine as it is before the first entry.</param>
/// <param name="lifetime">Is stopped when the replica cannot go on.</param>
/// <param name="loggers">Where lines go.</param>
internal sealed class ReplicaService(
    ReplicaHostOptions options, Func<IStateMachine> make, IHostApplicationLifetime lifetime, ILoggerFactory loggers)
    : IHostedService, IDisposable
{
    // Wrong settings, a port in use and a directory in use show within this time.
    private const int StartPatienceMs = 2_000;

    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _isBegun;
    private int _isSettled;

    /// <summary>
    /// Returns when the node takes requests, or soon where it still waits for others: for the founders of its cluster,
    /// or to be let in.
    /// </summary>
    /// <exception cref="ChorusException">The node cannot start; says why and what to do.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        _isBegun = true;
        new Thread(Run) { Name = $"replica {options.Id}", IsBackground = true }.Start();
        await using (cancellationToken.Register(_stop.Cancel).ConfigureAwait(false))
        {
            await Task.WhenAny(_started.Task, _ended.Task, Task.Delay(StartPatienceMs, cancellationToken))
                .ConfigureAwait(false);
        }
        cancellationToken.ThrowIfCancellationRequested();
        // What goes wrong from here on ends the program; what went wrong before is thrown.
        if (Interlocked.Exchange(ref _isSettled, 1) != 0)
            await _started.Task.ConfigureAwait(false);
    }

    public Task StopAsync(CancellationToken cancellationToken)
    {
        _stop.Cancel();
        return _isBegun ? _ended.Task.WaitAsync(cancellationToken) : Task.CompletedTask;
    }

    public void Dispose()
    {
        _stop.Cancel();
        // Its files and ports are free when this returns.
        if (_isBegun)
            _ended.Task.Wait();
        _stop.Dispose();
    }

    private void Run()
    {
        try
        {
            new ReplicaHost(options, make, loggers) { Started = Started }.Run(_stop.Token);
        }
#pragma warning disable CA1031 // the host must hear of whatever it is
        catch (Exception error)
#pragma warning restore CA1031
        {
            ChorusException known = Explain(error);
            if (Interlocked.Exchange(ref _isSettled, 1) == 0)
                _started.SetException(known);
            else
                EndProgram(known);
        }
        finally
        {
            _ended.SetResult();
        }
    }

    private void Started()
    {
        Interlocked.Exchange(ref _isSettled, 1);
        _started.SetResult();
    }

    // A program that went on without its replica would look healthy and hold an old state.
    private void EndProgram(ChorusException error)
    {
        loggers.CreateLogger("replica").ReplicaEnded(error.InnerException, error.Message, error.Cure);
        Environment.ExitCode = error.ExitCode;
        lifetime.StopApplication();
    }

    private static ChorusException Explain(Exception error) => error switch
    {
        ChorusException known => known,
        NodeDirectoryException directory =>
            ChorusException.Failed("data_directory", directory.Message, directory.Cure, directory),
        ReplicaStoppedException stopped => ChorusException.Failed("stopped", stopped.Message, stopped.Cure, stopped),
        LogCorruptionException log => new ChorusException(ExitCodes.Corruption, "corruption", log.Message, "", log),
        _ => ChorusException.Failed("replica", error.Message, "", error),
    };
}
