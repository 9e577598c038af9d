namespace Chorus.Common.Store;

/// <summary>How much memory Kafka's open transactions may hold at one moment.</summary>
/// <param name="AllBytes">The limit of all together.</param>
/// <param name="OneBytes">The limit of one.</param>
/// <param name="ReservedBytes">The part of <paramref name="AllBytes"/> that only small ones may take.</param>
internal readonly record struct TransactionMemory(long AllBytes, long OneBytes, long ReservedBytes)
{
    // A transaction is small if this many of its size fit into the reserve.
    private const int SmallOnesInReserve = 16;

    // The default limit of one transaction is at least this, if there is room.
    private const long OneBytesMin = 64 << 20;

    private long FreeBytes { get; init; } = long.MaxValue;

    /// <summary>Derives the limits from the free memory.</summary>
    /// <param name="quotaBytes">The memory quota; 0: there is none.</param>
    /// <param name="otherBytes">What the rest of the state takes.</param>
    /// <param name="chosenBytes">The operator's limit of all together, if there is one.</param>
    public static TransactionMemory Of(long quotaBytes, long otherBytes, long? chosenBytes)
    {
        long freeBytes = quotaBytes == 0 ? long.MaxValue : Math.Max(0, quotaBytes - otherBytes);
        // The rest is for keys, and for committed messages that wait for the disk.
        long allBytes = Math.Min(freeBytes / 4 * 3, chosenBytes ?? freeBytes / 2);
        long reservedBytes = allBytes / 4;
        long oneBytes = allBytes / 2;
        if (chosenBytes is null)
            oneBytes = Math.Max(oneBytes, Math.Min(OneBytesMin, allBytes - reservedBytes));
        return new(allBytes, oneBytes, reservedBytes) { FreeBytes = freeBytes };
    }

    /// <summary>The total up to which large transactions may grow.</summary>
    public long UnreservedBytes => AllBytes - ReservedBytes;

    /// <summary>Whether a transaction of some size may take from the reserve.</summary>
    public bool IsSmall(long bytes) => bytes <= ReservedBytes / SmallOnesInReserve;

    /// <summary>Up to which total a transaction of some size may grow.</summary>
    public long TotalFor(long ownBytes) => IsSmall(ownBytes) ? AllBytes : UnreservedBytes;

    /// <summary>Whether a transaction may reach a size, if all of them then have a total.</summary>
    public bool Allows(long ownBytes, long totalBytes) => ownBytes <= OneBytes && totalBytes <= TotalFor(ownBytes);

    /// <summary>Whether it may do so now, while a commit that has left the quota still waits for the disk.</summary>
    public bool FitsBesideCommit(long ownBytes, long totalBytes, long unwrittenBytes) =>
        IsSmall(ownBytes) || totalBytes + unwrittenBytes <= FreeBytes;
}
