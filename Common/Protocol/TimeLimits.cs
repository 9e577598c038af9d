namespace Chorus.Common.Protocol;

/// <summary>How far times may differ, for servers and clients.</summary>
internal static class TimeLimits
{
    /// <summary>A moment that is further ahead of the voters' clocks is refused. Clocks may differ by less.</summary>
    public const long AheadMicrosMax = 5_000_000;

    /// <summary>The largest lag of the log with which the replicas serve everything. Short pauses leave less.</summary>
    public const long ServedLagMicrosMax = 3_600_000_000;
}
