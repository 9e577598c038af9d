namespace Chorus.Tests.Fixtures;

/// <summary>A server on a thread of this process. An exception that no test has awaited fails the test.</summary>
internal abstract class ServerThread : IDisposable
{
    private CancellationTokenSource _stop = new();
    private Thread? _thread;

    /// <summary>The exception that has ended it.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>The heading of its log in the message of a failed wait.</summary>
    protected abstract string Name { get; }

    protected RecentLog Recent { get; } = new();

    /// <summary>Starts it; after its end again, with the same data and ports.</summary>
    public void Start()
    {
        CancellationToken stop = (_stop = new CancellationTokenSource()).Token;
        _thread = new Thread(() => Failure ??= Record.Exception(() => Run(stop))) { IsBackground = true };
        _thread.Start();
        ServerLogs.Add(this, Name, () => Failure is null ? ReadLog() : ReadLog().Append($"it has failed: {Failure}"));
    }

    /// <summary>Asks it to stop, and does not wait.</summary>
    public void Cancel() => _stop.Cancel();

    public void Stop()
    {
        Cancel();
        _thread!.Join();
        Assert.Null(Failure);
    }

    /// <summary>Waits until it ends by itself, and says why it did.</summary>
    public Exception? AwaitEnd()
    {
        if (!_thread!.Join(Waiting.Patience))
            Waiting.Fail("the server ends");
        (Exception? why, Failure) = (Failure, null);
        return why;
    }

    public virtual void Dispose()
    {
        ServerLogs.Remove(this);
        Stop();
    }

    protected virtual IEnumerable<string> ReadLog() => Recent.Lines;

    protected abstract void Run(CancellationToken stop);
}
