using Chorus.Common.Replica;
using Chorus.Simulation.World;

namespace Chorus.Testing;

/// <summary>The clock of all machines. It goes on while they sleep.</summary>
/// <param name="events">Time while they are awake.</param>
internal sealed class TestClock(EventQueue events) : IClock
{
    private const long BootMicros = 1_000_000;
    private const long UnixAtBoot = 1_750_000_000_000_000;

    /// <summary>How long they have slept, in microseconds.</summary>
    public long Slept { get; set; }

    public long MonotonicMicros => BootMicros + Slept + events.Now;

    public long UnixMicros => UnixAtBoot + Slept + events.Now;

    /// <summary>When the clock will show a monotonic time, if nobody sleeps until then.</summary>
    public long TrueTimeOf(long monotonicMicros) => monotonicMicros - BootMicros - Slept;
}
