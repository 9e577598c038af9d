using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Protocol;

namespace Chorus.Tests.ClientProgram;

public sealed class CommandTests : IDisposable
{
    private readonly ProgramRun _program = new();

    public void Dispose() => _program.Dispose();

    [Fact]
    public void What_was_set_is_printed_with_a_newline_and_nothing_else()
    {
        Assert.Equal(0, _program.Run("set", "greeting", "good morning"));
        Assert.Equal("OK\n", _program.Out);
        Assert.Equal(0, _program.Run("get", "greeting"));
        Assert.Equal("good morning\n", _program.Out);
        Assert.Equal("", _program.Error);
    }

    [Fact]
    public void A_mistyped_flag_is_no_key()
    {
        Assert.Equal(2, _program.Run("set", "-server", "a"));
        Assert.Contains(
            "unknown flag '-server'; did you mean '-servers'? Write -- before an argument that begins with a hyphen.",
            _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, _program.Run("set", "--", "-server", "a"));
        Assert.Equal(0, _program.Run("get", "--", "-server"));
        Assert.Equal("a\n", _program.Out);
        Assert.Equal(0, _program.Run("incr", "stock", "-10"));
        Assert.Equal(2, _program.Run("get", "-server", ":11000", "key"));
        Assert.Contains("unknown flag '-server'", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("set", "-server", "--", "a"));
        Assert.Contains("unknown flag '-server'", _program.Error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("consumer retry -key")]
    [InlineData("consumer retry orders billing -key k")]
    [InlineData("get -key k")]
    public void A_flag_that_cannot_be_an_argument_gets_no_advice_about_hyphens(string line)
    {
        Assert.Equal(2, _program.Run(line.Split(' ')));
        Assert.Contains("unknown flag '-key'", _program.Error, StringComparison.Ordinal);
        Assert.DoesNotContain("Write --", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_value_that_is_no_text_comes_out_byte_by_byte()
    {
        _program.Cluster.Values["k"] = [0xff, 0x00, 0xfe];
        Assert.Equal(0, _program.Run("get", "k"));
        Assert.Equal([0xff, 0x00, 0xfe, (byte)'\n'], _program.OutBytes);
        Assert.Equal(0, _program.Run("get", "k", "-o", "json"));
        Assert.Equal("ff00fe", JsonNode.Parse(_program.Out)!["value_hex"]!.GetValue<string>());
        Assert.Equal(0, _program.Run("get", "-hex", "6b"));
        Assert.Equal("ff00fe\n", _program.Out);
    }

    [Fact]
    public void A_get_says_how_it_is_to_be_answered_and_by_whom()
    {
        _program.Cluster.Values["k"] = [0x76];
        Assert.Equal(0, _program.Run("get", "k"));
        Assert.Equal(0, _program.Run("get", "k", "-reads", "stale", "-from", ":11002"));
        Assert.Equal(
            [new ReadChoice(ReadMode.Server, null), new ReadChoice(ReadMode.Stale, "127.0.0.1:11002")],
            _program.Cluster.Reads);
        Assert.Equal(2, _program.Run("get", "k", "-reads", "fast"));
        Assert.Contains("Use index, lease, log or stale", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_missing_key_fails_a_get_and_not_a_delete()
    {
        Assert.Equal(1, _program.Run("get", "nothing"));
        Assert.Equal("", _program.Out);
        Assert.Contains("there is no key 'nothing'", _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, _program.Run("delete", "nothing"));
        Assert.Equal(0, _program.Run("delete", "nothing", "-o", "json"));
        Assert.False(JsonNode.Parse(_program.Out)!["existed"]!.GetValue<bool>());
    }

    [Theory]
    [InlineData(Code.NotLeader, 3)]
    [InlineData(Code.OutcomeUnknown, 1)]
    [InlineData(Code.TooLarge, 1)]
    [InlineData(Code.DiskFull, 1)]
    public void A_refused_write_has_the_exit_code_of_its_reason(Code code, int exitCode)
    {
        using ProgramRun program = new() { Cluster = new() { Asynchronous = true, Outcome = _ => code } };
        Assert.Equal(exitCode, program.Run("set", "a", "b"));
        Assert.StartsWith("error: refused with", program.Error, StringComparison.Ordinal);
        Assert.Equal(exitCode, program.Run("set", "a", "b", "-o", "json"));
        JsonNode error = JsonNode.Parse(program.Error)!;
        Assert.Equal($"refused with {code}", error["message"]!.GetValue<string>());
        Assert.NotNull(error["code"]);
        Assert.NotNull(error["cure"]);
        Assert.Equal("", program.Out);
    }

    [Theory]
    [InlineData("did you mean '-servers'?", "get", "a", "-severs", ":1")]
    [InlineData("did you mean 'status'?", "stauts")]
    [InlineData("did you mean 'status'?", "debug")]
    [InlineData("did you mean 'members add' or 'shards join'?", "join")]
    [InlineData("did you mean 'members remove' or 'shards leave'?", "leave")]
    [InlineData("unknown flag '-acked'. See", "verify", "-acked", "f")]
    [InlineData("did you mean '-clients'?", "-clinets", "5")]
    [InlineData("no command given", "")]
    [InlineData("unknown format 'xml'", "get", "a", "-o", "xml")]
    [InlineData("is not hexadecimal", "get", "xyz", "-hex")]
    [InlineData("is not a port", "get", "a", "-servers", ":99999")]
    [InlineData("-timeout", "get", "a", "-timeout", "soon")]
    [InlineData("-timeout: '0' is not a number from 0.001 to 3600", "get", "a", "-timeout", "0")]
    [InlineData("KEY", "get")]
    [InlineData("unknown mode 'put-get'", "bench", "-mode", "put-get")]
    [InlineData("-config: there is no file", "load", "-config", "missing.toml")]
    public void A_wrong_command_line_is_exit_code_2_and_says_what_is_wrong(string message, params string[] args)
    {
        Assert.Equal(2, _program.Run([.. args.Where(word => word.Length > 0)]));
        Assert.Contains(message, _program.Error, StringComparison.Ordinal);
        Assert.Equal("", _program.Out);
    }

    [Fact]
    public void Servers_come_from_the_flag_before_the_variable_before_the_file_before_the_default()
    {
        _program.Cluster.Values["a"] = [1];
        Assert.Equal(["127.0.0.1:11000"], Servers("get", "a"));
        _program.WriteConfiguration("svrIps = [\"127.0.0.1:1\", \":2\"]");
        Assert.Equal(["127.0.0.1:1", "127.0.0.1:2"], Servers("get", "a"));
        _program.Set("CHORUS_SERVERS", ":3,:4");
        Assert.Equal(["127.0.0.1:3", "127.0.0.1:4"], Servers("get", "a"));
        Assert.Equal(["127.0.0.1:5"], Servers("get", "a", "-servers=:5"));
        _program.WriteConfiguration("this is no TOML");
        Assert.Equal(["127.0.0.1:5"], Servers("get", "a", "-servers=:5"));
    }

    [Theory]
    [InlineData("-servers=:5", "get", "a")]
    [InlineData("-servers", ":5", "-timeout", "1", "get", "a")]
    [InlineData("-hex", "-servers", ":5", "get", "61")]
    public void Servers_that_are_named_before_the_command_are_asked(params string[] args)
    {
        _program.Cluster.Values["a"] = [1];
        Assert.Equal(["127.0.0.1:5"], Servers(args));
    }

    [Fact]
    public void What_stands_before_a_command_counts_or_is_refused_by_name()
    {
        Assert.Equal(1, _program.Run("-o", "json", "get", "nothing"));
        Assert.Equal("not_found", JsonNode.Parse(_program.Error)!["code"]!.GetValue<string>());
        Assert.Equal(2, _program.Run("-config", "missing.toml", "get", "a"));
        Assert.Contains("-config: there is no file 'missing.toml'", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("-clients", "5", "set", "a", "b"));
        Assert.Contains("unknown flag '-clients'", _program.Error, StringComparison.Ordinal);
        Assert.DoesNotContain(
            _program.Cluster.Commands, command => command.StartsWith("Set", StringComparison.Ordinal));
    }

    [Fact]
    public void Every_command_has_examples_and_all_its_flags_in_its_help()
    {
        RootCommand root = Chorus.Client.ClientProgram.Create(new(Terminal.OfProcess(), _program.Cluster.Connect));
        foreach ((string name, Command command) in Leaves("", root))
        {
            Assert.Equal(0, _program.Run([.. name.Split(' '), "-help"]));
            Assert.Contains("examples:", _program.Out, StringComparison.Ordinal);
            Assert.All(
                command.Options, flag => Assert.Contains($"  {flag.Name} ", _program.Out, StringComparison.Ordinal));
        }
    }

    private static IEnumerable<(string Name, Command Command)> Leaves(string path, Command command) =>
        command.Subcommands.SelectMany(sub => sub.Subcommands.Count > 0
            ? Leaves($"{path}{sub.Name} ", sub)
            : [($"{path}{sub.Name}", sub)]);

    [Fact]
    public void Lines_of_the_repl_run_one_by_one_and_the_worst_failure_decides()
    {
        const string lines = """
            set "two words" 'x "y"'
            get 'two words'
            # a comment

            set-short-a-b
            get-short
            get missing
            exit
            get never
            """;
        Assert.Equal(1, _program.RunWithInput(lines, "repl"));
        Assert.Equal("OK\nx \"y\"\nOK\na-b\n", _program.Out);
        Assert.DoesNotContain("chorus>", _program.Error, StringComparison.Ordinal);
        Assert.DoesNotContain("never", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.RunWithInput("get missing\nhlep\nget 'open\n", "repl"));
        Assert.Contains("Did you mean 'help'?", _program.Error, StringComparison.Ordinal);
        Assert.Contains("is not closed", _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, _program.RunWithInput("", "repl"));
    }

    [Fact]
    public void A_text_command_means_in_the_repl_what_it_means_on_the_wire()
    {
        const string lines = """
            set-[user-7]-[a-b]
            get-[user-7]
            get user-7
            set-it's-"quoted"
            get-it's
            cas-[user-7]-[a-b]-[]
            cas user-7 '' c
            get-user-7
            delete-[user-7]
            """;
        Assert.Equal(0, _program.RunWithInput(lines, "repl"));
        Assert.Equal("OK\na-b\na-b\nOK\n\"quoted\"\nOK\nOK\nc\nOK\n", _program.Out);
        Assert.Equal(2, _program.RunWithInput("set-[user-7]\n", "repl"));
        Assert.Contains("Send set-[key]-[value]", _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, _program.RunWithInput("set-6b-00ff\nget 6b\n", "repl", "-hex"));
        Assert.Equal([0x00, 0xff], _program.Cluster.Values["k"]);
    }

    [Fact]
    public void Bytes_that_are_no_UTF8_are_stored_as_they_are()
    {
        byte[] latin = [(byte)'k', 0xe4], other = [(byte)'k', 0xf6];
        Assert.Equal(0, _program.Run("set", ByteText.Decode(latin), ByteText.Decode(other)));
        Assert.Equal(0, _program.RunWithInput($"set {ByteText.Decode(other)} {ByteText.Decode(latin)}\n", "repl"));
        Assert.Equal(other, _program.Cluster.Values[ByteText.Decode(latin)]);
        Assert.Equal(latin, _program.Cluster.Values[ByteText.Decode(other)]);
        Assert.Equal(0, _program.Run("get", ByteText.Decode(latin)));
        Assert.Equal([.. other, (byte)'\n'], _program.OutBytes);
        Assert.Equal(0, _program.Run("get", ByteText.Decode(latin), "-o", "json"));
        Assert.Equal("{\"key_hex\":\"6be4\",\"value_hex\":\"6bf6\"}\n", _program.Out);
        Assert.Equal(1, _program.Run("get", ByteText.Decode([0xe4])));
        Assert.Contains(@"there is no key '\xe4'", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Bytes_that_did_not_arrive_or_have_no_place_in_a_name_are_refused()
    {
        Assert.Equal(2, _program.Run("set", $"k{ByteText.Lost}", "v"));
        Assert.Contains("-hex", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("get", "k", "-config", ByteText.Decode([0xe4])));
        Assert.Contains(@"-config: '\xe4' is not valid UTF-8", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("get", ""));
        Assert.Contains("the key is empty", _program.Error, StringComparison.Ordinal);
        Assert.Empty(_program.Cluster.Values);
    }

    [Fact]
    public void A_key_without_a_value_and_one_with_an_empty_value_are_different()
    {
        Assert.Equal(1, _program.Run("cas", "a", "", "x"));
        Assert.Contains("'a' does not exist", _program.Error, StringComparison.Ordinal);
        Assert.Equal(1, _program.Run("cas", "a", "x", "y"));
        Assert.Contains("'a' does not exist", _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, _program.Run("cas", "a", "", "", "-new"));
        Assert.Equal(1, _program.Run("cas", "a", "", "x", "-new"));
        Assert.Contains("'a' exists already: ''", _program.Error, StringComparison.Ordinal);
        Assert.Equal(1, _program.Run("cas", "a", "x", "y"));
        Assert.Contains("holds something else than expected: ''", _program.Error, StringComparison.Ordinal);
        Assert.Equal(0, _program.Run("cas", "a", "", "x"));
        Assert.Equal(0, _program.RunWithInput("cas b '' y -new\n", "repl"));
        Assert.Equal("y"u8.ToArray(), _program.Cluster.Values["b"]);
    }

    [Fact]
    public void The_repl_answers_in_JSON_lines_when_asked_to()
    {
        Assert.Equal(1, _program.RunWithInput("set a 1\nget a\nget b\n", "repl", "-o", "json"));
        string[] lines = _program.Out.TrimEnd().Split('\n');
        Assert.Equal(2, lines.Length);
        Assert.Equal("1", JsonNode.Parse(lines[1])!["value"]!.GetValue<string>());
        Assert.Equal("not_found", JsonNode.Parse(_program.Error)!["code"]!.GetValue<string>());
    }

    private IReadOnlyList<string> Servers(params string[] args)
    {
        Assert.Equal(0, _program.Run(args));
        return _program.Cluster.Connections[^1];
    }
}
