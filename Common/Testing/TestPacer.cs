namespace Chorus.Testing;

/// <summary>
/// Lets simulated time pass no faster than real time while the client library waits for time itself: in a pause, or for
/// the next message. The test and its handlers run meanwhile, and would see hours pass otherwise. Thread-safe.
/// </summary>
/// <param name="pass">Lets a span of simulated time pass.</param>
internal sealed class TestPacer(Action<TimeSpan> pass)
{
    // A late step is not made up for, so a busy machine slows the simulated time down together with the test.
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(10);

    private readonly Lock _gate = new();
    private int _waits;
    private bool _isRunning;

    /// <summary>Whether somebody waits.</summary>
    public bool IsAwaited => Volatile.Read(ref _waits) > 0;

    /// <summary>Time passes until the result is disposed.</summary>
    public IDisposable BeginWait()
    {
        lock (_gate)
        {
            _waits++;
            // Not a timer, because a test that blocks may have used up the thread pool.
            if (!_isRunning)
                new Thread(Run) { IsBackground = true, Name = "chorus-test-time" }.UnsafeStart();
            _isRunning = true;
        }
        return new Wait(this);
    }

    private void Run()
    {
        while (true)
        {
            Thread.Sleep(Step);
            lock (_gate)
            {
                _isRunning = _waits > 0;
                if (!_isRunning)
                    return;
            }
            pass(Step);
        }
    }

    private sealed class Wait(TestPacer owner) : IDisposable
    {
        private bool _hasEnded;

        public void Dispose()
        {
            lock (owner._gate)
            {
                if (!_hasEnded)
                    owner._waits--;
                _hasEnded = true;
            }
        }
    }
}
