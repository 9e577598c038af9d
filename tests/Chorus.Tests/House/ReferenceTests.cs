using Chorus.Common.Metrics;

namespace Chorus.Tests.House;

/// <summary>The generated parts of the manual are current. These tests also write them.</summary>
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

    [Fact]
    public void The_tables_of_roles_and_prefixes_are_current() => Assert.True(
        WriteOrCompare(RoleReference.Page, RoleReference.Update(Repository.Read(RoleReference.Page))),
        $"{RoleReference.Page} is out of date. Run: {WriteCommand}");

    [Fact]
    public void Every_page_links_to_the_index_and_a_long_one_lists_its_contents() => Repository.Expect(
        $"The lines below the title are out of date. Run: {WriteCommand}",
        PageNavigation.Pages.Where(page => !WriteOrCompare(page, Repository.Read(page))));

    private static void Check(string page, string source, string text)
    {
        string current = $"This page is generated from {source}; do not edit it.\n\n{text.TrimEnd()}\n";
        Assert.True(WriteOrCompare(page, current), $"{page} is out of date. Run: {WriteCommand}");
    }

    // Returns whether the page now has this text, with its navigation.
    private static bool WriteOrCompare(string page, string text)
    {
        string current = PageNavigation.Update(page, text);
        if (Repository.Exists(page) && Repository.Read(page) == current)
            return true;
        if (Environment.GetEnvironmentVariable(WriteVariable) != "1")
            return false;
        File.WriteAllText(Path.Combine(Repository.Root, page), current);
        return true;
    }
}
