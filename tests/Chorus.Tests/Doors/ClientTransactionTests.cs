using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Protocol;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Doors;

[Collection(DoorServers.Collection)]
public sealed class ClientTransactionTests(DoorServers servers) : IDisposable
{
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };

    public void Dispose() => _program.Dispose();

    [Theory]
    [InlineData("value(txn/a) = 1", "")]
    [InlineData("value(txn/a)=2", "and the value '1'")]
    [InlineData("value(txn/a) = ''", "'txn/a' exists with version")]
    [InlineData("value(txn/none) = ''", "'txn/none' does not exist")]
    [InlineData("exists(txn/a)", "")]
    [InlineData("exists(txn/none)", "'txn/none' does not exist")]
    [InlineData("missing('txn/a) b')", "")]
    [InlineData("missing(txn/a)", "'txn/a' exists")]
    [InlineData("mod(\"txn/a\") > \"0\"", "")]
    [InlineData("create(txn/none) = 0", "")]
    [InlineData("version(txn/a) = 0", "'txn/a' exists")]
    public void A_condition_decides_for_all_writes(string condition, string failure)
    {
        int code = failure.Length == 0 ? 0 : 1;
        Assert.Equal(0, Run("", "txn", "set txn/a 1", "del txn/b"));
        Assert.Equal(code, Run("", "txn", condition));
        Assert.Contains(failure, _program.Error, StringComparison.Ordinal);
        Assert.Equal(code, Run($"missing(txn/b)\n{condition}\n\n# move\nput txn/b \"x y\"\ndel txn/a\n\n\n", "txn"));
        Assert.Contains(failure, _program.Error, StringComparison.Ordinal);
        Run("", "get", "-prefix", "txn/");
        Assert.Equal(code == 0 ? "txn/b x y\n" : "txn/a 1\n", _program.Out);
    }

    [Fact]
    public void The_index_is_the_version_until_the_next_write()
    {
        Run("", "txn", "-hex", "set ff01 00 -ttl 1000", "-o", "json");
        ulong index = (ulong)JsonNode.Parse(_program.Out)!["index"]!;
        Run("", "get", "-hex", "ff01", "-details", "-o", "json");
        Assert.Contains($"\"version\":{index},\"expires\"", _program.Out, StringComparison.Ordinal);
        string[] again = ["txn", "-hex", $"version(ff01) = {index}", "set ff01 00", "-o", "json"];
        Assert.Equal(0, Run("", again));
        Assert.Equal(1, Run("", again));
        Assert.Equal("condition_failed", (string?)JsonNode.Parse(_program.Error)!["code"]);
        Assert.Equal(0, Run("", "txn", "-hex", "del ff01"));
        Assert.Equal(0, Run("", "txn", "-hex", "del ff01"));
    }

    [Theory]
    [InlineData("\n", "is empty")]
    [InlineData("set unsent 1\nincr a", "line 2 of the transaction: 'incr a' is neither")]
    [InlineData("set unsent 1\nexists(a)", "conditions first")]
    [InlineData("set unsent 1\n\nset unsent 2", "a failure branch")]
    [InlineData("missing(unsent)\n\n\nset unsent 2", "a failure branch")]
    [InlineData("value(a) != 1\nset unsent 1", "cannot be checked")]
    [InlineData("version(a) = -1", "cannot be checked")]
    [InlineData("exists()", "one key")]
    [InlineData("set unsent 'open", "not closed")]
    [InlineData("set unsent 1 -ttl 0", "not a positive number of seconds")]
    public void A_wrong_line_changes_nothing(string lines, string cause)
    {
        Assert.Equal(2, Run(lines, "txn"));
        Assert.Contains(cause, _program.Error, StringComparison.Ordinal);
        Assert.Equal(1, Run("", "get", "unsent"));
    }

    [Fact]
    public void The_limit_is_that_of_the_replicas()
    {
        string lines = string.Concat(Enumerable.Repeat("del unsent\n", KvEditView.StepsMax));
        Assert.Equal(0, Run(lines, "txn"));
        Assert.Equal(2, Run(lines + "del unsent", "txn"));
    }

    [Theory]
    [InlineData("txn 'value(block) = old' 'set block new'", 0, "new")]
    [InlineData("txn\nvalue(block) = old\nset block new\ncommit", 0, "new")]
    [InlineData("txn # once\nmissing(block)\nset block new\ncommit", 1, "old")]
    [InlineData("txn # don't\nmissing(block)\nset block new\ncommit", 1, "old")]
    [InlineData("txn begin\nmissing(block)\nset block new\ncommit", 2, "old")]
    [InlineData("txn\nset block new\ncommit # go", 0, "new")]
    [InlineData("txn\nmising(block)\nset block new\ncommit", 2, "old")]
    [InlineData("txn\nset block new\nabort", 0, "old")]
    [InlineData("txn missing(block)\nset block new\ncommit", 1, "old")]
    [InlineData("txn exists(block)\nset block new\ncommit", 0, "new")]
    [InlineData("txn begin\nset block new\nabort", 0, "old")]
    [InlineData("txn value(block) = other\nexists(block)\nset block new\ncommit", 2, "old")]
    [InlineData("txn value(block) = 'delete it'\nset block new\ncommit", 2, "old")]
    [InlineData("txn 'missing(block)\nset block new\ncommit", 2, "old")]
    [InlineData("txn\nset block new", 2, "old")]
    public void The_repl_runs_no_line_of_a_transaction_by_itself(string lines, int code, string value)
    {
        Assert.Equal(code, Run($"set block old\n{lines}\n", "repl"));
        Run("", "get", "block");
        Assert.Equal(value + "\n", _program.Out);
    }

    [Fact]
    public void A_piped_read_sees_the_write_of_its_key_in_other_letters()
    {
        Assert.Equal(0, Run("set ABCD 01\nget abcd\n", "repl", "-hex"));
        Assert.Equal("OK\n01\n", _program.Out);
    }

    [Fact]
    public void A_prefix_that_is_nearly_a_command_of_the_keyring_is_pointed_out()
    {
        Assert.Equal(0, Run("", "keys", "rotat"));
        Assert.Contains("keys rotate", _program.Error, StringComparison.Ordinal);
    }

    private int Run(string input, params string[] args) =>
        _program.RunWithInput(input, [.. args, "-servers", servers.ClientAddress]);
}
