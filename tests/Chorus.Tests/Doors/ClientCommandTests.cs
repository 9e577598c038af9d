using Chorus.Client.Commands;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Doors;

/// <summary>The commands of Client that need what only Kvstore has.</summary>
[Collection(DoorServers.Collection)]
public sealed class ClientCommandTests(DoorServers servers) : IDisposable
{
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };

    public void Dispose() => _program.Dispose();

    [Fact]
    public void Keys_are_listed_exported_and_imported_again()
    {
        Run("", "put", "cli/b", "two");
        Run("from input", "set", "cli/a");
        Run("", "set", "cli/c", "soon gone", "-ttl", "1000");
        Assert.Equal("cli/a\ncli/b\ncli/c\n", Run("", "ls", "cli/"));
        Assert.Equal("cli/a from input\ncli/b two\ncli/c soon gone\n", Run("", "get", "-prefix", "cli/"));
        string exported = Run("", "export", "cli/");
        Assert.Contains("\"expires\":\"2", exported, StringComparison.Ordinal);
        foreach (string key in (string[])["cli/a", "cli/b", "cli/c"])
            Run("", "del", key);
        Assert.Equal("", Run("", "ls", "cli/"));
        Assert.Equal("3 entries set\n", Run(exported, "import"));
        Assert.Equal("from input\n", Run("", "get", "cli/a"));
        Assert.Contains("\"expires\"", Run("", "ls", "cli/c", "-o", "json"), StringComparison.Ordinal);
        Assert.Equal(1, _program.RunWithInput("{}\n", "import", "-servers", servers.ClientAddress));
        Assert.Contains("line 1: 'key' is missing", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Piped_lines_answer_in_their_order_and_see_what_stands_before_them()
    {
        string lines = string.Concat(
            Enumerable.Range(0, 300).Select(i => $"set pipe/{i % 100} {i}\nget pipe/{i % 100}\n"));
        string expected = string.Concat(Enumerable.Range(0, 300).Select(i => $"OK\n{i}\n"));
        Assert.Equal(expected, Run(lines, "repl"));
    }

    [Fact]
    public async Task Details_have_a_version_even_if_nobody_has_asked_for_one_before()
    {
        using var fresh = new RunningServer();
        await fresh.AwaitAsync("readyz");
        string lines = "set a x\nget a -details\nget b -details\n";
        Assert.Equal(1, _program.RunWithInput(lines, "repl", "-servers", fresh.ClientAddress));
        Assert.Matches(@"^OK\nKEY +VERSION +FLAGS +EXPIRES +VALUE\na +[1-9]\d* +0 +never +x\n$", _program.Out);
        Assert.Contains("there is no key 'b'", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Everyday_words_mean_the_same_in_the_repl_and_outside()
    {
        Assert.Equal(
            "OK\nday/a 1\nday/a\n", Run("set day/a 1 -ttl 1000\nget -prefix day/\nkeys day/*\n", "repl"));
        Assert.Equal("day/a\n", Run("", "keys", "day/"));
        Assert.Contains("\"expires\"", Run("", "keys", "day*", "-o", "json"), StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("keys"));
        Assert.Equal(2, _program.Run("keys", "rotat", "node0"));
        Assert.Contains("Did you mean 'rotate'?", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("keys", "node0", "list"));
        Assert.StartsWith("Client ", Run("version\n", "repl"), StringComparison.Ordinal);
    }

    [Fact]
    public void Help_is_understood_before_a_command_of_two_words()
    {
        Assert.Equal(0, _program.Run(Chorus.Client.ClientProgram.Ordinary(["help", "members", "add"])));
        Assert.Contains("members add [flags]", _program.Out, StringComparison.Ordinal);
    }

    private string Run(string input, params string[] args)
    {
        int code = _program.RunWithInput(input, [.. args, "-servers", servers.ClientAddress]);
        Assert.True(code == 0, $"{string.Join(' ', args)}: {code} {_program.Error}");
        return _program.Out;
    }
}
