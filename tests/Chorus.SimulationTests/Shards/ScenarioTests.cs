using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Common.State;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Shards;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.SimulationTests.Shards;

/// <summary>Written courses of events, under all checks of the random runs.</summary>
public sealed class ScenarioTests
{
    [Fact]
    public void A_stopped_group_blocks_only_its_own_slots() => Play((store, client) =>
    {
        foreach (SimulatedGroup stopped in store.Groups)
        {
            stopped.SwitchOff();
            foreach (ModelSlot slot in store.Ledger.Slots)
                Assert.Equal(slot.Servers[^1] != stopped, store.Await(client.SetAsync(slot.Keys[0])));
            Assert.False(store.Await(client.ListAsync(0)));
            stopped.SwitchOn();
            store.Await("the group is back", () => stopped.HasConverged);
        }
    });

    [Fact]
    public void Other_slots_are_served_while_a_move_waits_for_its_target() => Play((store, client) =>
    {
        (ModelSlot moving, SimulatedGroup source, SimulatedGroup target) =
            (store.Ledger.Slots[0], store.Home, store.Groups[1]);
        store.StepApplied = (group, kind) =>
        {
            if (kind == Kind.Release && source.Table!.UseOf(moving.Number) == SlotUse.Frozen)
                store.World.Events.After(0, target.SwitchOff);
        };
        store.Await(store.NewAdmin().MoveAsync(moving.Number, target.Name));
        store.Await("the slot is released", () => target.Leader is null);

        Assert.False(store.Await(client.SetAsync(moving.Keys[0])));
        Assert.True(store.Await(client.SetAsync(store.Ledger.Slots[3].Keys[0])));
        Assert.True(store.Await(client.SetAsync(store.Ledger.Slots[2].Keys[0])));

        store.StepApplied = null;
        target.SwitchOn();
        store.Settle();
        Assert.Equal(target, moving.Servers[^1]);
        Assert.True(store.Await(client.ListAsync(0)));
    });

    [Fact]
    public void A_group_that_has_left_can_be_switched_off() => Play((store, client) =>
    {
        (ModelSlot slot, SimulatedGroup leaving) = (store.Ledger.Slots[1], store.Groups[1]);
        store.Await(store.NewAdmin().MoveAsync(slot.Number, null));
        store.Await(store.NewAdmin().LeaveAsync(leaving.Name));
        store.Settle();
        Assert.Equal(0, leaving.State.Count);
        leaving.SwitchOff();
        // The client still has a route to it, and has been idle for longer than it trusts its map.
        store.RunFor(6_000_000);

        Assert.True(store.Await(client.SetAsync(slot.Keys[0])));
        Assert.True(store.Await(client.ListAsync(0)));
    });

    [Theory]
    [InlineData(nameof(Kind.Arrive))]
    [InlineData(nameof(Kind.Piece))]
    [InlineData(nameof(Kind.Release))]
    [InlineData(nameof(Kind.Serve))]
    public void A_move_ends_although_all_machines_lose_power_after_a_step(string step) => Play((store, client) =>
    {
        ModelSlot slot = store.Ledger.Slots[1];
        store.StepApplied = (_, kind) =>
        {
            if (kind.ToString() != step)
                return;
            store.StepApplied = null;
            foreach (SimulatedGroup group in store.Groups)
            {
                store.World.Events.After(0, group.SwitchOff);
                store.World.Events.After(1_000_000, group.SwitchOn);
            }
        };
        store.Await(store.NewAdmin().MoveAsync(slot.Number, "c"));
        store.Settle();

        Assert.Null(store.StepApplied);
        Assert.Equal("c", slot.Servers[^1].Name);
        Assert.True(store.Await(client.ListAsync(0)));
    });

    [Fact]
    public void Slots_that_move_back_and_forth_leave_nothing_behind() => Play((store, client) =>
    {
        ModelSlot slot = store.Ledger.Slots[1];
        long Bytes() => store.Groups.Sum(group => ((IStateSize)group.State).UsedBytes);
        long before = Bytes();
        foreach (string name in (string[])["c", "b", "c", "a", "b"])
        {
            store.Await(store.NewAdmin().MoveAsync(slot.Number, name));
            store.Settle();
            Assert.Equal(name, slot.Servers[^1].Name);
            Assert.Equal(before, Bytes());
            Assert.True(store.Await(client.ListAsync(0)));
        }
    });

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void A_replaced_cluster_that_comes_back_acknowledges_no_write(int group) => Play((store, _) =>
    {
        (SimulatedGroup lost, ByteString key) = (store.Groups[group], store.Ledger.Slots[group].Keys[0]);
        byte[] set = lost.Table!.StampOf(ShardSlots.Of(key.Span))
            .AddTo(new KvCommand { Operation = KvCommand.Types.Operation.Set, Key = key }.ToByteArray());
        lost.SwitchOff();
        store.RunFor(store.ClockSpreadMicros);
        SimulatedGroup restored = store.Restore(lost);
        store.Await("the restored group has a leader", () => restored.HasConverged);
        var calls = new ShardCalls(new ClientProcess(store, "op", restored), default);
        store.Await(new ShardRebind(calls) { ReplacesHome = true, HasNoOtherGroups = true }.RunAsync(
            [RebindSurvey.At(restored.Name, restored.Addresses)]));
        var writer = new ClientProcess(store, "u2", lost) { IsAstray = true };

        foreach (SimulatedNode node in lost.Nodes)
            node.Permit = new ShardPermit();
        lost.SwitchOn();
        store.Await("the replaced cluster has a leader", () => lost.HasConverged);
        Assert.Equal(Code.Overloaded, store.Await(writer.WriteAsync(null, set, default).AsTask()).Code);
        ClientProcess[] sentries = [.. lost.Nodes.Select(node => StartSentry(store, lost, node))];
        Task<ClientResult> write = writer.WriteAsync(null, set, new(null, writer.NowMs + 9_000)).AsTask();
        Assert.Contains("left it out", store.Await(write).Message);

        // The fence is in its log, so it needs no other group after a restart.
        Array.ForEach(sentries, sentry => sentry.HasEnded = true);
        lost.SwitchOff();
        lost.SwitchOn();
        store.Await("it has a leader again", () => lost.HasConverged);
        Assert.Contains("left it out", store.Await(writer.WriteAsync(null, set, default).AsTask()).Message);
    });

    [Fact]
    public void A_group_that_restarts_while_the_home_is_down_serves_after_its_check() => Play((store, client) =>
    {
        SimulatedGroup group = store.Groups[1];
        store.Home.SwitchOff();
        group.SwitchOff();
        foreach (SimulatedNode node in group.Nodes)
        {
            node.Permit = new ShardPermit();
            StartSentry(store, group, node);
        }
        group.SwitchOn();
        store.Await("it has a leader", () => group.HasConverged);
        store.RunFor((ShardSentry.PatienceMs + 100) * 1_000);

        Assert.True(store.Await(client.SetAsync(store.Ledger.Slots[1].Keys[0])));
    });

    private static ClientProcess StartSentry(SimulatedStore store, SimulatedGroup group, SimulatedNode node)
    {
        var process = new ClientProcess(store, "op", group) { IsAstray = true };
        ShardTable? Table() => node.Process is { IsUp: true } up ? up.StateMachine.Shards!.Table : null;
        store.Watch(new ShardSentry(process, Table, node.Permit!, NullLogger.Instance).RunAsync(default));
        return process;
    }

    // Three groups, with the slots of the model pinned to a, b, c and a, and a client that has written every key.
    private static void Play(Action<SimulatedStore, StoreClient> scenario) => SimulatedStore.OnOwnThread(() =>
    {
        var store = new SimulatedStore(new RunId(RunKind.Sharded, 1));
        store.Moves = store.Moves with { SlotsMax = ShardSlots.Count };
        store.RunFor(500_000);
        store.Await(store.NewAdmin().InitAsync(store.Home.Name));
        foreach (SimulatedGroup group in store.Groups.Skip(1))
            store.Await(store.NewAdmin().JoinAsync(group.Name, group.Addresses));
        foreach ((int i, ModelSlot slot) in store.Ledger.Slots.Index())
            store.Await(store.NewAdmin().MoveAsync(slot.Number, store.Groups[i % 3].Name));
        store.StartMover("m0");
        store.Settle();
        var client = new StoreClient(store, new ClientProcess(store, "u1", store.Home));
        foreach (ByteString key in store.Ledger.Slots.SelectMany(slot => slot.Keys))
            Assert.True(store.Await(client.SetAsync(key)));
        scenario(store, client);
    });
}
