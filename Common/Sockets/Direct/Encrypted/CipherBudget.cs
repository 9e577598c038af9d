using System.Diagnostics;

namespace Chorus.Common.Messaging;

/// <summary>
/// Decides what a socket seals and opens at once, on the thread that may be a replica's loop. For a few bytes another
/// thread would cost more than it saves. But large frames must not delay heartbeats, and neither must smaller ones that
/// go to a hundred subscribers, so the budget is one for all connections. Used under the socket's lock.
/// </summary>
internal sealed class CipherBudget
{
    // Sealing these takes less time than the system call that sends them.
    private const int FreeBytesMax = 2 << 10;

    // About a tenth of the thread's time.
    private const int BytesPerPeriod = 64 << 10;
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(1);

    private long _periodBegan;
    private int _leftBytes;

    /// <summary>Whether so many bytes may be done at once; they are counted then.</summary>
    internal bool TryTake(int bytes)
    {
        if (bytes <= FreeBytesMax)
            return true;
        if (Stopwatch.GetElapsedTime(_periodBegan) >= Period)
            (_periodBegan, _leftBytes) = (Stopwatch.GetTimestamp(), BytesPerPeriod);
        if (bytes > _leftBytes)
            return false;
        _leftBytes -= bytes;
        return true;
    }
}
