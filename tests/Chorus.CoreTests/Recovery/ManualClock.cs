using Chorus.Common.Replica;

namespace Chorus.Tests.Recovery;

/// <summary>Time that passes when it is told to.</summary>
internal sealed class ManualClock : IUptimeClock
{
    public long MonotonicMicros { get; set; } = 1_000_000;

    /// <summary>How far the wall clock was set ahead.</summary>
    public long WallAheadMicros { get; set; }

    public Guid? BootId { get; set; }

    public long UnixMicros => MonotonicMicros + WallAheadMicros;
}
