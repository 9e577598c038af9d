using Chorus.Simulation.World;

namespace Chorus.Simulation.Network;

/// <summary>A lasting condition of the way from one machine to another. Each connection has the whole rate.</summary>
/// <param name="DelayMicros">Half of the round trip.</param>
/// <param name="MicrosPerByte">The inverse of the rate.</param>
internal sealed record SlowLink(long DelayMicros, long MicrosPerByte)
{
    /// <summary>Shorter frames take no time, so that a simulated kilobyte can stand for a real megabyte.</summary>
    public const int LongFrameBytes = 500;

    private const long PartMicros = 40_000;

    /// <summary>Sends a frame behind the last one of its connection, and returns when all of it has arrived.</summary>
    /// <param name="world">Time.</param>
    /// <param name="lastArrival">Of the frame before.</param>
    /// <param name="bytes">Its length.</param>
    /// <param name="partArrived">Called repeatedly while it arrives.</param>
    public long Carry(EventQueue world, long lastArrival, int bytes, Action partArrived)
    {
        long begin = Math.Max(world.Now + DelayMicros, lastArrival + 1);
        long end = bytes < LongFrameBytes ? begin : begin + (bytes * MicrosPerByte);
        for (long at = begin + PartMicros; at < end; at += PartMicros)
            world.At(at, partArrived);
        return end;
    }
}
