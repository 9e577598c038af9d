namespace Chorus.Common.Metrics;

/// <summary>What a metric does.</summary>
public enum MetricKind
{
    /// <summary>Rises and falls.</summary>
    Gauge = 0,

    /// <summary>Only rises, from 0 at the start of the process.</summary>
    Counter = 1,

    /// <summary>Counts durations by limits.</summary>
    Histogram = 2,
}

/// <summary>A metric: all its samples have this name, and differ by their labels.</summary>
/// <param name="Name">In the way of Prometheus: base units, <c>_total</c> behind a counter.</param>
/// <param name="Kind">What it does.</param>
/// <param name="Labels">Names of its labels, with commas between; empty: none.</param>
/// <param name="Help">What it means, in a sentence.</param>
public sealed record MetricFamily(string Name, MetricKind Kind, string Labels, string Help);
