using System.Diagnostics;
using Chorus.Tests.Log;

namespace Chorus.Tests.House;

/// <summary>What <c>scripts/test --resume</c> does with a check that has passed, in a small tree of its own.</summary>
public sealed class ResumeTests
{
    private const string Script = """
        set -eu
        . "$1/scripts/lib/stages.sh"
        unset CHORUS_ZMQ
        mkdir -p artifacts Common docs scripts tests/Chorus.{Tests,LibraryTests,SystemTest,PlatformCheck}
        mkdir -p bench/lib tests/Mutants clients/python/tests clients/javascript/test tests/{Docs,Machines,Packages}
        touch Common/A.cs tests/Packages/test-profiles
        record=artifacts/passed resume=1 check=("$2" "$3")
        . "$1/scripts/lib/resume.sh"
        inputs=$(inputs_of "${check[@]}")
        eval "$4"
        note_passed "$2" 1 0 "$inputs" "$3"
        eval "$5"
        . "$1/scripts/lib/resume.sh"
        if recorded "${check[@]}" >/dev/null; then echo skipped; else echo repeated; fi
        """;

    [LinuxTheory]
    [InlineData("echo >Common/A.cs", "repeated")]
    [InlineData("echo >scripts/build", "repeated")]
    [InlineData("echo >tests/Packages/test-profiles", "repeated")]
    [InlineData("echo >bench/lib/harness.py", "repeated")]
    [InlineData("echo >docs/tutorial.md", "repeated")]
    [InlineData("echo >tests/Docs/pages.sh", "repeated")]
    [InlineData("echo >tests/Packages/test-wine", "skipped")]
    [InlineData("echo >docs/performance.md", "skipped")]
    [InlineData("resume=0 recorded another || true", "skipped")]
    [InlineData("resume=0 recorded profiles || true", "repeated")]
    [InlineData("record=artifacts/passed-long note_failed another", "skipped")]
    [InlineData("record=artifacts/passed-long note_failed profiles", "repeated")]
    [InlineData("CHORUS_ZMQ=managed", "repeated")]
    public void A_pass_lasts_until_its_inputs_change_or_its_check_starts_again(string change, string expected) =>
        Assert.Equal(expected, Resume("profiles", "tests/Packages/test-profiles", afterPass: change));

    [LinuxTheory]
    [InlineData("mutants", "scripts/simulate", "tests/Mutants/a.patch", "tests/Chorus.Tests/A.cs")]
    [InlineData("kill soak", "scripts/system-test", "tests/Chorus.SystemTest/A.cs", "docs/tutorial.md")]
    [InlineData("tests: Chorus.Tests over NetMQ", "", "tests/Chorus.Tests/A.cs", "docs/tutorial.md")]
    [InlineData("tests: Chorus.LibraryTests", "", "tests/Chorus.LibraryTests/A.cs", "docs/tutorial.md")]
    [InlineData("tests: Chorus.Tests", "", "docs/performance.md", "artifacts/a.log")]
    [InlineData("a build under Wine", "tests/Packages/test-wine", "tests/Chorus.PlatformCheck/A.cs", "docs/kafka.md")]
    [InlineData("chaos test", "chaos_test", "Common/A.cs", "tests/Chorus.SystemTest/A.cs")]
    [InlineData("docs", "tests/Docs/test-docs", "README.md", "tests/Chorus.SystemTest/A.cs")]
    [InlineData("the archive without .NET", "tests/Packages/test-image", "tests/Chorus.SystemTest/A.cs", "NOTICE.md")]
    [InlineData("packages", "tests/Packages/test-packages", "NOTICE.md", "CHANGELOG.md")]
    [InlineData("packages", "tests/Packages/test-packages", "tests/Packages/A.cs", "clients/python/tests/model.py")]
    [InlineData("a client", "tests/Clients/test-clients", "clients/python/tests/model.py", "tests/Packages/A.cs")]
    [InlineData("a client", "tests/Clients/test-clients", "clients/javascript/test/a.js", "tests/Packages/A.cs")]
    [InlineData("keyring", "tests/Clients/test-keyring", "clients/javascript/test/a.js", "tests/Packages/A.cs")]
    [InlineData("pytest", "tests/Docs/test-frameworks", "clients/python/tests/a.py", "tests/Packages/A.cs")]
    [InlineData("system test", "scripts/system-test", "clients/python/tests/shop.py", "clients/python/tests/a.py")]
    [InlineData("ssh", "tests/Machines/test-walk", "clients/javascript/test/admitted.mjs", "clients/python/tests/a.py")]
    public void A_check_is_repeated_only_for_its_own_files(string title, string program, string used, string unused)
    {
        Assert.Equal("repeated", Resume(title, program, afterPass: $"echo >{used}"));
        Assert.Equal("skipped", Resume(title, program, afterPass: $"echo >{unused}"));
    }

    [LinuxTheory]
    [InlineData("echo '- Another change.' >CHANGELOG.md", "skipped")]
    [InlineData("echo '## 1.0.0 (commit abc123)' >CHANGELOG.md", "repeated")]
    public void The_upgrade_under_systemd_is_repeated_after_a_release(string change, string expected) =>
        Assert.Equal(expected, Resume("systemd", "tests/Machines/test-walk", afterPass: change));

    [LinuxTheory]
    [InlineData("echo >tests/Chorus.SystemTest/A.cs", "")]
    [InlineData("echo >README.md", "rm README.md")]
    [InlineData("echo >Common/B.cs", "rm Common/B.cs")]
    public void A_pass_does_not_count_if_its_sources_were_edited_during_the_run(string duringRun, string afterPass) =>
        Assert.Equal("repeated", Resume("the archive without .NET", "tests/Packages/test-image", afterPass, duringRun));

    private static string Resume(string title, string program, string afterPass, string duringRun = "")
    {
        using var tree = new TemporaryDirectory();
        string[] arguments = ["-c", Script, "bash", Repository.Root, title, program, duringRun, afterPass];
        var start = new ProcessStartInfo("bash", arguments)
        {
            WorkingDirectory = tree.Path,
            RedirectStandardOutput = true,
        };

        using Process bash = Process.Start(start)!;
        return bash.StandardOutput.ReadToEnd().Trim();
    }
}
