namespace Chorus.Common.Messaging;

/// <summary>
/// Wakes a thread that waits in a <see cref="Poller"/>, from any thread. Many signals between two rounds of
/// the waiting thread cost one system call.
/// </summary>
internal sealed class Wakeup : IDisposable
{
    private readonly Lock _disposal = new();
    private readonly IWakeupChannel? _channel;
    private volatile bool _isClosed;
    private int _signalled;

    /// <summary>Opens a pipe; on Windows, a connection over loopback.</summary>
    public Wakeup()
        : this(OperatingSystem.IsWindows() ? new LoopbackChannel() : new PipeChannel())
    {
    }

    internal Wakeup(IWakeupChannel channel) => _channel = channel;

    /// <summary>Closes the pipe.</summary>
    ~Wakeup() => Close();

    internal int Descriptor => _isClosed ? -1 : _channel!.Descriptor;

    /// <summary>Wakes the waiting thread. Thread-safe; does nothing after the disposal.</summary>
    public void Signal()
    {
        if (Interlocked.Exchange(ref _signalled, 1) != 0)
            return;
        lock (_disposal)
        {
            if (!_isClosed)
                _channel!.WriteByte();
        }
    }

    /// <summary>
    /// Forgets signals up to now. The waiting thread calls it first and looks for its work afterwards: what
    /// was handed over before a signal that is forgotten here is seen then.
    /// </summary>
    public void Clear()
    {
        if (Volatile.Read(ref _signalled) == 0)
            return;
        // The flag stands for exactly one byte, written already or within moments, so this does not wait.
        // Reading exactly that one keeps it so: a byte left behind would wake the poller for ever.
        while (!_isClosed && !_channel!.TryReadByte())
        {
        }

        Interlocked.Exchange(ref _signalled, 0);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Close();
        GC.SuppressFinalize(this);
    }

    private void Close()
    {
        lock (_disposal)
        {
            if (_isClosed)
                return;
            _isClosed = true;
            // Null in the finalizer of an instance whose channel could not be opened.
            _channel?.Dispose();
        }
    }
}

/// <summary>Carries the single bytes of a <see cref="Wakeup"/> to a descriptor that a poller can wait for.</summary>
internal interface IWakeupChannel : IDisposable
{
    /// <summary>Readable while a byte waits.</summary>
    int Descriptor { get; }

    /// <summary>Writes one byte.</summary>
    void WriteByte();

    /// <summary>Waits for one byte.</summary>
    /// <returns>False if the call was interrupted and must be repeated.</returns>
    bool TryReadByte();
}
