namespace Chorus.Common.Client;

/// <summary>
/// Limits the pages, or the publishes, that one connection has under way, for all topics and partitions together. It
/// follows the measured rate, so that the link is full, and yet a lease's renewal waits only briefly behind them.
/// Used by the client's thread only.
/// </summary>
/// <param name="isForPages">Whether the bytes are in the responses, and not in the requests.</param>
internal sealed class TransferWindow(bool isForPages)
{
    private const long BytesMin = 32 << 10;
    private const long FirstBytes = 256 << 10;
    private const long BytesMax = 64 << 20;
    private const long QueueMs = 500;

    // Bounds the memory when pages are much larger than expected.
    private const int PagesMax = 64;

    // For each round trip, because a shaped link passes a first burst at full speed.
    private const int GrowthMax = 4;

    private long _limitBytes = FirstBytes;
    private long _capacityBytes = FirstBytes;
    private long _deliveredBytes;
    private long _usedBytes;
    private int _requests;

    // How long a request takes that waits behind no other: round trips and flushes.
    private long _baseMs = long.MaxValue;

    /// <summary>The largest page to ask for, so that two fit into the window.</summary>
    public long PageBytesMax => _capacityBytes / 2;

    /// <summary>What the next page counts as. A page may be empty, or larger than asked, so this goes by the last.
    /// </summary>
    public long ExpectedBytes { get; private set; } = FirstBytes / 2;

    /// <summary>When the last request succeeded, which is progress for those that wait for room.</summary>
    public long DeliveredAtMs { get; private set; } = long.MinValue / 2;

    /// <summary>Whether a request may be sent. One always may, whatever its size.</summary>
    public bool HasRoom(long bytes) =>
        _requests == 0 || (_usedBytes + bytes <= _limitBytes && (!isForPages || _requests < PagesMax));

    /// <summary>Counts a request until <see cref="Release"/>.</summary>
    public WindowShare Take(long bytes)
    {
        var share = new WindowShare(this, bytes, _deliveredBytes, IsAlone: _usedBytes < BytesMin);
        _usedBytes += bytes;
        _requests++;
        return share;
    }

    public void Release(in WindowShare share)
    {
        _usedBytes -= share.Bytes;
        _requests--;
    }

    /// <summary>Adjusts the limit to a request that has succeeded.</summary>
    public void NoteDelivered(in WindowShare share, long bytes, long sentAtMs, long nowMs)
    {
        long elapsedMs = Math.Max(1, nowMs - sentAtMs);
        _deliveredBytes += bytes;
        DeliveredAtMs = nowMs;
        ExpectedBytes = Math.Max(bytes, ExpectedBytes - (ExpectedBytes / 8));

        // When a disk or route becomes slower, the window shrinks until a request is alone, and then grows again.
        // A large page that is alone measures the link's rate instead, and would make the next one still larger.
        bool isNewBase = share.IsAlone && (!isForPages || bytes <= 2 * BytesMin || _capacityBytes < bytes);
        _baseMs = isNewBase ? elapsedMs : Math.Min(_baseMs, elapsedMs);

        long targetMs = (2 * _baseMs) + QueueMs;
        long roundBytes = _deliveredBytes - share.DeliveredBefore;
        long capacityBytes = Math.Clamp(roundBytes * targetMs / elapsedMs, BytesMin, BytesMax);
        if (elapsedMs > targetMs)
        {
            _capacityBytes = Math.Min(_capacityBytes, capacityBytes);
            _limitBytes = Math.Min(_limitBytes, capacityBytes);
            return;
        }
        _capacityBytes = Math.Max(_capacityBytes, capacityBytes);
        _limitBytes = Math.Max(_limitBytes, Math.Min(capacityBytes, GrowthMax * roundBytes));
    }
}

/// <summary>A request's part of a <see cref="TransferWindow"/>.</summary>
/// <param name="Window">Null if the request counts against none.</param>
/// <param name="Bytes">What it counts as.</param>
/// <param name="DeliveredBefore">The bytes that the window had delivered when it was sent.</param>
/// <param name="IsAlone">Whether next to nothing else was under way then.</param>
internal readonly record struct WindowShare(TransferWindow? Window, long Bytes, long DeliveredBefore, bool IsAlone);
