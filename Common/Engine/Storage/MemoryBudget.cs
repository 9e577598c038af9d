namespace Chorus.Common.Storage;

/// <summary>
/// Counts the bytes of buffers that grow with the number or the slowness of clients, such as request bodies and the
/// events that wait for watchers. A caller that gets no room refuses its request or closes its stream. Thread-safe.
/// </summary>
/// <param name="bytesMax">The most bytes that may be taken at once.</param>
internal sealed class MemoryBudget(long bytesMax)
{
    private long _usedBytes;
    private long _refusals;

    /// <summary>
    /// The memory that this process may use: its heap limit, which in a container is 75 % of the container's limit,
    /// or else the memory of the machine.
    /// </summary>
    public static long LimitBytes { get; } = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;

    /// <summary>Shared by all such buffers of this process: an eighth of the limit, at most 1 GiB.</summary>
    public static MemoryBudget Process { get; } = new(Share(8, 1L << 30));

    /// <summary>The most bytes that may be taken at once.</summary>
    public long BytesMax => bytesMax;

    /// <summary>The bytes that are taken now.</summary>
    public long UsedBytes => Volatile.Read(ref _usedBytes);

    /// <summary>How often <see cref="TryTake"/> has refused.</summary>
    public long Refusals => Volatile.Read(ref _refusals);

    /// <summary>The size of a buffer with its own limit, which follows <see cref="LimitBytes"/>.</summary>
    /// <param name="divisor">The buffer gets at most the limit divided by this.</param>
    /// <param name="bytesMax">Its size where memory is plentiful.</param>
    public static long Share(int divisor, long bytesMax) => Math.Min(bytesMax, LimitBytes / divisor);

    /// <summary>Takes bytes, which the caller must <see cref="Release"/>; false if they do not fit.</summary>
    /// <param name="bytes">How many.</param>
    /// <param name="spareBytes">So many must remain for others.</param>
    public bool TryTake(long bytes, long spareBytes = 0)
    {
        long used = UsedBytes;
        while (bytes <= bytesMax - spareBytes - used)
        {
            long seen = Interlocked.CompareExchange(ref _usedBytes, used + bytes, used);
            if (seen == used)
                return true;
            used = seen;
        }
        Interlocked.Increment(ref _refusals);
        return false;
    }

    /// <summary>Counts bytes that are already allocated, even beyond the limit; <see cref="Release"/> them.</summary>
    public void Take(long bytes) => Interlocked.Add(ref _usedBytes, bytes);

    /// <summary>Gives back bytes that were taken.</summary>
    public void Release(long bytes) => Interlocked.Add(ref _usedBytes, -bytes);
}
