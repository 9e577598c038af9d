using Chorus.Common.Metrics;

namespace Chorus.Tests.House;

/// <summary>The generated pages of the manual say what the programs say. These tests also write them.</summary>
public sealed class ReferenceTests
{
    private const string WriteVariable = "CHORUS_WRITE_REFERENCE";

    private const string WriteCommand =
        $"{WriteVariable}=1 dotnet test tests/Chorus.Tests -c Release --filter ReferenceTests";

    [Fact]
    public void The_page_of_flags_is_current() => Check("docs/flags.md", "the programs' `-help`", FlagReference.Text());

    [Fact]
    public void The_page_of_metrics_is_current() => Check("docs/metrics.md", "`MetricCatalogue`", string.Join('\n', [
        "# Metrics",
        "",
        "All metrics of `/metrics`. [Monitoring](monitoring.md#metrics) explains how to collect and read them.",
        "",
        "| name | type | labels | meaning |",
        "|---|---|---|---|",
        .. from metric in MetricCatalogue.All.OrderBy(metric => metric.Name, StringComparer.Ordinal)
           let kind = metric.Kind.ToString().ToLowerInvariant()
           select $"| `{metric.Name}` | {kind} | {metric.Labels} | {metric.Help} |",
    ]));

    [Fact]
    public void The_page_of_findings_is_current() =>
        Check("docs/findings.md", "`FindingCatalogue`", FindingReference.Text());

    private static void Check(string page, string source, string text)
    {
        string current = $"This page is generated from {source}; do not edit it.\n\n{text.TrimEnd()}\n";
        if (Environment.GetEnvironmentVariable(WriteVariable) == "1")
            File.WriteAllText(Path.Combine(Repository.Root, page), current);
        Assert.True(Repository.Read(page) == current, $"{page} is out of date. Run: {WriteCommand}");
    }
}
