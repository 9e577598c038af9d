using System.Text;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;
using Records = System.Collections.Generic.List<(ulong Index, long TimeMs, byte[] Command)>;

namespace Chorus.Tests.Shards;

/// <summary>Groups that are restored from their logs. One router, a running client, lives through it all.</summary>
public sealed class RebindTests
{
    private const int Keys = 48;
    private static readonly ShardMoverOptions Large = new() { SlotsMax = 1024 };

    private readonly MemoryGroups _groups = new("a", "b", "c");
    private readonly List<MemoryGroups.Group> _all;
    private readonly Dictionary<string, ulong> _versions = [];

    public RebindTests() => _all = [_groups["a"], _groups["b"], _groups["c"]];

    public static TheoryData<string, int> Failures
    {
        get
        {
            TheoryData<string, int> all = [];
            foreach (string lost in (string[])["a", "b", "c", "bc", "abc"])
            {
                foreach (Kind before in (Kind[])[Kind.Piece, Kind.Release, Kind.Serve, Kind.SetMap])
                    all.Add(lost, (int)before);
            }
            return all;
        }
    }

    [Fact]
    public async Task A_whole_store_is_restored_again_and_again_and_versions_never_fall()
    {
        await BeginAsync();
        Records[] first = [BackUp("a"), BackUp("b")];
        await JoinAsync("c");
        await WriteAllAsync("lost");
        _groups["c"].IsDown = true;
        for (int round = 0; round < 3; round++)
        {
            _groups.Own = Restore("a", first[0]);
            Restore("b", first[1]);
            Assert.Contains("rebind", Query(_groups["a"], "k1").Message);

            Assert.Empty((await RebindAsync()).Losses);

            Assert.Equal(Keys, await CountAsync("old"));
            await WriteAllAsync("lost");
        }
        // Only slots that have never moved are served to a client that does not route.
        Assert.Equal(0ul, _groups.Layout[0].Epoch);
    }

    [Fact]
    public async Task A_restored_topic_in_a_slot_that_has_moved_is_reported_and_comes_back_with_the_slot()
    {
        await BeginAsync();
        string topic = ShardedTopicTests.TopicIn(1023);
        var step = new TopicStep { Kind = TopicStep.Types.Kind.Create, Topic = topic };
        Assert.True((await _groups.Router.WriteAsync(TopicCommand.Write(step), default)).IsOk);
        Records backup = BackUp("b");
        step.Kind = TopicStep.Types.Kind.Delete;
        Assert.True((await _groups.Router.WriteAsync(TopicCommand.Write(step), default)).IsOk);
        await JoinAsync("c");
        Restore("b", backup);

        StrandedTopics stranded = Assert.Single((await RebindAsync()).Stranded);

        Assert.Equal(("b", 1023, topic), (stranded.Group, stranded.Slot, Assert.Single(stranded.Topics)));
        Assert.Single((await ShardOverview.AskAsync(new ShardCalls(_groups, default), _groups.Layout)).Stranded);
        await _groups.Admin.MoveAsync(1023, "b");
        await _groups.SettleAsync(Large);
        Assert.True((await _groups.Router.WriteAsync(TopicCommand.Write(step), default)).IsOk);
    }

    [Fact]
    public async Task Versions_stay_small_when_slots_move_between_restored_groups_and_others()
    {
        await BeginAsync();
        for (int round = 0; round < 3; round++)
        {
            Restore("b", BackUp("b"));
            await RebindAsync();
            await JoinAsync("c");
            await WriteAllAsync("old");
            Restore("c", BackUp("c"));
            await RebindAsync();
            await WriteAllAsync("old");
            await _groups.Admin.LeaveAsync("c");
            await _groups.SettleAsync(Large);
            await WriteAllAsync("old");
        }
        Assert.InRange(_versions.Values.Max(), 1ul << 50, (ulong)_groups.NowMs * 1_000);
    }

    [Theory]
    [MemberData(nameof(Failures))]
    public async Task Groups_that_are_recovered_in_the_middle_of_a_move_lose_nothing(string lost, int before)
    {
        await BeginAsync();
        await _groups.Admin.JoinAsync("c", ["c"]);
        await StopMoveAsync((Kind)before, source: "b");
        foreach (char name in lost)
            Restore($"{name}", BackUp($"{name}"));
        _groups.Own = _groups["a"];

        RebindPlan plan = await RebindAsync(acceptsLoss: true, replacesHome: true);

        // Until the release, the source cannot show that it has all that it has sent.
        Assert.Equal(
            lost.Contains('b') && (Kind)before is Kind.Piece or Kind.Release ? [LossKind.Dropped] : [],
            plan.Losses.Select(loss => loss.Kind));
        await AssertSettlesAsync();
    }

    [Fact]
    public async Task A_decided_move_whose_source_has_only_an_old_backup_goes_to_its_target()
    {
        await BeginAsync();
        Records old = BackUp("b");
        await WriteAllAsync("new");
        await _groups.Admin.JoinAsync("c", ["c"]);
        await StopMoveAsync(Kind.Serve, source: "b");
        uint[] moving = [.. _groups.Layout.Map.Move.Slots];
        Restore("b", old);

        Assert.Contains("-accept-loss", (await RefusalAsync(RebindAsync())).Cure);
        SlotLoss loss = Assert.Single((await RebindAsync(acceptsLoss: true)).Losses);

        Assert.Equal((LossKind.Unfinished, "c"), (loss.Kind, loss.Group));
        Assert.Equal(moving, loss.Slots);
        Assert.Equal(CountKeys(slot => slot < 512 || moving.Contains((uint)slot)), await CountAsync("new"));
    }

    [Fact]
    public async Task A_home_from_before_later_moves_gives_up_the_slots_that_running_groups_have()
    {
        await _groups.Admin.InitAsync("a");
        await WriteAllAsync("old");
        Records alone = BackUp("a");
        await JoinAsync("b");
        await JoinAsync("c");
        await WriteAllAsync("new");
        int kept = CountKeys(slot => _groups.Layout[slot].Owner != 1);
        _groups.Own = Restore("a", alone, address: "a2");

        Assert.Contains("-replace-home", (await RefusalAsync(RebindAsync(named: ["b", "b"]))).Cure);
        Assert.Empty((await RebindAsync(replacesHome: true, named: ["b", "b"])).Losses);

        Assert.Equal((kept, Keys - kept), (await CountAsync("new"), await CountAsync("old")));
        await WriteAllAsync("old");
        await AssertSettlesAsync();
    }

    [Fact]
    public async Task Slots_whose_data_is_gone_or_older_need_consent()
    {
        await BeginAsync();
        Records[] before = [BackUp("b"), BackUp("c")];
        await JoinAsync("c");
        await WriteAllAsync("new");
        ShardLayout layout = _groups.Layout;
        Restore("b", before[0]);
        Restore("c", before[1]);
        ulong[] indexes = [.. _all.Select(group => group.Index)];

        Assert.Contains("name an empty cluster", (await RefusalAsync(RebindAsync())).Cure);
        Assert.Contains("is gone", (await RefusalAsync(RebindAsync(named: ["c", "c"]))).Message);
        Assert.Equal(indexes, _all.Select(group => group.Index));
        RebindPlan plan = await RebindAsync(acceptsLoss: true, named: ["c", "c"]);

        Assert.Equal([(LossKind.Gone, "c"), (LossKind.Older, "b")], plan.Losses.Select(one => (one.Kind, one.Group)));
        Assert.Equal(layout.SlotsOf(layout.Find("c")!), plan.Losses.SelectMany(loss => loss.Slots));
        Assert.Equal(CountKeys(slot => slot >= 512), await CountAsync("old"));
        await WriteAllAsync("old");
        await AssertSettlesAsync();
    }

    [Fact]
    public async Task A_copy_beside_the_original_takes_none_of_its_groups()
    {
        await BeginAsync();
        Restore("a", BackUp("a"), address: "a2", stopsOld: false);
        Restore("b", BackUp("b"), address: "b2", stopsOld: false);
        (ulong, ulong) indexes = (_groups["a"].Index, _groups["b"].Index);

        foreach (string[] named in (string[][])[["a", "a2"], ["b", "b2"]])
            Assert.Contains("still runs", (await RefusalAsync(RebindAsync(true, true, named))).Message);
        Assert.Contains("is group b, not a", (await RefusalAsync(RebindAsync(named: ["a", "b2"]))).Message);
        Assert.Contains("twice", (await RefusalAsync(RebindAsync(named: ["b", "b2", "b", "b"]))).Message);
        Assert.Contains("no group x", (await RefusalAsync(RebindAsync(named: ["x", "c"]))).Message);
        Assert.False((await RebindAsync()).IsNeeded);
        var copy = new ShardRebind(new ShardCalls(_groups, default)) { IsCopy = true };
        _groups["b"].IsDown = true;
        Assert.Contains("running group", (await RefusalAsync(copy.RunAsync(Named(["b", "b2"])))).Message);
        _groups["b"].IsDown = false;
        await copy.RunAsync(Named(["a", "a2", "b", "b2"]));

        Assert.Contains("another copy", (await RefusalAsync(RebindAsync(true, true, ["b", "b2"]))).Message);
        Assert.Equal(indexes, (_groups["a"].Index, _groups["b"].Index));
        _groups.Own = _groups["a2"];
        _groups["a"].IsDown = _groups["b"].IsDown = true;
        Assert.Equal(Keys, await CountAsync("old"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_whole_store_is_not_replaced_while_a_group_of_it_runs(bool wasRebound)
    {
        await BeginAsync();
        Records[] backup = [BackUp("a"), BackUp("b")];
        if (wasRebound)
        {
            Restore("b", backup[1]);
            await RebindAsync();
        }
        _groups["a"].IsDown = true;
        _groups.Own = Restore("a", backup[0], address: "a2", stopsOld: false);
        Restore("b", backup[1], address: "b2", stopsOld: false);

        Assert.Contains("still runs at b", (await RefusalAsync(RebindAsync(named: ["a", "a2", "b", "b2"]))).Message);
        _groups["b"].IsDown = true;
        await RebindAsync(named: ["a", "a2", "b", "b2"]);
    }

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    [InlineData("ab")]
    public async Task A_replaced_cluster_that_comes_back_fences_itself(string lost)
    {
        await BeginAsync();
        await JoinAsync("c");
        MemoryGroups.Group[] old = [.. lost.Select(name => _groups[$"{name}"])];
        foreach (MemoryGroups.Group group in old)
        {
            Restore(group.Name, BackUp(group.Name), address: $"{group.Name}2", stopsOld: false);
            group.IsDown = true;
        }
        _groups.Own = _groups["c"];
        await RebindAsync(replacesHome: true, named: [.. lost.SelectMany(name => (string[])[$"{name}", $"{name}2"])]);

        Array.ForEach(old, group => group.IsDown = false);
        foreach (MemoryGroups.Group group in _all)
            Assert.Equal(!old.Contains(group), _groups.Check(group).Allows(group.Machine.Shards.Table));

        AssertOneServerAtMost();
        Assert.Contains("left it out", Query(old[0], "k1").Message);
        Assert.Equal(Code.Refused, old[0].Apply(Command(Operation.Set, "k1"), _groups.NowMs).Code);
        Assert.Contains("force-recovery", (await RefusalAsync(RebindAsync(named: [lost[..1], lost[..1]]))).Cure);
        Assert.False((await RebindAsync()).IsNeeded);
    }

    [Fact]
    public async Task The_status_advises_a_rebind_for_a_group_that_was_restored_at_its_address()
    {
        await BeginAsync();
        Restore("b", BackUp("b"));

        ShardOverview overview = await ShardOverview.AskAsync(new ShardCalls(_groups, default), _groups.Layout);

        Assert.Contains("shards rebind", Assert.Single(StoreFindings.Of(overview)).Cure);
    }

    [Fact]
    public async Task A_group_serves_after_a_check_that_no_other_answers()
    {
        await BeginAsync();
        MemoryGroups.Group b = _groups["b"];
        _groups["a"].IsDown = true;

        Assert.False(new ShardPermit().Allows(b.Machine.Shards.Table));
        Assert.True(_groups.Check(b).Allows(b.Machine.Shards.Table));
    }

    [Fact]
    public async Task A_copy_at_an_address_of_the_original_does_not_fence_it()
    {
        await BeginAsync();
        _groups.Own = Restore("a", BackUp("a"));
        Restore("b", BackUp("b"), address: "b2", stopsOld: false);
        _groups.Check(_groups["b"]);

        Assert.Contains("still runs", (await RefusalAsync(RebindAsync(named: ["b", "b2"]))).Message);
        await new ShardRebind(new ShardCalls(_groups, default)) { IsCopy = true }.RunAsync(Named(["b", "b2"]));

        Assert.False(_groups.Check(_groups["b"]).IsReplaced);
    }

    [Fact]
    public async Task A_home_from_before_all_joins_learns_of_the_groups_that_call_it()
    {
        await RestoreLoneHomeAsync();
        _groups.Waits = () => _groups.Check(_groups["b"]);

        Assert.Contains("running: b", (await RefusalAsync(RebindAsync())).Message);
        await RebindAsync(replacesHome: true);

        Assert.Equal(CountKeys(slot => slot >= 512), await CountAsync("new"));
    }

    [Fact]
    public async Task A_group_that_a_rebind_misses_needs_consent_and_stops_and_its_data_can_be_brought_back()
    {
        Records alone = await RestoreLoneHomeAsync();
        var unconfirmed = new ShardRebind(new ShardCalls(_groups, default)) { ReplacesHome = true };

        Assert.Contains("-no-other-groups", (await RefusalAsync(unconfirmed.RunAsync([]))).Cure);
        _groups["b"].IsDown = true;
        await RebindAsync();
        _groups["b"].IsDown = false;
        Assert.True(_groups.Check(_groups["b"]).IsReplaced);
        AssertOneServerAtMost();

        _groups.Own = Restore("a", alone);
        Restore("b", BackUp("b"));
        await RebindAsync(named: ["b", "b"]);
        Assert.Equal(CountKeys(slot => slot >= 512), await CountAsync("new"));
    }

    [Fact]
    public async Task A_group_whose_addresses_have_all_changed_is_found_again()
    {
        await BeginAsync();
        _groups["b"].Name = "elsewhere";

        Assert.Contains("rebind b ADDRESSES", (await RefusalAsync(RebindAsync())).Cure);
        await RebindAsync(named: ["b", "elsewhere"]);

        Assert.Equal(Keys, await CountAsync("old"));
    }

    [Theory]
    [InlineData("a")]
    [InlineData("c")]
    [InlineData("abc")]
    public async Task A_rebind_that_breaks_off_at_any_step_is_run_again(string lost)
    {
        await BeginAsync();
        await _groups.Admin.JoinAsync("c", ["c"]);
        await StopMoveAsync(Kind.Serve, source: "b");
        foreach (char name in lost)
            Restore($"{name}", BackUp($"{name}"));
        _groups.Own = _groups["a"];

        for (int allowed = 1; allowed < 6; allowed++)
        {
            int steps = 0;
            _groups.BeforeStep = _ =>
            {
                AssertOneServerAtMost();
                if (steps++ == allowed)
                    throw new ShardException("the operator's machine fails");
            };
            Assert.Contains("has not ended", (await RefusalAsync(RebindAsync(replacesHome: true))).Message);
            _groups.BeforeStep = _ => { };
            Assert.Contains("rebind", (await RefusalAsync(_groups.Admin.PauseAsync(true))).Cure);
            ShardOverview overview = await ShardOverview.AskAsync(new ShardCalls(_groups, default), _groups.Layout);
            if (overview.IsCurrent)
                Assert.Contains(StoreFindings.Of(overview), finding => finding.Advice.Contains("shards rebind again"));
            await _groups.DelayAsync(1, default);
        }
        await RebindAsync(replacesHome: true);

        await AssertSettlesAsync();
    }

    [Fact]
    public async Task Steps_of_an_earlier_rebind_and_of_the_old_home_come_too_late()
    {
        await BeginAsync();
        await _groups.Admin.JoinAsync("c", ["c"]);
        await StopMoveAsync(Kind.Serve, source: "b");
        ShardLayout old = _groups.Layout;
        ShardRelease release = _groups["b"].Machine.Shards.Table!.State.Progress.Release;
        _groups.Own = Restore("a", BackUp("a"));
        await RebindAsync(replacesHome: true);
        byte[] first = _groups["c"].Log[^1].Command;
        Restore("b", BackUp("b"));
        await RebindAsync();
        var serve = new ShardStep
        {
            Kind = Kind.Serve,
            Home = old.Home.ClusterId,
            Map = old.Bytes,
            Move = release.Move,
            Release = release,
        };

        Assert.Equal(Code.ConditionFailed, _groups["c"].Apply(first, _groups.NowMs).Code);
        Assert.Equal(Code.ConditionFailed, _groups["c"].Apply(ShardCommand.Encode(serve), _groups.NowMs).Code);
        await AssertSettlesAsync();
    }

    private static Task<ShardException> RefusalAsync(Task command) => Assert.ThrowsAsync<ShardException>(() => command);

    private static IEnumerable<ShardGroup> Named(string[] pairs) =>
        pairs.Chunk(2).Select(pair => RebindSurvey.At(pair[0], [pair[1]]));

    private static int CountKeys(Func<int, bool> inSlot) =>
        Enumerable.Range(0, Keys).Count(i => inSlot(ShardSlots.Of(Encoding.UTF8.GetBytes($"k{i}"))));

    private static byte[] Command(Operation operation, string key, string value = "") =>
        KvClient.Encode(operation, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value));

    private ClientResult Query(MemoryGroups.Group group, string key) =>
        _groups.ReadAsync(RebindSurvey.At("", [group.Name]), Command(Operation.Get, key), default).AsTask().Result;

    private async Task BeginAsync()
    {
        await _groups.Admin.InitAsync("a");
        await JoinAsync("b");
        await WriteAllAsync("old");
    }

    // The home's backup is from before b joined, and b has newer values.
    private async Task<Records> RestoreLoneHomeAsync()
    {
        await _groups.Admin.InitAsync("a");
        await WriteAllAsync("old");
        Records alone = BackUp("a");
        await JoinAsync("b");
        await WriteAllAsync("new");
        _groups.Own = Restore("a", alone);
        return alone;
    }

    private async Task JoinAsync(string name)
    {
        await _groups.Admin.JoinAsync(name, [name]);
        await _groups.SettleAsync(Large);
    }

    // Stops the mover before a step of the move from a source: the second piece, or the change of the map that ends it.
    private async Task StopMoveAsync(Kind before, string source)
    {
        _groups.BeforeStep = kind =>
        {
            if (kind == before && _groups.Layout.Map.Move is { } move
                && _groups.Layout.Group(move.Source).Name == source
                && _groups["c"].Machine.Shards.Table!.State.Progress is { } progress
                && (before == Kind.SetMap ? progress.Release?.Move == move.Number : progress.Pieces > 0))
                throw new OperationCanceledException();
        };
        await _groups.SettleAsync(Large with { PieceBytesMax = 32 });
        _groups.BeforeStep = _ => { };
        Assert.NotNull(_groups.Layout.Map.Move);
    }

    private Records BackUp(string name) => [.. _groups[name].Log];

    // An empty command stands for an earlier restore.
    private MemoryGroups.Group Restore(string name, Records backup, string? address = null, bool stopsOld = true)
    {
        if (stopsOld)
            (_groups[name].IsDown, _groups[name].Name) = (true, $"lost{_all.Count}");
        MemoryGroups.Group restored = _groups.Add(address ?? name);
        _all.Add(restored);
        _groups.NowMs += 1_000;
        foreach ((ulong index, long timeMs, byte[] command) in backup.Append((0ul, 0L, [])))
        {
            if (command.Length > 0)
            {
                restored.Index = index - 1;
                restored.Apply(command, timeMs);
                continue;
            }
            restored.Machine.Shards.BeginNewCluster(new LogIndex(restored.Index), timeMicros: 0);
            restored.Log.Add((0, 0, []));
        }
        restored.Index = RestoredDirectory.FirstIndex(new LogIndex(restored.Index), _groups.NowMs * 1_000).Value;
        return restored;
    }

    private async Task<RebindPlan> RebindAsync(
        bool acceptsLoss = false, bool replacesHome = false, string[]? named = null)
    {
        _groups.NowMs++;
        var rebind = new ShardRebind(new ShardCalls(_groups, default))
        {
            AcceptsLoss = acceptsLoss,
            ReplacesHome = replacesHome,
            HasNoOtherGroups = true,
        };
        RebindPlan plan = await rebind.RunAsync(Named(named ?? []));
        AssertOneServerAtMost();
        return plan;
    }

    private void AssertOneServerAtMost() => Assert.DoesNotContain(
        Enumerable.Range(0, ShardSlots.Count),
        slot => _all.Count(group => group is { IsDown: false, Machine.Shards.Table: { State.Unbound: false } table }
            && table.Serves(slot)) > 1);

    private async Task AssertSettlesAsync()
    {
        Assert.Equal(Keys, await CountAsync("old"));
        await WriteAllAsync("last");
        await _groups.SettleAsync(Large);
        Assert.False(_groups.Layout.HasMoves);
        Assert.Equal(Keys, await CountAsync("last"));
        Assert.Equal(Keys, _all.Where(group => !group.IsDown).Sum(group => group.Machine.Count));
        await WriteAllAsync("last");
    }

    private async Task WriteAllAsync(string value)
    {
        for (int i = 0; i < Keys; i++)
        {
            ulong version = (await _groups.Router.WriteAsync(Command(Operation.Set, $"k{i}", value), default))
                .EnsureAnswered().Index;
            Assert.True(version > _versions.GetValueOrDefault($"k{i}"), $"the version of k{i} falls to {version}");
            _versions[$"k{i}"] = version;
        }
    }

    private async Task<int> CountAsync(string value)
    {
        int count = 0;
        for (int i = 0; i < Keys; i++)
        {
            ClientResult result = await _groups.Router.ReadAsync(Command(Operation.Get, $"k{i}"), null, default);
            count += ByteString.CopyFrom(result.EnsureAnswered().Payload.Span).ToStringUtf8() == value ? 1 : 0;
        }
        return count;
    }
}
