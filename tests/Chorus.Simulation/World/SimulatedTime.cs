namespace Chorus.Simulation.World;

/// <summary>The clock of production code that takes a <see cref="TimeProvider"/>. It has no timers.</summary>
/// <param name="unixMicros">The time in microseconds since 1970; it never goes back.</param>
internal sealed class SimulatedTime(Func<long> unixMicros) : TimeProvider
{
    public override long TimestampFrequency => 1_000_000;

    public override long GetTimestamp() => unixMicros();

    public override DateTimeOffset GetUtcNow() => DateTimeOffset.FromUnixTimeMilliseconds(unixMicros() / 1_000);
}
