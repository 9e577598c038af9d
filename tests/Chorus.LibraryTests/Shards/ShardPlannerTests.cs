using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Tests.Properties;
using CsCheck;
using Google.Protobuf;

namespace Chorus.Tests.Shards;

public sealed class ShardPlannerTests
{
    [Fact]
    public void After_any_commands_the_shares_are_equal_and_no_slot_moves_needlessly() =>
        Gen.Select(Gen.Int[0, 4], Gen.Int[0, 5], Gen.Int[0, ShardSlots.Count - 1]).Array[1, 14].Holds(
            20,
            commands =>
            {
                ShardLayout layout = ShardPlanner.First(Group(0));
                foreach ((int kind, int group, int slot) in commands)
                {
                    layout = Try(layout, kind switch
                    {
                        0 or 1 => planner => planner.Join(Group(group)),
                        2 => planner => planner.Leave($"g{group}"),
                        3 => planner => planner.Pin(slot, $"g{group}"),
                        _ => FinishOneMove,
                    });
                    CheckBalance(layout);
                }
            });

    [Fact]
    public void A_second_join_does_not_move_a_slot_twice()
    {
        ShardLayout layout = Try(Try(ShardPlanner.First(Group(0)), p => p.Join(Group(1))), p => p.Join(Group(2)));

        Assert.Equal([(1u, 342u), (3u, 341u), (2u, 341u)], layout.Map.Ranges.Select(r => (r.Wanted, r.Count)));
    }

    [Fact]
    public void A_map_keeps_the_changes_of_256_versions()
    {
        ShardLayout layout = ShardPlanner.First(Group(0));
        for (int i = 0; i < 300; i++)
            layout = Try(layout, planner => planner.Note("a change"));

        Assert.Equal(ShardPlanner.HistoryVersions, layout.Map.History.Count);
    }

    // A group that both gives and takes unpinned slots could have kept one instead.
    private static void CheckBalance(ShardLayout layout)
    {
        ShardRange[] slots = [.. Enumerable.Range(0, ShardSlots.Count).Select(slot => layout[slot])];
        int[] shares =
        [
            .. layout.Map.Groups.Where(group => !group.Leaving)
                .Select(group => slots.Count(slot => slot.Wanted == group.Number)),
        ];
        Assert.Equal(ShardSlots.Count, shares.Sum());
        Assert.InRange(shares.Max() - shares.Min(), 0, 1);
        ShardRange[] moving = [.. slots.Where(slot => !slot.Pinned && slot.Wanted != slot.Owner)];
        Assert.Empty(moving.Select(slot => slot.Owner).Intersect(moving.Select(slot => slot.Wanted)));
    }

    private static void FinishOneMove(ShardPlanner planner)
    {
        int[] wanted = [.. Enumerable.Range(0, ShardSlots.Count).Where(at => planner[at].Wanted != planner[at].Owner)];
        if (wanted is not [var first, ..])
            return;
        (uint source, uint target) = (planner[first].Owner, planner[first].Wanted);
        planner.Plan(
            wanted.Where(at => planner[at].Owner == source && planner[at].Wanted == target).Select(at => (uint)at),
            source, target, 0);
        planner.Finish(0);
    }

    private static ShardLayout Try(ShardLayout layout, Action<ShardPlanner> change)
    {
        var planner = new ShardPlanner(layout);
        try
        {
            change(planner);
        }
        catch (ShardException)
        {
            return layout;
        }
        return planner.ToLayout();
    }

    private static ShardGroup Group(int number) =>
        new() { Name = $"g{number}", ClusterId = ByteString.CopyFrom([(byte)number, .. new byte[15]]) };
}
