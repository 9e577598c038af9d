using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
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

    [Fact]
    public void A_leader_whose_file_hangs_names_it_and_hands_over_to_the_voter_whose_files_work()
    {
        using var world = new ResourceWorld(0, 0, 0);
        (Node leader, Node[] followers) = (world.Leader, world.Followers);
        Hang(followers[0]);
        DiskMonitor.Call call = Hang(leader);

        world.Run(4_500);
        Assert.False(leader.Status().DiskHangs);
        world.Run(2_000);

        Assert.Same(followers[1], world.Leader);
        Status status = leader.Status();
        Assert.True(status.DiskHangs);
        Assert.Equal("/data/topics/a.messages", status.HungFile);
        Assert.InRange(status.HungMicros, 6_000_000UL, 7_000_000UL);
        call.Dispose();
        world.Run(200);
        Assert.False(leader.Status().DiskHangs);
    }

    [Fact]
    public void A_leader_stays_and_takes_writes_while_the_files_of_all_voters_hang()
    {
        using var world = new ResourceWorld(0, 0, 0);
        Node leader = world.Leader;
        ulong term = leader.Status().Term;
        foreach (Node node in world.Nodes)
            Hang(node);

        world.Run(12_000);

        Assert.Equal(Code.Ok, leader.Ask(Set("k", 1)).Code);
        Assert.Equal(term, leader.Status().Term);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_voter_whose_file_hangs_leaves_an_election_to_another(int hung)
    {
        using var world = new ResourceWorld(0, 0, 0);
        Node[] followers = world.Followers;
        Hang(followers[hung]);
        world.Run(5_500);
        ulong term = world.Leader.Status().Term;

        world.Leader.Stop();
        world.Run(1_000);

        Assert.Same(followers[1 - hung], world.Leader);
        Assert.Equal(term + 1, world.Leader.Status().Term);
    }

    [Fact]
    public void A_voter_whose_file_hangs_leads_for_a_moment_if_only_it_has_all_entries()
    {
        using var world = new ResourceWorld(0, 0, 0);
        (Node hung, Node behind) = (world.Followers[0], world.Followers[1]);
        Hang(hung);
        behind.Stop();
        Assert.Equal(Code.Ok, world.Ask(Set("k", 1)).Code);
        world.Run(5_500);

        world.Leader.Stop();
        behind.Start();
        world.Run(8_000);

        Assert.Same(behind, world.Leader);
        Assert.Equal(Code.Ok, world.Ask(Delete("k")).Code);
    }

    [Fact]
    public void A_leader_takes_writes_while_it_waits_for_the_old_log_that_a_voter_lacks()
    {
        using var world = new ResourceWorld(0, 0, 0);
        (Node leader, Node absent) = (world.Leader, world.Followers[0]);
        absent.Stop();
        LogIndex missed = leader.Log.LastIndex.Next;
        do
            Assert.Equal(Code.Ok, world.Ask(Set("k", 1_000)).Code);
        while (leader.Log.IsAtHand(missed));

        leader.Reader.IsHeld = true;
        absent.Start();
        world.Run(1_000);
        Assert.Equal(Code.Ok, leader.Ask(Set("k", 1)).Code);
        Assert.True(absent.Log.LastIndex < missed);
        leader.Reader.IsHeld = false;
        world.Run(2_000);

        Assert.Equal(leader.Log.LastIndex, absent.Log.LastIndex);
    }

    private static DiskMonitor.Call Hang(Node node) =>
        node.Disks.AddCaller().Begin(FileCallKind.Write, "/data/topics/a.messages");
}
