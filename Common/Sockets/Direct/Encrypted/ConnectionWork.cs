namespace Chorus.Common.Messaging;

/// <summary>
/// A part of one encrypted TCP connection that computes in steps, either at once or on a <see cref="WorkQueue"/>.
/// Everything but <see cref="Compute"/> happens under the socket's lock.
/// </summary>
/// <remarks>
/// A <see cref="ZmtpConnection"/> that connects again makes new parts, and closes the old ones. So the result of a step
/// that was still being computed never reaches the next TCP connection, and no key is erased while it is in use.
/// </remarks>
internal abstract class ConnectionWork(ZmtpConnection wire)
{
    // Stands for the TCP connection.
    private readonly ReceiveBuffer _inlet = wire.Inlet;

    /// <summary>Whether a step is queued or being computed. Its keys and buffers belong to that step.</summary>
    internal bool IsBusy { get; private set; }

    internal bool IsClosed { get; private set; }

    protected ZmtpConnection Wire => wire;

    /// <summary>The TCP connection has ended.</summary>
    internal void Close()
    {
        IsClosed = true;
        if (!IsBusy)
            Release();
    }

    /// <summary>Takes a step, on a thread of the queue.</summary>
    internal void Run()
    {
        // The thread serves all other connections too, so an exception must end only this one.
        Exception? failure = null;
        try
        {
            if (TryPrepare())
                Compute();
        }
        catch (Exception error)
        {
            failure = error;
        }

        lock (wire.Socket.Gate)
        {
            IsBusy = false;
            if (IsClosed)
                Release();
            else
                failure ??= TryResume();
            if (failure is not null && wire.Inlet == _inlet && wire.IsOpen)
                wire.Displace();
        }

        if (failure is not null)
            MessagingLog.EncryptionFailed(wire.Socket.Context.Logger, wire.Address, failure);
    }

    /// <summary>Has the next step taken elsewhere.</summary>
    protected void Start(WorkQueue queue)
    {
        queue.Add(this, isOfReplicas: wire.Socket.Door == PortKind.Peers);
        IsBusy = true;
    }

    /// <summary>Takes what the step needs from the connection.</summary>
    protected virtual void Prepare()
    {
    }

    /// <summary>The step itself, which touches nothing of the connection or its socket.</summary>
    protected abstract void Compute();

    /// <summary>Hands the result of a step that was taken elsewhere to the connection.</summary>
    protected abstract void Resume();

    /// <summary>Erases the keys, and returns the buffers.</summary>
    protected abstract void Release();

    private Exception? TryResume()
    {
        try
        {
            Resume();
            return null;
        }
        catch (Exception error)
        {
            return error;
        }
    }

    private bool TryPrepare()
    {
        lock (wire.Socket.Gate)
        {
            if (!IsClosed)
                Prepare();
            return !IsClosed;
        }
    }
}
