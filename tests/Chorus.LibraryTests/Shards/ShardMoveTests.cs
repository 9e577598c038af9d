using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Shards;

/// <summary>State machines, mover and router together. The simulator adds logs, faults and concurrency.</summary>
public sealed class ShardMoveTests
{
    private readonly MemoryGroups _groups = new("a", "b", "c");

    [Theory]
    [InlineData("123456789", 0x31C3 % 1024)]
    [InlineData("x{123456789}y{z}", 0x31C3 % 1024)]
    [InlineData("foo", 12182 % 1024)]
    public void A_slot_is_the_CRC_of_the_key_or_of_its_tag(string key, int slot) => Assert.Equal(slot, SlotOf(key));

    [Fact]
    public void Empty_braces_are_no_tag() => Assert.NotEqual(SlotOf("{}a{x}"), SlotOf("x"));

    [Fact]
    public async Task Values_keep_version_flags_and_expiry_and_no_key_stays_behind()
    {
        await FillAsync(200);
        await WriteAsync(new KvCommand
        {
            Operation = Operation.Edit,
            Key = ByteString.CopyFromUtf8("brief"),
            Flags = 7,
            LifetimeMs = 3_600_000,
        });
        await FillAsync(100);
        KvEntry[] before = await ListAsync();

        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.Admin.JoinAsync("c", ["c"]);
        await _groups.Admin.LeaveAsync("a");
        await _groups.SettleAsync();

        Assert.Equal(before, await ListAsync());
        Assert.Equal(0, _groups["a"].Machine.Count);
        Assert.Equal(201, _groups["b"].Machine.Count + _groups["c"].Machine.Count);
        Assert.Equal([0, 512, 512], _groups.Layout.Map.Groups.Select(group => _groups.Layout.SlotsOf(group).Count()));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Writes_between_the_steps_of_moves_are_kept_and_versions_rise(int seed)
    {
        var random = new Random(seed);
        Dictionary<string, string> model = [];
        Dictionary<string, ulong> versions = [];
        await _groups.Admin.InitAsync("a");
        _groups["a"].Index += 1_000_000;
        void Write()
        {
            string key = $"k{random.Next(600)}";
            if (_groups.Layout.Map.Move is { Decided: true } move && move.Slots.Contains((uint)SlotOf(key)))
                return;
            (bool deletes, string value) = (random.Next(4) == 0, $"v{random.Next()}");
            ClientResult result = WriteAsync(Command(deletes ? Operation.Delete : Operation.Set, key, value)).Result;
            Assert.True(result.Index > versions.GetValueOrDefault(key));
            versions[key] = result.Index;
            model[key] = value;
            if (deletes)
                model.Remove(key);
        }
        _groups.BeforeStep = _ => Enumerable.Range(0, 20).ToList().ForEach(_ => Write());

        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.SettleAsync();
        await _groups.Admin.JoinAsync("c", ["c"]);
        await _groups.Admin.LeaveAsync("b");
        await _groups.SettleAsync();

        Assert.False(_groups.Layout.HasMoves);
        Assert.True(_groups.Layout.Map.Groups[1].Gone);
        Assert.Equal(
            model.OrderBy(pair => pair.Key, StringComparer.Ordinal).Select(p => (p.Key, p.Value, versions[p.Key])),
            (await ListAsync()).Select(entry => (entry.Key.ToStringUtf8(), entry.Value.ToStringUtf8(), entry.Version)));
    }

    [Fact]
    public async Task A_move_ends_whichever_step_its_target_or_source_fails_at()
    {
        await FillAsync(300);
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.SettleAsync();
        KvEntry[] before = await ListAsync();
        await _groups.Admin.JoinAsync("c", ["c"]);
        HashSet<(Kind, string)> failed = [];
        _groups.BeforeStep = kind =>
        {
            _groups["b"].IsDown = kind != Kind.SetMap && failed.Add((kind, "b"));
            _groups["c"].IsDown = kind != Kind.SetMap && !_groups["b"].IsDown && failed.Add((kind, "c"));
        };

        await _groups.SettleAsync();

        Assert.Contains((Kind.Serve, "c"), failed);
        Assert.False(_groups.Layout.HasMoves);
        Assert.Equal(before, await ListAsync());
        Assert.Equal(300, "abc".Sum(name => _groups[$"{name}"].Machine.Count));
    }

    [Fact]
    public async Task A_client_without_a_router_is_served_only_slots_that_never_moved()
    {
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.SettleAsync();
        await _groups.Admin.LeaveAsync("b");
        await _groups.SettleAsync();
        string[] keys = [.. Enumerable.Range(0, 20).Select(i => $"k{i}")];

        Assert.Equal(
            keys.Select(key => SlotOf(key) < 512 ? Code.Ok : Code.Refused),
            keys.Select(key => _groups["a"].Apply(Command(Operation.Set, key).ToByteArray(), _groups.NowMs).Code));
    }

    [Fact]
    public async Task A_transaction_needs_one_slot_after_init()
    {
        KvCommand Pair(string one, string other) => new(Command(Operation.Edit, one))
        {
            Also = { new KvCommand { Key = ByteString.CopyFromUtf8(other) }.ToByteString() },
        };
        await WriteAsync(Pair("x", "y"));

        await _groups.Admin.InitAsync("a");

        await WriteAsync(Pair("{t}x", "{t}y"));
        Assert.False((await _groups.Router.WriteAsync(Pair("x", "y").ToByteArray(), default)).IsAnswer);
    }

    [Fact]
    public async Task Wrong_commands_change_nothing_and_name_the_cause()
    {
        await FillAsync(100);
        Assert.Contains("not sharded", (await Refusal(_groups.Admin.JoinAsync("b", ["b"]))).Message);
        await _groups.Admin.InitAsync("a");
        _groups["c"].Apply(Command(Operation.Set, "k").ToByteArray(), _groups.NowMs);
        _groups["b"].QuotaBytes = 1_000;
        await _groups.DelayAsync(100, default);
        ulong[] indexes = [.. "abc".Select(name => _groups[$"{name}"].Index)];

        Assert.Contains("already sharded", (await Refusal(_groups.Admin.InitAsync("a"))).Message);
        Assert.Contains("already joined", (await Refusal(_groups.Admin.JoinAsync("x", ["a"]))).Message);
        Assert.Contains("already a group a", (await Refusal(_groups.Admin.JoinAsync("a", ["b"]))).Message);
        Assert.Contains("not empty", (await Refusal(_groups.Admin.JoinAsync("c", ["c"]))).Message);
        Assert.Contains("reached", (await Refusal(_groups.Admin.JoinAsync("d", ["d"]))).Message);
        Assert.Contains("memory quota", (await Refusal(_groups.Admin.JoinAsync("b", ["b"]))).Message);
        Assert.Contains("last group", (await Refusal(_groups.Admin.LeaveAsync("a"))).Message);
        Assert.Contains("no group x", (await Refusal(_groups.Admin.MoveAsync(5, "x"))).Message);
        Assert.Contains("between 0 and 1023", (await Refusal(_groups.Admin.MoveAsync(1024, "a"))).Message);
        Assert.Equal(indexes, "abc".Select(name => _groups[$"{name}"].Index));
    }

    [Theory]
    [InlineData(5_000, "Synchronize the clocks")]
    [InlineData(0, "the time in the log of group b is 5.0 s ahead")]
    public async Task Nothing_moves_between_groups_whose_times_differ(long wallAheadMs, string cause)
    {
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        (_groups["b"].ClockAheadMs, _groups["b"].WallAheadMs) = (5_000, wallAheadMs);

        await _groups.SettleAsync();

        Assert.Empty(_groups.Layout.SlotsOf(_groups.Layout.Find("b")!));
        Assert.Contains(cause, _groups.Layout.Map.Obstacle);
    }

    [Theory]
    [InlineData("b", 3_600_000, "Synchronize the clocks of their machines")]
    [InlineData("b", 0, "Wait about 241 min, .* or start that cluster again")]
    [InlineData("a", 0, "corrects itself$")]
    public async Task A_cluster_with_another_time_does_not_join(string wrong, long wallAheadMs, string cure)
    {
        await _groups.Admin.InitAsync("a");
        (_groups[wrong].ClockAheadMs, _groups[wrong].WallAheadMs) = (3_600_000, wallAheadMs);

        Assert.Matches(cure, (await Refusal(_groups.Admin.JoinAsync("b", ["b"]))).Cure);
        Assert.Equal(0ul, _groups["b"].Index);
    }

    [Fact]
    public void A_cluster_that_the_home_cannot_reach_or_that_refuses_its_values_does_not_join()
    {
        ShardGroup home = RebindSurvey.At("a", ["10.0.0.1:11000", "10.0.0.2:11000"]);
        home.ClusterId = _groups["a"].ClusterId;
        string CureFor(string address) => Assert.Throws<ShardException>(
            () => JoinRules.CheckAddresses(ShardPlanner.First(home), RebindSurvey.At("b", [address]), null)).Cure;
        Status small = new() { Limits = { ["-valuemax"] = 1 } }, large = new() { Limits = { ["-valuemax"] = 2 } };
        small.Durable = true;
        List<string> warnings = [];

        Assert.Contains("-port", CureFor("127.0.0.1:11000"));
        Assert.Contains("rebind a", CureFor("10.0.0.2:11000"));
        Assert.Contains(
            "-valuemax 2", Assert.Throws<ShardException>(() => JoinRules.CheckSettings(small, large, null)).Cure);
        JoinRules.CheckSettings(large, small, warnings.Add);
        Assert.Matches("same -valuemax.*-inmem", string.Concat(warnings));
    }

    [Theory]
    [InlineData("b", "b")]
    [InlineData("b", "c")]
    [InlineData("c", "b")]
    public async Task A_name_or_address_that_serves_again_may_not_be_switched_off(string name, string address)
    {
        async Task<bool> MaySwitchOffAsync() =>
            (await ShardOverview.AskAsync(new ShardCalls(_groups, default), _groups.Layout)).Groups
                .Any(group => group.MaySwitchOff);
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.PauseAsync(true);
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.Admin.LeaveAsync("b");
        await _groups.SettleAsync();
        Assert.True(await MaySwitchOffAsync());

        (_groups["b"].Name, _groups["c"].Name) = ("old", address);
        await _groups.Admin.JoinAsync(name, [address]);

        Assert.False(await MaySwitchOffAsync());
    }

    [Fact]
    public async Task A_replica_counts_the_keys_of_its_slots_without_steps_of_the_leader()
    {
        await FillAsync(20);
        await _groups.Admin.InitAsync("a");

        ShardReport report = await new ShardCalls(_groups, default).ReportAsync(null, withSlots: true);

        Assert.Equal(20, report.SlotKeys.Sum(keys => (long)keys));
    }

    [Fact]
    public async Task A_group_refuses_a_map_that_takes_slots_without_a_move()
    {
        await _groups.Admin.InitAsync("a");
        var planner = new ShardPlanner(await _groups.Admin.JoinAsync("b", ["b"]));
        planner[7].Owner = 2;

        Assert.False(await new ShardCalls(_groups, default).TrySetMapAsync(planner.ToLayout()));
    }

    private static Task<ShardException> Refusal(Task command) => Assert.ThrowsAsync<ShardException>(() => command);

    private static int SlotOf(string key) => ShardSlots.Of(Encoding.UTF8.GetBytes(key));

    private static KvCommand Command(Operation operation, string key, string value = "v") =>
        new() { Operation = operation, Key = ByteString.CopyFromUtf8(key), Value = ByteString.CopyFromUtf8(value) };

    private async Task<ClientResult> WriteAsync(KvCommand command) =>
        (await _groups.Router.WriteAsync(command.ToByteArray(), default)).EnsureAnswered();

    private async Task FillAsync(int keys)
    {
        for (int i = 0; i < keys; i++)
            await WriteAsync(Command(Operation.Set, $"k{i}", $"v{i}"));
    }

    private async Task<KvEntry[]> ListAsync()
    {
        List<KvEntry> all = [];
        var query = new KvCommand { Operation = Operation.List, Limit = 70 };
        do
        {
            ClientResult result = (await _groups.Router.ReadAsync(query.ToByteArray(), null, default)).EnsureAnswered();
            KvEntries page = KvEntries.Parser.ParseFrom(result.Payload.Span);
            Assert.True(page.Entries.Count == 70 || page.NextAfter.IsEmpty);
            all.AddRange(page.Entries.Select(entry => new KvEntry(entry) { LeftMs = 0 }));
            query.After = page.NextAfter;
        }
        while (!query.After.IsEmpty);
        return [.. all];
    }
}
