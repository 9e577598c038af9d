using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Shards;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.SimulationTests.Shards;

/// <summary>Written courses of events, under all checks of the random runs.</summary>
[Collection(nameof(ShardedRunTests))]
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
        long Bytes() => store.Groups.Sum(group => ((IMeasuredState)group.State).Size!.UsedBytes);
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

    // Three groups, with the slots of the model pinned to a, b, c and a, and a client that has written every key.
    private static void Play(Action<SimulatedStore, StoreClient> scenario) => SimulatedStore.OnOwnThread(() =>
    {
        var store = new SimulatedStore(Plan.LastUnshardedSeed + 1);
        store.Moves = store.Moves with { SlotsMax = ShardSlots.Count };
        store.RunFor(500_000);
        store.Await(store.NewAdmin().InitAsync(store.Home.Name, force: false));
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
