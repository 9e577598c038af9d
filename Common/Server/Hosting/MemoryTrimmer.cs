using Chorus.Common.State;

namespace Chorus.Common.Hosting;

/// <summary>
/// Returns memory to the system after the state has shrunk by half. Deletes allocate nothing, so the garbage collector
/// would not run on its own. Used by the loop's thread.
/// </summary>
/// <param name="size">Measures the state.</param>
/// <param name="collect">Runs the garbage collector; told whether it may compact the heap.</param>
internal sealed class MemoryTrimmer(IStateSize size, Action<bool> collect)
{
    private const long LookMicros = 2_000_000;
    private const long FreedBytesMin = 32 << 20;

    // Compacting stops the process while it copies; this much takes a fraction of an election timeout.
    private const long CompactedBytesMax = 64 << 20;

    private long _lookAtMicros;
    private long _peakBytes;
    private long _lastBytes;

    /// <summary>Collects the garbage of this process.</summary>
    public static void Collect(bool compacts) => GC.Collect(
        GC.MaxGeneration, compacts ? GCCollectionMode.Aggressive : GCCollectionMode.Forced, compacts, compacts);

    /// <summary>Once a round.</summary>
    public void Work(long nowMicros)
    {
        long used = size.UsedBytes;
        _peakBytes = Math.Max(_peakBytes, used);
        if (nowMicros < _lookAtMicros)
            return;
        bool isShrinking = used < _lastBytes - (FreedBytesMin / 32);
        (_lookAtMicros, _lastBytes) = (nowMicros + LookMicros, used);
        if (isShrinking || _peakBytes - used < Math.Max(FreedBytesMin, used))
            return;
        _peakBytes = used;
        collect(used <= CompactedBytesMax);
    }
}
