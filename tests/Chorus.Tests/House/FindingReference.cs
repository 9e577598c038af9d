using Chorus.Common.Health;
using Chorus.Common.Protocol;

namespace Chorus.Tests.House;

/// <summary>Makes docs/findings.md of the catalogue.</summary>
internal static class FindingReference
{
    public static string Text() => string.Join('\n', [
        "# Findings",
        "",
        "Every code that Chorus can report. [Monitoring](monitoring.md) explains findings, and",
        "[Troubleshooting](troubleshooting.md) has the cures that take more than a sentence.",
        "",
        "The columns say whether a finding fails `status -check`, whether it holds up `wait`, which check of `/readyz`",
        "fails at the server that has found it, and which alert covers it. `NAME` is the check that bears a Logger's",
        "name; at a Logger it stands in for any other check, so `disk_hangs` fails it too.",
        "A finding without an alert shows only when members are compared, which Prometheus cannot do.",
        .. Section("Critical", "Requests fail now, or data is being lost.", Severity.Critical),
        .. Section("Warnings", "The store works, but with less safety than it should have.", Severity.Warning),
        .. Section("Notices", "Someone should have a look. A notice fails no check.", Severity.Notice),
        "",
        "## Notices of doctor",
        "",
        "These may be intended, or show only on your machine, so only `Client doctor` reports them.",
        "",
        "| code | meaning |",
        "|---|---|",
        .. from kind in FindingCatalogue.All
           where kind.Source == FindingSource.Doctor
           select $"| `{kind.Code}` | {kind.Meaning} |",
    ]);

    private static IEnumerable<string> Section(string title, string meaning, Severity severity)
    {
        bool mayFail = severity != Severity.Notice;
        return
        [
            "", $"## {title}", "", meaning, "",
            mayFail ? "| code | meaning | `-check` | `wait` | `/readyz` | alert |" : "| code | meaning | alert |",
            mayFail ? "|---|---|---|---|---|---|" : "|---|---|---|",
            .. from kind in FindingCatalogue.All
               where kind.Severity == severity && kind.Source != FindingSource.Doctor
               select $"| `{kind.Code}` | {kind.Meaning} |{(mayFail ? EffectsOf(kind) : "")} {AlertOf(kind)} |",
        ];
    }

    private static string EffectsOf(FindingKind kind) =>
        $" {(kind.FailsCheck ? "fails" : "passes")} | {(kind.HoldsWait ? "waits" : "passes")} |"
        + $" {(kind.ReadyCheck is { } check ? $"`{check}`" : "")} |";

    private static string AlertOf(FindingKind kind)
    {
        if (kind.Alert is { } own)
            return $"`{own}`";
        return kind.Source == FindingSource.Server ? $"`Chorus{kind.Severity}Finding`" : "";
    }
}
