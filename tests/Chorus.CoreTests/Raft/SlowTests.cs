using Chorus.Raft;

namespace Chorus.Tests.Raft;

/// <summary>Single rules for slow disks and links. The simulator checks that together they give progress.</summary>
public sealed class SlowTests
{
    [Fact]
    public void The_only_voter_waits_for_its_vote_however_long_that_takes()
    {
        var cluster = new TestCluster(1);
        TestNode node = cluster["a"];
        node.DiskIsPrompt = false;
        cluster.Tick(2_000);
        node.Flush();
        Assert.Equal((Role.Leader, Say.In(2)), (node.Node.Role, node.Node.Term));
    }

    [Fact]
    public void A_vote_that_arrives_after_the_timeout_still_elects()
    {
        var cluster = new TestCluster(3) { Drops = message => message is VoteResponse };
        TestNode node = cluster["a"];
        TickAloneUntil(Role.Candidate);
        cluster.Drops = _ => true;
        TickAloneUntil(Role.PreCandidate);

        node.Receive(Say.Voted("b", "a", term: 2));
        Assert.Equal((Role.Leader, Say.In(2)), (node.Node.Role, node.Node.Term));

        // A term is led once, even if its votes arrive again.
        TickAloneUntil(Role.PreCandidate);
        node.Receive(Say.Voted("b", "a", term: 2));
        node.Receive(Say.Voted("c", "a", term: 2));
        Assert.Equal(Role.PreCandidate, node.Node.Role);

        void TickAloneUntil(Role role)
        {
            for (int i = 0; i < 5_000 && node.Node.Role != role; i++)
            {
                node.Tick();
                cluster.Deliver();
            }
            Assert.Equal(role, node.Node.Role);
        }
    }

    [Fact]
    public void A_leader_stays_if_all_disks_stall_just_after_the_others_have_flushed()
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect();
        leader.DiskIsPrompt = false;
        leader.Propose(1);
        cluster.Deliver();
        foreach (TestNode follower in cluster.Followers)
            follower.DiskIsPrompt = false;
        leader.Propose(2);
        cluster.Tick(500);
        Assert.Equal(Role.Leader, leader.Node.Role);
    }

    [Fact]
    public void A_leader_whose_disk_hangs_leaves_soon_after_the_others_can_commit_again()
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect();
        TestNode absent = cluster.Followers.First();
        absent.Crash();
        leader.DiskIsPrompt = false;
        leader.Propose(1);
        cluster.Tick(3_000);
        Assert.Equal(Role.Leader, leader.Node.Role);

        absent.Start();
        cluster.TickUntil(() => leader.Node.Role != Role.Leader, "a handover", ticksMax: 4_100);
    }

    [Theory]
    [InlineData(0, 30)]
    [InlineData(200, 480)]
    public void After_a_gap_a_follower_waits_for_twice_the_round_trip_to_its_leader(int tripTicks, int timeoutTicks)
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect("a");
        TestNode follower = cluster["b"];
        cluster.Isolate(follower);
        cluster.Tick(200);
        cluster.Heal();
        cluster.TickUntil(() => follower.Node.Leader == leader.Id, "the leader");

        cluster.Tick(tripTicks);
        follower.Receive(new PreVoteResponse(leader.Id, leader.Incarnation, follower.Id, leader.Node.Term, false));

        Assert.Equal(timeoutTicks, follower.Node.ElectionTimeoutTicks);
    }

    [Fact]
    public void Responses_that_arrive_together_after_an_outage_say_nothing_about_the_round_trip()
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect("a");
        TestNode follower = cluster["b"];
        cluster.Isolate(follower);
        cluster.Tick(600);
        cluster.Heal();
        cluster.Tick(300);
        for (int i = 0; i < 5; i++)
            follower.Receive(new PreVoteResponse(leader.Id, leader.Incarnation, follower.Id, leader.Node.Term, false));
        Assert.Equal(30, follower.Node.ElectionTimeoutTicks);
    }

    [Theory]
    [InlineData(100, 120)]
    [InlineData(600, 30)]
    public void Only_brief_silences_raise_a_followers_timeout(int silenceTicks, int timeoutTicks)
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect("a");
        for (int i = 0; i < 9; i++)
        {
            cluster.Isolate(cluster["b"]);
            cluster.Tick(silenceTicks);
            cluster.Heal();
            cluster.TickUntil(() => cluster["b"].Node.Leader == leader.Id, "the leader");
            cluster.Tick(10);
        }
        Assert.Equal(timeoutTicks, cluster["b"].Node.ElectionTimeoutTicks);
    }

    [Fact]
    public void A_long_silence_that_ends_with_a_large_message_raises_the_timeout()
    {
        var cluster = new TestCluster(3, options: new RaftOptions { MessageBytes = TestNode.EntryBytes });
        TestNode leader = cluster.Elect("a");
        cluster.Deliver();
        cluster.Isolate(cluster["b"]);
        cluster.Tick(600);
        cluster.Heal();
        leader.Propose(1);
        cluster.Deliver();
        Assert.Equal(60, cluster["b"].Node.ElectionTimeoutTicks);
    }

    [Fact]
    public void Outages_of_the_whole_network_do_not_slow_the_next_fail_over()
    {
        var cluster = new TestCluster(3);
        for (int i = 0; i < 9; i++)
        {
            cluster.Elect();
            cluster.Tick(100);
            cluster.Drops = _ => true;
            cluster.Tick(600);
            cluster.Drops = null;
        }
        cluster.Elect();
        cluster.Tick(10);
        Assert.All(cluster.Nodes, node => Assert.InRange(node.Node.ElectionTimeoutTicks, 30, 60));
    }

    [Fact]
    public void Leaders_that_die_do_not_slow_the_next_fail_over()
    {
        var cluster = new TestCluster(3);
        for (int i = 0; i < 10; i++)
        {
            TestNode leader = cluster.Elect();
            cluster.Tick(10);
            Assert.All(cluster.Followers, node => Assert.Equal(30, node.Node.ElectionTimeoutTicks));
            leader.Crash();
            cluster.Elect();
            leader.Start();
        }
    }

    [Fact]
    public void A_long_message_keeps_the_leader_but_confirms_no_read()
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect();
        Term term = leader.Node.Term;
        cluster.Drops = message => message.From == leader.Id;
        leader.Read(out _);
        for (int i = 0; i < 500; i++)
        {
            foreach (TestNode follower in cluster.Followers)
                follower.Node.ReceivePartial(term);
            cluster.Tick();
        }
        Assert.Equal((Role.Leader, term), (leader.Node.Role, leader.Node.Term));
        Assert.Empty(leader.Reads);
    }

    [Fact]
    public void Entries_cross_a_link_with_a_long_round_trip_once()
    {
        const int DelayTicks = 20;
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect();
        cluster.Tick(10);
        cluster.Sent.Clear();
        Queue<List<TestCluster.Envelope>> underWay = [];
        for (ulong tick = 0; tick < 1_000; tick++)
        {
            if (tick % 100 == 0)
                leader.Propose(tick);
            foreach (TestNode node in cluster.Nodes)
                node.Tick();
            underWay.Enqueue(cluster.TakeNetwork());
            if (underWay.Count > DelayTicks)
                underWay.Dequeue().ForEach(cluster.Hand);
        }
        Assert.True(cluster.HasConverged());
        Assert.Equal(2 * 10, cluster.Sent.OfType<AppendRequest>().Sum(append => (int)append.Entries.Count));
    }
}
