using Chorus.Common.Protocol;
using static Chorus.Tests.Replica.ResourceWorld;

namespace Chorus.Tests.Replica;

public sealed class FullDiskTests
{
    private const int DiskBytes = 100 << 10;

    [Fact]
    public void A_leader_with_a_full_disk_hands_over_and_no_write_fails()
    {
        using var world = new ResourceWorld(0, 0, 0);
        Node full = world.Leader;
        full.FillDisk();
        for (int i = 0; i < 100; i++)
            Assert.Equal(Code.Ok, world.Ask(Set($"k{i}", 1_000)).Code);
        Assert.NotSame(full, world.Leader);

        // It cannot catch up, and says so instead of letting reads wait.
        Assert.True(full.Status().LogBlocked);
        Assert.Equal(Code.DiskFull, full.Ask(new Request { Read = SessionWorld.Get("k99") }).Code);
        full.Storage.CapacityBytes = long.MaxValue;
        world.Run(3_000);
        Assert.Equal(Code.Ok, full.Ask(new Request { Read = SessionWorld.Get("k99") }).Code);
    }

    [Fact]
    public void When_all_disks_are_full_the_leader_stays_and_refuses_for_good()
    {
        using var world = new ResourceWorld(0, 0, 0);
        Node leader = world.Leader;
        foreach (Node node in world.Nodes)
            node.FillDisk();
        Response refusal = WriteUntilFailure(world);
        Assert.Equal((Code.DiskFull, "disk_full"), (refusal.Code, refusal.Payload.ToStringUtf8()));
        world.Run(6_000);
        Assert.Same(leader, world.Leader);
        Assert.All(world.Nodes, node => Assert.Equal("the leader's disk is full", node.Status().WritesRefused));
        Assert.All(world.Nodes, node =>
            Assert.Equal(Code.Ok, node.Ask(new Request { Read = SessionWorld.Get("k0") }).Code));
    }

    [Fact]
    public void A_leader_refuses_writes_that_its_full_followers_could_not_commit()
    {
        using var world = new ResourceWorld(0, 0, 0);
        foreach (Node node in world.Followers)
            node.FillDisk();
        Assert.Equal(Code.OutcomeUnknown, WriteUntilFailure(world).Code);
        Response refusal = world.Leader.Ask(Set("k", 1));
        Assert.Equal(Code.DiskFull, refusal.Code);
        Assert.Contains(world.Followers[0].Name, refusal.Message, StringComparison.Ordinal);
        world.Followers[0].Storage.CapacityBytes = long.MaxValue;
        world.Run(3_000);
        Assert.Equal(Code.Ok, world.Leader.Ask(Set("k", 1)).Code);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_small_state_never_fills_a_small_disk_with_its_log(int voters)
    {
        using var world = new ResourceWorld(new long[voters]);
        foreach (Node node in world.Nodes)
            node.Storage.CapacityBytes = DiskBytes;
        for (int i = 0; i < 5 * DiskBytes / 1_000; i++)
        {
            Assert.Equal(Code.Ok, world.Ask(Set("k", 1_000)).Code);
            world.Run(20);
        }
        Assert.All(world.Nodes, node => Assert.Equal(world.Leader.Log.LastIndex, node.Replica.AppliedIndex));
        Assert.Single(world.Leader.Heard.Lines, line => line.Contains("-keep", StringComparison.Ordinal));
    }

    [Fact]
    public void A_log_that_has_filled_its_disk_is_cut_after_a_restart()
    {
        using var world = new ResourceWorld(0);
        Node node = world.Leader;
        Restart(yields: false);
        node.Storage.CapacityBytes = DiskBytes;
        Assert.Equal(Code.DiskFull, WriteUntilFailure(world, keys: 1).Code);
        // Room for two snapshots, but not for a segment.
        node.FillDisk();
        node.Storage.CapacityBytes += node.Log.SegmentBytes / 2;
        Restart(yields: true);
        Assert.Equal(Code.Ok, world.Ask(Set("k0", 1_000)).Code);

        void Restart(bool yields)
        {
            node.Stop();
            node.YieldsToFullDisk = yields;
            node.Start();
            world.Run(1_000);
        }
    }

    [Fact]
    public void A_disk_with_room_keeps_the_whole_log()
    {
        using var world = new ResourceWorld(0);
        world.Leader.Storage.CapacityBytes = 10 * DiskBytes;
        for (int i = 0; i < DiskBytes / 1_000; i++)
            Assert.Equal(Code.Ok, world.Ask(Set("k", 1_000)).Code);
        world.Run(2_000);
        Assert.Equal((1ul, 0L), (world.Leader.Log.FirstIndex.Value, world.Leader.Replica.Counters.Snapshots));
    }

    private static Response WriteUntilFailure(ResourceWorld world, int keys = 1_000) => Enumerable.Range(0, 1_000)
        .Select(i => world.Ask(Set($"k{i % keys}", 1_000))).First(response => response.Code != Code.Ok);
}
