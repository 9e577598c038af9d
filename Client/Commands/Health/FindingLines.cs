using Chorus.Common.Health;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary>Findings in a terminal, the same for every command.</summary>
internal static class FindingLines
{
    private const int SeverityWidth = 10;

    /// <summary>For each finding a line with its severity, sentence and code, and one with its cure.</summary>
    public static IEnumerable<string> Of(IEnumerable<Finding> findings)
    {
        foreach (Finding finding in findings)
        {
            yield return finding.Kind.SeverityName.PadRight(SeverityWidth)
                + KeyText.Printable($"{finding.Sentence} [{finding.Kind.Code}]");
            if (finding.Cure.Length > 0)
                yield return new string(' ', SeverityWidth) + KeyText.Printable(finding.Cure);
        }
    }

    /// <summary>The error of <c>-check</c>, with the cure of the first finding; null if the check passes.</summary>
    public static ChorusException? CheckFailureOf(IEnumerable<Finding> findings)
    {
        Finding[] failing = [.. findings.Where(finding => finding.Kind.FailsCheck)];
        if (failing.Length == 0)
            return null;
        return new ChorusException(
            ExitCodes.CheckFailed, "not_healthy", string.Join("; ", failing.Select(finding => finding.Sentence)),
            failing[0].Cure);
    }
}
