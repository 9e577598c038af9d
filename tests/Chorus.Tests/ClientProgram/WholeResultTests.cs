using Chorus.Common.KeyValue;
using Chorus.Tests.Log;
using Chorus.Tests.Shards;

namespace Chorus.Tests.ClientProgram;

/// <summary>Commands without further flags change no bytes, leave nothing out, and overwrite no data.</summary>
public sealed class WholeResultTests(WholeResultTests.Server server) : IClassFixture<WholeResultTests.Server>
{
    private RunningStore Store => server.Store;

    private ProgramRun Program => Store.Program;

    [Fact]
    public void Subscribe_gives_a_file_exact_bytes_and_commits_nothing_from_a_line_break_on()
    {
        foreach (string hex in (string[])["ff001b0d", "610a62", "63"])
            Store.Run("publish", "bytes", hex, "-hex");

        Assert.Equal(1, Store.TryRun("subscribe", "bytes", "-consumer", "c", "-stop-at-end"));

        Assert.Equal("ff001b0d0a", Convert.ToHexStringLower(Program.OutBytes));
        Assert.Matches("offset 1 .* line break.*-o json", Program.Error);
        Assert.Equal("610a62\n63\n", Store.Run("subscribe", "bytes", "-consumer", "c", "-stop-at-end", "-hex"));
    }

    [Theory]
    [InlineData("get", "-prefix", "KEY")]
    [InlineData("get", "KEY", "-details")]
    [InlineData("txn", "get KEY")]
    public void Values_of_keys_reach_a_file_unchanged_or_not_at_all(params string[] command)
    {
        string[] words = [.. command.Select(word => word.Replace("KEY", "z"))];
        Store.Run("set", "7a", "ff1b76", "-hex");
        Store.Run(words);
        Assert.EndsWith("20ff1b760a", Convert.ToHexStringLower(Program.OutBytes), StringComparison.Ordinal);

        Store.Run("set", "z", "one\ntwo");
        Assert.Equal(1, Store.TryRun(words));
        Assert.Contains("-o json", Program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_transaction_whose_result_cannot_be_printed_writes_nothing()
    {
        Store.Run("set", "poem", "one\ntwo");

        Assert.Equal(1, Store.TryRun("txn", "get poem", "set read yes"));

        Assert.Equal(1, Store.TryRun("get", "read"));
    }

    [Fact]
    public void A_listing_of_timers_is_complete_unless_a_limit_is_named()
    {
        foreach (int[] numbers in Enumerable.Range(0, 1_020).Chunk(60))
            Store.Run(["txn", .. numbers.Select(number => $"publish later v -after 1h -timer t{number}")]);

        Assert.Equal(1_020, Store.Run("timer", "list", "later", "-o", "json").Count('\n'));
        Assert.Equal(3, Store.Run("timer", "list", "later", "-o", "json", "-limit", "3").Count('\n'));
    }

    [Theory]
    [InlineData("load", "-prefix", "plain", "-key", "5", "-req", "200", "-log=0")]
    [InlineData("load", "-prefix", "acked", "-key", "5", "-req", "200", "-log=0", "-clients", "2", "-acked", "acked")]
    public void A_load_writes_over_earlier_loads_but_not_over_other_data(params string[] load)
    {
        string prefix = load[2];
        Store.Run(load);
        Store.Run([.. load, "-size", "64"]);
        Assert.DoesNotContain("leaves out", Program.Error, StringComparison.Ordinal);
        Store.Run("set", $"{prefix}3", "customer");

        Store.Run(load);

        Assert.Contains($"leaves out 1 key with other data, from '{prefix}3' on", Program.Error);
        Assert.Equal("customer\n", Store.Run("get", $"{prefix}3"));
        Assert.Equal(128 + 1, Store.Run("get", $"{prefix}2").Length);
    }

    [Fact]
    public void A_load_without_any_free_key_is_refused_and_a_benchmark_spares_data_too()
    {
        Store.Run("set", "only0", "customer");
        Assert.Equal(1, Store.TryRun("load", "-prefix", "only", "-key", "1", "-req", "1", "-log=0"));
        Assert.Contains("-prefix", Program.Error, StringComparison.Ordinal);

        Store.Run("set", "key0000001", "customer");
        string[] bench = ["bench", "-keys", "2", "-c", "2", "-warm", "0", "-dur", "0.2"];
        Assert.Equal(0, Program.Run([.. bench, "-addrs", Store.Home.ClientAddress]));
        Assert.Equal("customer\n", Store.Run("get", "key0000001"));
    }

    [Fact]
    public void A_load_spares_the_slots_of_a_DiskStorage_which_can_be_exported_and_watched()
    {
        using var folder = new TemporaryDirectory();
        using var replica = new RunningReplica("d", folder.Path, slots: new SlotGeometry(10, 512));
        string[] at = ["-servers", replica.ClientAddress];
        Store.Run(["set", "7", "hello", .. at]);

        Store.Run(["load", "-key", "10", "-req", "300", "-log=0", .. at]);

        Assert.Equal("{\"key\":\"7\",\"value\":\"hello\"}\n", Store.Run(["export", "7", .. at]));
        Assert.EndsWith(" set 7 hello\n", Store.Run(["watch", "7", "-from", "1", "-count", "1", .. at]));
    }

    public sealed class Server : IDisposable
    {
        internal RunningStore Store { get; } = new();

        public void Dispose() => Store.Dispose();
    }
}
