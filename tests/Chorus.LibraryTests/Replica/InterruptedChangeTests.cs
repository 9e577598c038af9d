using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Tests.Log;
using static Chorus.Tests.Replica.ResourceWorld;

namespace Chorus.Tests.Replica;

/// <summary>A configuration is written, and a fault keeps it from being committed.</summary>
public sealed class InterruptedChangeTests
{
    [Fact]
    public void A_founder_begins_again_if_a_power_loss_has_left_the_first_term_without_the_first_entry()
    {
        static void SaveFirstTerm(Node node)
        {
            using RecordLog log =
                RecordLog.Open(node.Storage, new InlineDiskExecutor(), LogTestOptions.Small, Guid.Empty);
            log.SaveHardState(new HardState(new Term(1), NodeId.None, LogIndex.Zero));
            log.Flush();
        }

        using var world = new ResourceWorld(SaveFirstTerm, 0);

        Node founder = world.Nodes[0];
        Assert.Equal(new Term(1), founder.Log.Recovered.HardState.Term);
        Assert.Equal(Code.Ok, founder.Ask(Set("k", 1)).Code);
    }

    [Fact]
    public void A_repeated_removal_is_not_told_that_the_member_is_gone_while_that_can_be_rolled_back()
    {
        using var world = new ResourceWorld(0, 0, 0);
        Node leader = world.Leader;
        Node staying = world.Followers[0];
        var removal = new Request { RemoveMember = new RemoveMember { Id = world.Followers[1].Name } };
        staying.Disk.IsHeld = true;
        leader.Send(removal);
        world.Run(10);

        ulong repeated = leader.Send(removal);
        world.Run(100);
        Assert.DoesNotContain(repeated, leader.Answers.Keys);

        staying.Disk.IsHeld = false;
        world.Run(100);
        Assert.Equal(Code.NotFound, leader.Answers[repeated].Code);
    }
}
