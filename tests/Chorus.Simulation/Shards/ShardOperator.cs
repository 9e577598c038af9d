using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Shards;

/// <summary>Shards the store, then changes its map at random with the production commands.</summary>
internal sealed class ShardOperator(SimulatedStore store)
{
    private readonly SeededRandom _random = store.World.Random.Fork();
    private readonly ClientProcess _clock = new(store, "op", store.Home);

    /// <summary>Commands that succeeded.</summary>
    public int Changes { get; private set; }

    /// <summary>Whether a group is to be lost and restored, or that is under way.</summary>
    public bool Restores { get; set; }

    /// <summary>Gives commands until told to stop, and leaves the store sharded and moves allowed.</summary>
    public async Task RunAsync(Func<bool> isOver)
    {
        double pauseMs = _random.Pick([60.0, 200, 400]);
        await _clock.DelayAsync(_random.Between(100, 500));
        while (store.Layout is null)
            await TryAsync("init", store.NewAdmin().InitAsync(store.Home.Name));
        while (!isOver())
        {
            await ChangeAsync(store.Layout);
            if (Restores && store.Layout.Map.Groups.Count > 1 && _random.Chance(0.4))
            {
                await new Restoration(store, _random).RunAsync();
                Restores = false;
            }
            await _clock.DelayAsync(1 + _random.Exponential(store.Layout.Map.Groups.Count == 1 ? 10 : pauseMs));
        }
        // Also if the map is not paused: a command whose outcome is unknown may be on its way.
        while (!await TryAsync("resume", store.NewAdmin().PauseAsync(false)))
            await _clock.DelayAsync(50);
    }

    private async Task ChangeAsync(ShardLayout layout)
    {
        // A group seldom finishes leaving within a run, so one that has gets more than its share of the commands.
        SimulatedGroup[] gone = [.. store.Groups.Where(one => layout.Find(one.ClusterId) is { Gone: true })];
        SimulatedGroup group = _random.Pick(gone.Length > 0 && _random.Chance(0.6) ? gone : store.Groups);
        ShardGroup? known = layout.Find(group.ClusterId);
        ShardAdmin admin = store.NewAdmin(store.GroupOf(_random.Pick([.. layout.Present]).ClusterId));
        int slot = _random.Pick(store.Ledger.Slots).Number;
        double dice = _random.NextDouble();
        if (layout.Map.Paused || dice < 0.03)
            await TryAsync("pause or resume", admin.PauseAsync(!layout.Map.Paused));
        else if (known is { Gone: true } && dice < 0.5)
        {
            store.Situations.Note(Situation.GroupSwitchedOff);
            group.SwitchOff();
        }
        else if (known is null || (known.Leaving && dice < 0.8))
        {
            group.SwitchOn();
            await TryAsync($"join {group.Name}", admin.JoinAsync(group.Name, group.Addresses));
        }
        else if (known.Leaving || dice < 0.35)
        {
            foreach (ModelSlot pinned in store.Ledger.Slots.Where(
                one => layout[one.Number] is { Pinned: true } range && range.Wanted == known.Number))
                await TryAsync($"move {pinned.Number} auto", admin.MoveAsync(pinned.Number, null));
            await TryAsync($"leave {group.Name}", admin.LeaveAsync(group.Name));
        }
        else
            await TryAsync($"move {slot} {group.Name}", admin.MoveAsync(slot, group.Name));
    }

    private async Task<bool> TryAsync(string command, Task<ShardLayout> running)
    {
        store.World.Trace.Add("op", command);
        try
        {
            await running;
            Changes++;
            return true;
        }
        catch (ShardException refusal)
        {
            store.World.Trace.Add("op", "fails", detail: refusal.Message);
            return false;
        }
    }
}
