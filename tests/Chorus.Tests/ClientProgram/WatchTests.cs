using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;

namespace Chorus.Tests.ClientProgram;

public sealed class WatchTests : IDisposable
{
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };
    private readonly TemporaryDirectory _folder = new();

    private string[] Lines => _program.Out.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    public void Dispose()
    {
        _program.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_plain_watch_misses_no_change_while_its_replica_is_away()
    {
        using RunningReplica a = Start("a"), b = Start("b", a), c = Start("c", a);
        await a.UntilVotersAsync(3);
        string servers = $"{a.ClientAddress},{b.ClientAddress},{c.ClientAddress}";
        await using var store = new KvClient(Waiting.PatientOptions(servers));
        Task<int> watch = await BeginAsync(servers, "n", "-count", "300", "-o", "json");
        List<string> written = [];

        foreach (RunningReplica replica in (RunningReplica[])[a, b, c])
        {
            replica.Stop();
            for (int i = 0; i < 100; i++)
            {
                written.Add($"{written.Count}");
                (await store.SetAsync("n", written[^1])).EnsureAnswered();
            }
            replica.Start();
        }

        Assert.Equal(0, await watch);
        Assert.Equal(written, Lines.Select(line => Field(line, "value")));
    }

    [Fact]
    public async Task Only_changes_that_took_place_under_the_prefix_are_printed_and_a_cursor_continues()
    {
        using RunningReplica replica = Start("a");
        await using var store = new KvClient(Waiting.PatientOptions(replica.ClientAddress));
        await store.SetAsync("user/old", "before");
        Task<int> watch = await BeginAsync(replica.ClientAddress, "user/", "-count", "2");

        await store.SetAsync("other", "x");
        await store.CompareAndSetAsync("user/old", "wrong", "refused");
        await store.SetAsync("user/a", "1");
        await store.DeleteAsync("user/old");
        await store.SetAsync("user/ab", "2");
        await store.SetAsync("user/a", "3");

        Assert.Equal(0, await watch);
        Assert.Equal(["set user/a 1", "delete user/old"], Lines.Select(line => line.Split(' ', 2)[1]));
        string cursor = _program.Error.Split("continue with -cursor ")[1].Trim();
        Assert.Equal(0, Run(replica.ClientAddress, "user/a", "-exact", "-cursor", cursor, "-count", "1", "-o", "json"));
        Assert.Equal("3", Field(Assert.Single(Lines), "value"));
        Assert.Equal(1, Run(replica.ClientAddress, "user/", "-cursor", cursor[..^16] + "1", "-o", "json"));
        Assert.Equal("other_log", Field(_program.Error, "code"));
    }

    [Fact]
    public async Task A_watch_that_cannot_confirm_the_end_of_its_time_fails()
    {
        using RunningReplica replica = Start("a");
        await replica.SetAsync(0, 1);
        Task<int> watch = await BeginAsync(replica.ClientAddress, "key/", "-time", "4", "-timeout", "5");

        replica.Stop();

        Assert.Equal(3, await watch);
    }

    [Fact]
    public async Task From_an_index_on_every_change_is_printed_also_from_the_disk()
    {
        using RunningReplica replica = Start("a");
        await replica.SetAsync(0, 30);
        replica.Stop();
        replica.Start();
        await replica.SetAsync(30, 31);
        // Another command's: the server that answers reads.
        _program.Set("CHORUS_FROM", ":11001");

        Assert.Equal(0, Run(replica.ClientAddress, "key/1", "-count", "11", "-from", "1"));

        string[] all = Lines;
        Assert.Equal(11, all.Length);
        Assert.EndsWith(" set key/1 value 1", all[0], StringComparison.Ordinal);
        Assert.Equal(0, Run(replica.ClientAddress, "key/1", "-count", "1", "-from", all[4].Split(' ')[0]));
        Assert.Equal([all[4]], Lines);
    }

    [Fact]
    public async Task Changes_that_are_no_longer_kept_fail_the_watch()
    {
        using var replica = new RunningReplica("a", _folder.Path, change: RunningReplica.CutsLog);
        await using var client = new ChorusClient(Waiting.PatientOptions(replica.ClientAddress));
        byte[] query = ChangesCodec.EncodeQuery([], new ChangesQuery());
        await Waiting.UntilAsync(
            async () =>
            {
                await replica.SetAsync(0, 500);
                ClientResult page = await client.ReadAsync(query);
                return ChangesPage.Parser.ParseFrom(page.Payload.Span).State == ChangesPage.Types.State.Gap;
            },
            "the log is cut");

        Assert.Equal(1, Run(replica.ClientAddress, "", "-from", "1", "-o", "json"));

        Assert.Equal(("", "gap"), (_program.Out, Field(_program.Error, "code")));
    }

    [Fact]
    public async Task A_file_gets_a_value_unchanged_or_the_watch_fails_and_a_terminal_gets_it_harmless()
    {
        using RunningReplica replica = Start("a");
        await using var store = new KvClient(Waiting.PatientOptions(replica.ClientAddress));
        byte[] odd = [0xFF, 0x1B, .. Encoding.UTF8.GetBytes(new string('v', 1_000))];
        ClientResult first = await store.SetAsync("k"u8.ToArray(), odd);
        await store.SetAsync("k", "one\ntwo");

        Assert.Equal(1, Run(replica.ClientAddress, "k", "-from", "1"));
        Assert.Equal([.. Encoding.UTF8.GetBytes($"{first.Index} set k "), .. odd, (byte)'\n'], _program.OutBytes);
        Assert.Contains("-o json", _program.Error, StringComparison.Ordinal);

        _program.IsOutputTerminal = true;
        Assert.Equal(0, Run(replica.ClientAddress, "k", "-from", "1", "-count", "2"));
        Assert.EndsWith("... (1002 bytes)", Lines[0], StringComparison.Ordinal);
        Assert.EndsWith(" set k one\ufffdtwo", Lines[1], StringComparison.Ordinal);
    }

    [Fact]
    public void Nobody_there_is_exit_code_3()
    {
        using var program = new ProgramRun();
        Assert.Equal(3, program.Run("watch", "a", "-o", "json"));
        Assert.Equal("unreachable", Field(program.Error, "code"));
    }

    [Theory]
    [InlineData("-time", "0")]
    [InlineData("-time", "soon")]
    [InlineData("-count", "-1")]
    public void A_bad_limit_is_exit_code_2(string flag, string value)
    {
        using var program = new ProgramRun();
        Assert.Equal(2, program.Run("watch", "a", flag, value));
        Assert.Contains($"{flag}: '{value}' is not a positive number", program.Error, StringComparison.Ordinal);
    }

    private static string? Field(string line, string name) => (string?)JsonNode.Parse(line)![name];

    private RunningReplica Start(string id, RunningReplica? join = null) =>
        new(id, Path.Combine(_folder.Path, id), join);

    private int Run(string servers, params string[] args) => _program.Run(
        ["watch", .. args, "-servers", servers, .. args.Contains("-timeout") ? [] : (string[])["-timeout", "30"]]);

    private async Task<Task<int>> BeginAsync(string servers, params string[] args)
    {
        Task<int> watch = Task.Factory.StartNew(() => Run(servers, args), TaskCreationOptions.LongRunning);
        await Waiting.UntilAsync(
            () => Task.FromResult(_program.ErrorSoFar.Contains("listening to", StringComparison.Ordinal)),
            "the watch begins");
        return watch.WaitAsync(TimeSpan.FromMinutes(2));
    }
}
