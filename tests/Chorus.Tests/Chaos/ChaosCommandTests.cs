using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Log;

namespace Chorus.Tests.Chaos;

/// <summary>The commands against replicas that run.</summary>
public sealed class ChaosCommandTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly ProgramRun _program = new() { Connect = ClusterAccess.Connect };

    public void Dispose()
    {
        _program.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void A_leader_that_is_cut_off_is_replaced_and_healed()
    {
        using RunningReplica a = Start("a", null);
        Await(() => Leader(a) == "a");
        using RunningReplica b = Start("b", a);
        using RunningReplica c = Start("c", a);
        string all = string.Join(',', new[] { a, b, c }.Select(replica => replica.Client));
        Await(() => Voters(a) == 3);
        Assert.Equal(2, _program.Run("chaos", "partition", "3", "-servers", all));
        Assert.Contains("K: 3 is outside the range 1 to 2", _program.Error, StringComparison.Ordinal);

        Assert.Equal(0, _program.Run("chaos", "partition", "1", "-servers", all));
        Await(() => Leader(b) is "b" or "c");
        Assert.Equal(0, _program.Run("set", "k", "v", "-servers", $"{b.Client},{c.Client}", "-timeout", "20"));
        Await(() => _program.Run("status", "-servers", all) == 0
            && _program.Out.Contains("a does not hear from b, c", StringComparison.Ordinal));

        Assert.Equal(0, _program.Run("chaos", "kill", "b", "-servers", all));
        Assert.Contains("killed: b", _program.Out, StringComparison.Ordinal);
        Assert.Null(Status(b));
        Assert.Equal(0, _program.Run("chaos", "heal", "-servers", all, "-o", "json"));
        Assert.Empty(JsonNode.Parse(_program.Out)!["killed"]!.AsArray());
        Await(() => Leader(a) is { Length: > 0 } leader && leader == Leader(b) && leader == Leader(c));
        Assert.Equal(0, _program.Run("get", "k", "-servers", all, "-timeout", "20"));
    }

    [Fact]
    public void A_slow_disk_takes_writes_and_is_named_until_it_is_healed()
    {
        using RunningReplica a = Start("a", null);
        Await(() => Leader(a) == "a");
        Assert.Equal(2, _program.Run("chaos", "slow-disk", "60001", "-servers", a.ClientAddress));
        Assert.Equal(0, _program.Run("chaos", "slow-disk", "150", "-servers", a.ClientAddress));
        Assert.Contains("slow disk: a, 150 ms", _program.Out, StringComparison.Ordinal);

        Await(IsNamed);
        Assert.Equal(0, _program.Run("chaos", "heal", "-servers", a.ClientAddress));
        Await(() => !IsNamed());

        bool IsNamed()
        {
            Assert.Equal(0, _program.Run("set", "k", "v", "-servers", a.ClientAddress, "-timeout", "20"));
            _program.Run("doctor", "-servers", a.ClientAddress);
            return _program.Out.Contains("its disk is slow", StringComparison.Ordinal);
        }
    }

    [Fact]
    [Trait("Run", "long")]
    public void A_disk_that_hangs_fails_the_check_until_it_responds()
    {
        using RunningReplica a = Start("a", null);
        Await(() => Leader(a) == "a");
        Assert.Equal(0, _program.Run("chaos", "slow-disk", "15000", "-servers", a.ClientAddress));
        Assert.NotEqual(0, _program.Run("set", "k", "v", "-servers", a.ClientAddress, "-timeout", "1"));

        Await(() => Check() == 4 && _program.Error.Contains("the disk of a does not respond"));

        Assert.Equal(0, _program.Run("chaos", "heal", "-servers", a.ClientAddress));
        Await(() => Check() == 0);

        int Check() => _program.Run("status", "-check", "-servers", a.ClientAddress);
    }

    [Fact]
    public void A_server_that_was_started_without_chaos_refuses()
    {
        using RunningReplica a = Start("a", null, chaos: false);
        Await(() => Leader(a) == "a");
        Assert.Equal(1, _program.Run("chaos", "heal", "-servers", a.ClientAddress));
        Assert.Contains("Start every replica with -chaos", _program.Error, StringComparison.Ordinal);
    }

    private RunningReplica Start(string id, RunningReplica? join, bool chaos = true) =>
        new(id, Path.Combine(_folder.Path, id), join, change: options => options with { Chaos = chaos });

    private string? Leader(RunningReplica replica) => (string?)Status(replica)?["leader"];

    private int Voters(RunningReplica replica) =>
        Status(replica)?["members"]!.AsArray().Count(member => (string?)member!["kind"] == "voter") ?? 0;

    private JsonNode? Status(RunningReplica replica) =>
        _program.Run("status", "-only", "-servers", replica.ClientAddress, "-timeout", "0.5", "-o", "json") == 0
            ? JsonNode.Parse(_program.Out)!["nodes"]![0]
            : null;

    private static void Await(Func<bool> condition) => Waiting.Poll(condition, "the cluster to follow the fault");
}
