using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Testing;

/// <summary>Settings of a test cluster.</summary>
public sealed record ChorusTestClusterOptions
{
    /// <summary>Seeds the simulated delays and elections; the same seed gives the same run. Default 1.</summary>
    public ulong Seed { get; init; } = 1;

    /// <summary>
    /// When snapshots are taken. Default: after each 1,000 bytes of log, so that a restarted node starts from one.
    /// </summary>
    public SnapshotOptions Snapshots { get; init; } = new() { EveryBytes = 1_000, KeepBytes = 0, KeepMicros = 0 };

    /// <summary>The logger factory for the nodes. Default: no logging.</summary>
    public ILoggerFactory Loggers { get; init; } = NullLoggerFactory.Instance;
}
