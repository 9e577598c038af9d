using System.Diagnostics;

namespace Chorus.Tests.ClientProgram;

public sealed class ShellCompletionTests
{
    [Theory]
    [InlineData("pu", "put publish pub")]
    [InlineData("del", "delete del")]
    [InlineData("hel", "help")]
    [InlineData("get -hel", "-help")]
    [InlineData("get -keyr", "-keyring")]
    [InlineData("put a --tt", "--ttl")]
    [InlineData("-servers : 11001 get -pre", "-prefix")]
    [InlineData("members pro", "promote")]
    [InlineData("keys new -ro", "-role")]
    [InlineData("get -o j", "json")]
    [InlineData("import -file ''", "")]
    [InlineData("verify ''", "")]
    public void Bash_offers_what_may_stand_at_the_cursor(string words, string offered)
    {
        using var program = new ProgramRun();
        Assert.Equal(0, program.Run("completion", "bash"));
        string script = program.Out + $$"""
            COMP_WORDS=(Client {{words}})
            COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
            _chorus_client
            printf %s "${COMPREPLY[*]}"
            """;
        using Process bash = Process.Start(
            new ProcessStartInfo("bash", ["-c", script]) { RedirectStandardOutput = true })!;
        Assert.Equal(offered, bash.StandardOutput.ReadToEnd());
    }
}
