using Chorus.Client.Commands;
using Chorus.Client.Prompt;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Doors;

namespace Chorus.Tests.ClientProgram;

[Collection(DoorServers.Collection)]
public sealed class PromptTests(DoorServers servers) : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private readonly ProgramRun _program = new();
    private readonly StringWriter _screen = new();

    private string HistoryFile => Path.Combine(_program.Folder, ".local", "state", "chorus", "history");

    public void Dispose() => _program.Dispose();

    [Theory]
    [InlineData("ac←b→d\n", "abcd")]
    [InlineData("←⌫→b^Aa^Ec\n", "abc")]
    [InlineData("a😀e\u0301←⌫^D\n", "a")]
    [InlineData("one two  ^W\n", "one ")]
    [InlineData("abc←^K←^U\n", "b")]
    [InlineData("↑↑↑\n", "first")]
    [InlineData("new↑↓↓\n", "new")]
    [InlineData("az←\t\n", "a+z")]
    [InlineData("^D", null)]
    public async Task Keys_edit_as_in_a_shell(string keys, string? line) =>
        Assert.Equal(line, await EditAsync(Typing(keys)));

    [Fact]
    public async Task Pasted_lines_come_one_by_one_with_their_tabs()
    {
        Keyboard keyboard = Typing("a\t\tb\n\ufffd\n", isPasted: true);
        Assert.Equal("a\t\tb", await EditAsync(keyboard));
        Assert.Equal($"{ByteText.Lost}", await EditAsync(keyboard));
    }

    [Fact]
    public async Task Plain_typing_is_only_echoed()
    {
        await EditAsync(Typing("get a\n"));
        Assert.Equal("> get a\n", _screen.ToString());
    }

    [Fact]
    public void The_view_neither_wraps_nor_passes_control_characters_on()
    {
        var view = new LineView(_screen, () => 10, "> ");
        view.Draw("0123456789日本\e", "");
        view.List(["\u009b2J"]);
        Assert.Equal("9日本\ufffd\ufffd2J\n", _screen.ToString());
    }

    [Fact]
    public void The_next_session_has_the_lines_and_nobody_else()
    {
        Type("se\ta 1\n set secret 2\nget a\nget a\nexit\n");
        Assert.Equal("set a 1\nget a\n", File.ReadAllText(HistoryFile));
        if (!OperatingSystem.IsWindows())
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(HistoryFile));
        Assert.Equal("1\n", Type("↑\n^D"));
    }

    [Fact]
    public void Without_a_file_the_history_lasts_for_the_session()
    {
        _program.Set("HOME", _program.Folder);
        Assert.Equal(0, _program.RunWithInput("set a 1\n", "repl"));
        Assert.Equal("1\n1\n", Type("get a\n↑\n^D", "-history", "off"));
        Assert.Empty(Directory.GetFileSystemEntries(_program.Folder));
        File.WriteAllText(Path.Combine(_program.Folder, ".local"), "no folder");
        Assert.Equal("1\n1\n", Type("get a\n↑\n^D"));
    }

    [Fact]
    public void Sessions_share_a_bounded_file()
    {
        string path = Path.Combine(_program.Folder, "lines");
        string[] old = [.. Enumerable.Range(0, LineHistory.LinesMax).Select(i => $"get number/{i}")];
        File.WriteAllLines(path, old);
        (LineHistory one, LineHistory other) = (new(path), new(path));
        one.Add("a");
        other.Add("b");
        one.Add(new string('x', LineHistory.LineBytesMax + 1));
        Assert.Equal([.. old[2..], "a", "b"], File.ReadAllLines(path));
        Assert.Equal([.. old[1..], "a"], one.Lines);
    }

    [Fact]
    public void An_error_has_no_control_characters_of_a_key()
    {
        new LineHistory(HistoryFile).Add("get a\e[2J");
        _program.Keyboard = Typing("↑\n^D");
        Assert.Equal(1, _program.Run("repl", "-history", HistoryFile));
        Assert.DoesNotContain('\e', _program.Error);
    }

    [Theory]
    [InlineData("d", "del", "")]
    [InlineData("del", "del", "del delete")]
    [InlineData("v", "value(", "")]
    [InlineData("get tab/a", "get tab/ap", "")]
    [InlineData("get tab/ap", "get tab/ap", "tab/apple tab/apricot")]
    [InlineData("value(tab/app", "value(tab/apple) ", "")]
    [InlineData("del 'tab/b ", "del \"tab/b \\\"\\n\" ", "")]
    [InlineData("get tab/c", "get tab/c", "tab/c😀 tab/c😁")]
    [InlineData("get tab/z", "get tab/z", "")]
    [InlineData("set a tab/a", "set a tab/a", "")]
    [InlineData("get 7461622F6170706", "get 7461622f6170706c65 ", "", true)]
    public async Task Tab_adds_what_is_certain_or_lists_the_choices(
        string typed, string text, string choices, bool hex = false)
    {
        await using ClusterAccess cluster =
            await WithKeysAsync("tab/apple", "tab/apricot", "tab/b \"\n", "tab/c😀", "tab/c😁");
        Completion completion = await new Completer(cluster, new KeyText(hex), Patience)
            .CompleteAsync(typed, ["delete", "del", "value("]);
        Assert.Equal((text, choices), (completion.Text, string.Join(' ', completion.Choices)));
    }

    [Fact]
    public async Task Tab_has_limits_of_number_and_time()
    {
        await using ClusterAccess cluster = await WithKeysAsync(
            Enumerable.Range(0, Completer.ChoicesMax).Select(i => $"tabs/a{i}").Append("tabs/b"));
        var text = new KeyText(hex: false);
        Completion many = await new Completer(cluster, text, Patience).CompleteAsync("get tabs/", []);
        Assert.Equal(("get tabs/", Completer.ChoicesMax), (many.Text, many.Choices.Count));
        Assert.Contains("more", many.Note, StringComparison.Ordinal);
        ClusterAccess silent = cluster with { Send = (_, _) => new(new TaskCompletionSource<ClientResult>().Task) };
        Completion late = await new Completer(silent, text, TimeSpan.FromMilliseconds(1))
            .CompleteAsync("get t", []).WaitAsync(Patience);
        Assert.Contains("timed out", late.Note, StringComparison.Ordinal);
    }

    private async Task<ClusterAccess> WithKeysAsync(params IEnumerable<string> keys)
    {
        ClusterAccess cluster = ClusterAccess.Connect([servers.ClientAddress], Patience, false, true, default, default);
        var text = new KeyText(hex: false);
        Assert.True((await cluster.EditAsync([.. keys.Select(key => new KeyEdit(text.ReadKey(key)))])).IsOk);
        return cluster;
    }

    private string Type(string keys, params string[] flags)
    {
        _program.Set("HOME", _program.Folder);
        _program.Keyboard = Typing(keys);
        Assert.Equal(0, _program.Run(["repl", .. flags]));
        return _program.Out;
    }

    private Task<string?> EditAsync(Keyboard keyboard) => new LineEditor(
        keyboard, new LineView(_screen, keyboard.Columns, "> "), ["first", "second"],
        before => Task.FromResult(new Completion(before + "+", []))).ReadAsync();

    private static Keyboard Typing(string keys, bool isPasted = false)
    {
        var rest = new Queue<char>(keys);
        ConsoleKeyInfo Read() => rest.Dequeue() switch
        {
            '^' => new((char)(rest.Peek() - '@'), (ConsoleKey)rest.Dequeue(), false, false, control: true),
            '⌫' => new('\b', ConsoleKey.Backspace, false, false, false),
            >= '←' and <= '↓' and var arrow => new('\0', ConsoleKey.LeftArrow + (arrow - '←'), false, false, false),
            var letter => new(letter, ConsoleKey.None, false, false, false),
        };
        return new Keyboard(Read, () => isPasted && rest.Count > 0, () => 0);
    }
}
