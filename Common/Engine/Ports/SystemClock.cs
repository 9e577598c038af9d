using System.Diagnostics;
using System.Runtime.InteropServices;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>The machine's clocks.</summary>
/// <remarks>
/// Leases need a monotonic clock that goes on while the machine sleeps. On Linux that is CLOCK_BOOTTIME, on macOS
/// CLOCK_MONOTONIC_RAW, and on Windows what <see cref="Stopwatch"/> reads.
/// </remarks>
internal sealed partial class SystemClock : IClock, IUptimeClock
{
    private const long TicksPerMicrosecond = 10;
    private const int BootTimeLinux = 7;
    private const int MonotonicRawMac = 4;

    private static readonly int BootTime = OperatingSystem.IsMacOS() ? MonotonicRawMac : BootTimeLinux;

    // A 32-bit C library has other lengths in the structure, or two of them.
    private static readonly bool HasBootTime = (OperatingSystem.IsLinux() || OperatingSystem.IsMacOS())
        && Environment.Is64BitProcess && GetTime(BootTime, out _) == 0;

    private static readonly Lazy<Guid?> PresentBootId = new(ReadBootId);

    /// <inheritdoc/>
    public long MonotonicMicros
    {
        get
        {
            if (!HasBootTime)
                return Stopwatch.GetElapsedTime(0).Ticks / TicksPerMicrosecond;
            _ = GetTime(BootTime, out TimeSpec time);
            return (time.Seconds * 1_000_000) + (time.Nanoseconds / 1_000);
        }
    }

    /// <inheritdoc/>
    public long UnixMicros => (DateTime.UtcNow.Ticks - DateTime.UnixEpoch.Ticks) / TicksPerMicrosecond;

    Guid? IUptimeClock.BootId => PresentBootId.Value;

    private static Guid? ReadBootId()
    {
        if (!HasBootTime || !OperatingSystem.IsLinux())
            return null;
        try
        {
            return Guid.TryParse(File.ReadAllText("/proc/sys/kernel/random/boot_id"), out Guid id) ? id : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    [SuppressGCTransition]
    private static partial int GetTime(int clock, out TimeSpec time);

    [StructLayout(LayoutKind.Sequential)]
    private readonly struct TimeSpec
    {
        public readonly long Seconds;
        public readonly long Nanoseconds;
    }
}
