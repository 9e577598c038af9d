using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Hands the small commands of all partitions and connections to the store in rounds: those that arrive while one round
/// is under way form the next. A hand-over wakes threads and flushes disks on all replicas, which costs far more than
/// another command in it. A command that finds no round under way goes at once. Thread-safe.
/// </summary>
/// <param name="store">Gets the commands, in their order.</param>
/// <param name="time">The clock.</param>
internal sealed class AppendRounds(ICommandClient store, TimeProvider time) : ICommandClient
{
    /// <summary>So many bytes wait for no other round, since the disks should write while more is sent.</summary>
    public static int RoundBytes => ScaledLimits.Current.AppendRoundBytes;

    /// <summary>A command of this length joins no round: its producer fills its batches, so it has a backlog.</summary>
    public static int LargeBytes => ScaledLimits.Current.LargeAppendBytes;

    /// <summary>How long commands and results wait for a round, whose replicas may be distant or down.</summary>
    public static readonly TimeSpan WaitMax = TimeSpan.FromMilliseconds(10);

    private readonly Lock _lock = new();
    private List<Command> _waiting = [];
    private int _waitingBytes;
    private int _gatherers;

    // The newest round, until its results are delivered.
    private List<Command>? _underWay;

    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        store.ReadAsync(query, cancellation);

    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default)
    {
        if (command.Length >= LargeBytes)
            return WriteLargeAsync(command, cancellation);
        // Another connection may send the round.
        var waiting = new Command(PortCaller.AddName(command), cancellation);
        List<Command>? round = null;
        lock (_lock)
        {
            _waiting.Add(waiting);
            _waitingBytes += command.Length;
            if (_waitingBytes >= RoundBytes || (_underWay is null && _gatherers == 0))
                round = SendWaiting();
            else if (_waiting.Count == 1)
                _ = SendLateAsync(_waiting);
        }
        _ = RunAsync(round);
        return new(waiting.Done.Task);
    }

    /// <summary>Lets the commands that a function writes share a round. The function must not block.</summary>
    public T Gather<T>(Func<T> write)
    {
        lock (_lock)
            _gatherers++;
        try
        {
            return write();
        }
        finally
        {
            List<Command>? round;
            lock (_lock)
            {
                _gatherers--;
                // Even if others still gather, because they could take turns for ever.
                round = _underWay is null ? SendWaiting() : null;
            }
            _ = RunAsync(round);
        }
    }

    private static async Task DeliverAsync(Command command)
    {
        try
        {
            command.Done.SetResult(await command.Result.ConfigureAwait(false));
        }
        catch (Exception error)
        {
            command.Done.SetException(error);
        }
    }

    // The commands that wait go first, since the store refuses a batch that has overtaken another.
    private ValueTask<ClientResult> WriteLargeAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
    {
        List<Command>? round;
        lock (_lock)
            round = _waiting.Count > 0 ? SendWaiting() : null;
        _ = RunAsync(round);
        return store.WriteAsync(command, cancellation);
    }

    // Needs the lock. Null if nothing waits.
    private List<Command>? SendWaiting()
    {
        _underWay = _waiting.Count > 0 ? _waiting : null;
        if (_underWay is null)
            return null;
        _waiting = [];
        _waitingBytes = 0;
        foreach (Command command in _underWay)
        {
            try
            {
                command.Result = store.WriteAsync(command.Bytes, command.Cancellation);
            }
            catch (Exception error)
            {
                command.Result = ValueTask.FromException<ClientResult>(error);
            }
        }
        return _underWay;
    }

    // A gathering or a delivery may be busy with batches that expand.
    private async Task SendLateAsync(List<Command> waiting)
    {
        await Task.Delay(WaitMax, time).ConfigureAwait(false);
        List<Command>? round;
        lock (_lock)
            round = _waiting == waiting ? SendWaiting() : null;
        await RunAsync(round).ConfigureAwait(false);
    }

    private async Task RunAsync(List<Command>? round)
    {
        while (round is not null)
        {
            // The store mostly answers in order, so one continuation finds all results.
            Task<ClientResult> last = round[^1].Result.AsTask();
            round[^1].Result = new(last);
            await ((Task)last).WaitAsync(WaitMax, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            // The lanes go on in this thread, so their next commands join the next round.
            foreach (Command command in round)
                _ = DeliverAsync(command);
            lock (_lock)
                round = _underWay == round ? SendWaiting() : null;
        }
    }

    private sealed class Command(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
    {
        public ReadOnlyMemory<byte> Bytes => bytes;

        public CancellationToken Cancellation => cancellation;

        public ValueTask<ClientResult> Result { get; set; }

        public TaskCompletionSource<ClientResult> Done { get; } = new();
    }
}
