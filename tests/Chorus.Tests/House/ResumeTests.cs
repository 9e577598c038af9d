using System.Diagnostics;
using Chorus.Tests.Log;

namespace Chorus.Tests.House;

/// <summary>What <c>scripts/test --resume</c> does with a check that has passed, in a small tree of its own.</summary>
public sealed class ResumeTests
{
    private const string Script = """
        set -eu
        . "$1/scripts/lib/stages.sh"
        mkdir -p artifacts bench Common docs scripts/checks
        touch Common/A.cs scripts/checks/test-profiles
        record=artifacts/passed resume=1 check=(profiles scripts/checks/test-profiles)
        . "$1/scripts/lib/resume.sh"
        note_passed profiles 1 0 "$(inputs_of "${check[@]}")"
        eval "$2"
        . "$1/scripts/lib/resume.sh"
        if recorded "${check[@]}" >/dev/null; then echo skipped; else echo repeated; fi
        """;

    [LinuxTheory]
    [InlineData("echo >Common/A.cs", "repeated")]
    [InlineData("echo >scripts/build", "repeated")]
    [InlineData("echo >scripts/checks/test-profiles", "repeated")]
    [InlineData("echo >bench/harness.py", "repeated")]
    [InlineData("echo >docs/tutorial.md", "repeated")]
    [InlineData("echo >scripts/checks/test-pages", "skipped")]
    [InlineData("echo >docs/performance.md", "skipped")]
    [InlineData("resume=0 recorded another || true", "skipped")]
    [InlineData("resume=0 recorded profiles || true", "repeated")]
    public void A_pass_lasts_until_its_inputs_change_or_its_check_starts_again(string change, string expected)
    {
        using var tree = new TemporaryDirectory();
        var start = new ProcessStartInfo("bash", ["-c", Script, "bash", Repository.Root, change])
        {
            WorkingDirectory = tree.Path,
            RedirectStandardOutput = true,
        };

        using Process bash = Process.Start(start)!;

        Assert.Equal(expected, bash.StandardOutput.ReadToEnd().Trim());
    }
}
