using Chorus.Common.Health;

namespace Chorus.Common.Metrics;

/// <summary>A server's findings as a metric.</summary>
internal static class FindingMetrics
{
    /// <summary>Adds the number of findings of each code that has any.</summary>
    public static void AddTo(MetricSet set, IEnumerable<Finding> findings)
    {
        foreach ((FindingKind kind, int count) in findings.CountBy(finding => finding.Kind))
            set.Add("chorus_finding", count, ("code", kind.Code), ("severity", kind.SeverityName));
    }
}
