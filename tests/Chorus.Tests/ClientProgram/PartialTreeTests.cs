using System.CommandLine;
using Chorus.Client.Commands;

namespace Chorus.Tests.ClientProgram;

public sealed class PartialTreeTests
{
    [Fact]
    public void Every_command_but_completion_is_built_without_the_unrelated_ones()
    {
        CommandContext context = new(Terminal.OfProcess(), new FakeCluster().Connect);
        RootCommand whole = Chorus.Client.ClientProgram.Create(context);

        foreach (string name in whole.Subcommands.Select(command => command.Name).Except(["completion"]))
        {
            RootCommand part = Chorus.Client.ClientProgram.CreateFor(context, [name, "-keyring", "folder"]);

            Assert.Contains(part.Subcommands, command => command.Name == name);
            Assert.True(part.Subcommands.Count < whole.Subcommands.Count, $"{name} builds all commands");
        }
    }

    [Theory]
    [InlineData("set get status")]
    [InlineData("put a b -o json")]
    [InlineData("set")]
    [InlineData("set a b c")]
    [InlineData("set a b -ttl soon")]
    [InlineData("set a b -servres :1")]
    [InlineData("set a b -clients 3")]
    [InlineData("set a b -only=perhaps")]
    [InlineData("set a -file -check")]
    [InlineData("set a b -timeout -hex")]
    [InlineData("set -- -only b")]
    [InlineData("set --help")]
    [InlineData("set --version")]
    [InlineData("members")]
    [InlineData("members ad")]
    [InlineData("members add -h")]
    [InlineData("load --help")]
    [InlineData("sett a b")]
    [InlineData("completion bash")]
    public void A_line_gives_the_same_output_as_with_all_commands(string line)
    {
        using ProgramRun whole = new() { BuildsAllCommands = true };
        using ProgramRun part = new();

        Assert.Equal(whole.Run(line.Split(' ')), part.Run(line.Split(' ')));
        Assert.Equal(whole.Out, part.Out);
        Assert.Equal(whole.Error, part.Error);
    }
}
