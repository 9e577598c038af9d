using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>The free space that a Logger leaves to a replica on the same disk. Thread-safe.</summary>
/// <remarks>
/// A Logger may have the only copy of its history, so it deletes nothing for room that no bucket holds. It stops
/// recording instead, and must do so before a replica beside it would refuse publishes. Small files, such as the list
/// of members, may still be written into the reserve.
/// </remarks>
/// <param name="storage">The Logger's folder.</param>
/// <param name="bytes">The size of the reserve.</param>
/// <param name="clock">Limits how often the disk is asked.</param>
internal sealed class DiskReserve(IStorage storage, long bytes, IClock clock)
{
    // What a replica keeps free, and as much again for its next files.
    private const long UsualBytes = 512 << 20;
    private const long MeasureMicros = 10_000;

    private long _measureAtMicros = long.MinValue;
    private volatile bool _isReached;

    /// <summary>Its size.</summary>
    public long Bytes => bytes;

    /// <summary>
    /// Whether the Logger may use it, because a bucket lets it delete as much as it writes. Its continuous backup then
    /// goes on although a replica has filled the disk.
    /// </summary>
    public Func<bool> IsWaived { get; init; } = () => false;

    /// <summary>The space that the Logger must leave free now.</summary>
    public long BytesToLeave() => IsWaived() ? 0 : bytes;

    /// <summary>The reserve on the disk of an existing folder.</summary>
    public static long BytesFor(string folder)
    {
        try
        {
            return BytesFor(new DriveInfo(Path.GetFullPath(folder)).TotalSize);
        }
        catch (Exception error) when (error is ArgumentException or IOException)
        {
            // Windows does not measure a network share in this way.
            return UsualBytes;
        }
    }

    /// <summary>The reserve on a disk of some size. One that is too small for a replica needs none.</summary>
    public static long BytesFor(long diskBytes) => diskBytes < UsualBytes ? 0 : Math.Min(UsualBytes, diskBytes / 2);

    /// <summary>Whether no more than the reserve is free.</summary>
    public bool IsReached()
    {
        long now = clock.MonotonicMicros;
        if (now >= Volatile.Read(ref _measureAtMicros))
        {
            _isReached = storage.FreeBytes < BytesToLeave();
            Volatile.Write(ref _measureAtMicros, now + MeasureMicros);
        }
        return _isReached;
    }
}
