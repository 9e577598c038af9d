using System.Buffers;
using System.Collections.Concurrent;

namespace Chorus.Common.Messaging;

/// <summary>A connection of a <see cref="LocalLink"/>, shared by the threads of its client and its server.</summary>
/// <param name="holder">The owner of the client's CURVE key; null only if the server has no keyring.</param>
/// <param name="wakeServer">Wakes the server's thread.</param>
/// <param name="wakeClient">Wakes the client's thread.</param>
internal sealed class LocalConnection(TrustedKey? holder, Action wakeServer, Action wakeClient)
{
    private volatile bool _isEnded;

    public TrustedKey? Holder => holder;

    public FrameQueue Requests { get; } = new(wakeServer);

    public FrameQueue Responses { get; } = new(wakeClient);

    /// <summary>Whether either side has ended it. The client can still read the responses that were sent.</summary>
    public bool IsEnded => _isEnded;

    /// <summary>Ends it for good, and tells both sides.</summary>
    public void End()
    {
        _isEnded = true;
        Requests.WakeReceiver();
        Responses.WakeReceiver();
    }
}

/// <summary>Carries frames from one thread to another, and blocks neither. The sender limits its size.</summary>
/// <param name="wake">Wakes the receiver.</param>
internal sealed class FrameQueue(Action wake)
{
    private readonly ConcurrentQueue<(byte[] Buffer, int Length)> _frames = [];
    private long _bytes;
    private long _movedAtMs;

    /// <summary>The total length of the frames that wait.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    public bool IsEmpty => _frames.IsEmpty;

    /// <summary>When the first frame that waits became the first, as <see cref="Environment.TickCount64"/>.</summary>
    public long MovedAtMs => Volatile.Read(ref _movedAtMs);

    public void WakeReceiver() => wake();

    /// <summary>Adds a copy of a frame.</summary>
    public void Add(ReadOnlySpan<byte> frame)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(frame.Length);
        frame.CopyTo(buffer);
        if (Interlocked.Add(ref _bytes, frame.Length) == frame.Length)
            Volatile.Write(ref _movedAtMs, Environment.TickCount64);
        _frames.Enqueue((buffer, frame.Length));
        wake();
    }

    /// <summary>Moves the oldest frame into a message, which returns it to the pool at its next receive.</summary>
    public bool TryTake(ZmqMessage message)
    {
        if (!_frames.TryDequeue(out (byte[] Buffer, int Length) frame))
            return false;
        Volatile.Write(ref _movedAtMs, Environment.TickCount64);
        Interlocked.Add(ref _bytes, -frame.Length);
        message.Adopt(frame.Buffer, 0, frame.Length, more: false, descriptor: -1, caller: null);
        return true;
    }
}
