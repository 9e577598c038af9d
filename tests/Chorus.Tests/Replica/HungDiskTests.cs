using Chorus.Common.Protocol;
using static Chorus.Tests.Replica.ResourceWorld;

namespace Chorus.Tests.Replica;

public sealed class HungDiskTests
{
    [Fact]
    public void While_the_disks_of_all_followers_hang_every_member_says_that_commits_hang()
    {
        using var world = new ResourceWorld(0, 0, 0);
        (Node leader, Node[] followers) = (world.Leader, world.Followers);
        foreach (Node follower in followers)
            follower.Disk.IsHeld = true;

        leader.Send(Set("k", 1));
        world.Run(9_000);
        Assert.False(leader.Status().CommitsHang);
        world.Run(3_000);

        Assert.False(leader.Status().DiskHangs);
        Assert.All(world.Nodes, node => Assert.True(node.Status().CommitsHang));
        followers[0].Disk.IsHeld = false;
        world.Run(500);
        Assert.False(leader.Status().CommitsHang);
    }

    [Fact]
    public void Commits_do_not_hang_while_a_majority_has_disks_that_work_or_nothing_is_written()
    {
        using var world = new ResourceWorld(0, 0, 0);
        world.Followers[0].Disk.IsHeld = true;

        Assert.Equal(Code.Ok, world.Ask(Set("k", 1)).Code);
        world.Run(12_000);

        Assert.False(world.Leader.Status().CommitsHang);
    }
}
