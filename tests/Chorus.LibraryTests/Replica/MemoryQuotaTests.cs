using Chorus.Common.Protocol;
using Google.Protobuf;
using static Chorus.Tests.Replica.ResourceWorld;
using Action = Chorus.Common.Protocol.MemberChange.Types.Action;

namespace Chorus.Tests.Replica;

public sealed class MemoryQuotaTests
{
    private const long Quota = 10_000;

    [Fact]
    public void A_write_beyond_the_quota_is_refused_before_the_log()
    {
        using var world = new ResourceWorld(Quota);
        Assert.Equal(8, Fill(world));
        var end = world.Leader.Log.LastIndex;
        Response refusal = world.Ask(Set("more", 1_100));
        Assert.Equal((Code.Refused, "memory_full"), (refusal.Code, refusal.Payload.ToStringUtf8()));
        Assert.Contains("-maxmemory", refusal.Cure, StringComparison.Ordinal);
        Assert.Equal(end, world.Leader.Log.LastIndex);
        Assert.Single(world.Leader.Heard.Lines, line => line.Contains("memory quota", StringComparison.Ordinal));
    }

    [Fact]
    public void Over_the_quota_a_restarted_node_serves_all_that_does_not_grow_the_state()
    {
        using var world = new ResourceWorld(Quota);
        Assert.Equal(Code.Ok, world.Ask(new Request { Write = SessionWorld.Increment("counter") }).Code);
        Fill(world);
        Node node = world.Leader;
        node.Stop();
        node.QuotaBytes = Quota / 2;
        node.Start();
        world.Run(1_000);
        Assert.Equal(Code.Ok, world.Ask(new Request { Read = SessionWorld.Get("k0") }).Code);
        Assert.Equal(Code.Ok, world.Ask(Set("k0", 1_000)).Code);
        Assert.Equal(Code.Ok, world.Ask(new Request { Write = SessionWorld.Increment("counter") }).Code);
        Assert.Equal(Code.Refused, world.Ask(Set("k0", 1_001)).Code);
        Assert.Equal(Code.Refused, world.Ask(new Request { Write = SessionWorld.Increment("other") }).Code);
        Assert.Equal(Code.Refused, world.Ask(Edit(KvEdit.Append, "k0")).Code);
        Assert.Equal(Code.Refused, world.Ask(Edit(KvEdit.Check, "k0", Edit(KvEdit.Put, "new"))).Code);
        Assert.Equal(Code.Ok, world.Ask(Edit(KvEdit.Touch, "k0")).Code);
        for (int i = 0; i < 6; i++)
            Assert.Equal(Code.Ok, world.Ask(Delete($"k{i}")).Code);
        Assert.Equal(Code.Ok, world.Ask(Set("new", 1_000)).Code);
    }

    [Fact]
    public void Writes_that_are_not_yet_applied_count()
    {
        using var world = new ResourceWorld(Quota);
        ulong[] ids = [.. Enumerable.Range(0, 30).Select(i => world.Leader.Send(Set($"k{i}", 1_000)))];
        world.Run(100);
        Assert.Equal(8, ids.Count(id => world.Leader.Answers[id].Code == Code.Ok));
        Assert.InRange(world.Leader.Status().StateBytes, 8_000ul, (ulong)Quota);
    }

    [Fact]
    public void A_write_that_is_sent_again_gets_its_first_answer_at_the_quota()
    {
        using var world = new ResourceWorld(Quota);
        Response opened = world.Ask(new Request { ChangeSession = new ChangeSession() });
        Request append = SessionWorld.Write(opened.Index, 1, Edit(KvEdit.Append, "log", bytes: 2_000).Write);
        Response first = world.Ask(append);
        Fill(world);
        Response again = world.Ask(append);
        Assert.Equal((Code.Ok, first.Index), (again.Code, again.Index));
        append.Sequence = 2;
        Assert.Equal(Code.Refused, world.Ask(append).Code);
    }

    [Fact]
    public void The_smallest_voter_counts_even_when_it_is_down_and_another_node_leads()
    {
        using var world = new ResourceWorld(10 * Quota, 10 * Quota, 10 * Quota);
        Node small = world.Followers[0];
        small.Stop();
        small.QuotaBytes = Quota;
        small.Start();
        world.Run(11_000);
        small.Stop();
        world.Run(1_000);
        Node old = world.Leader;
        Assert.Equal(Code.Ok, old.Ask(new Request { TransferLeadership = new TransferLeadership() }).Code);
        Assert.NotSame(old, world.Leader);
        Assert.Equal(8, Fill(world));
        Assert.Contains($"{small.Name} allows", world.Ask(Set("more", 2_000)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_learner_whose_quota_is_below_the_state_is_not_promoted_on_request()
    {
        using var world = new ResourceWorld(Quota, Quota, Quota);
        Node small = StopLearner(world, Quota / 10);
        small.Start();
        world.Run(1_000);
        Response refusal = world.Ask(Change(Action.Promote, small));
        Assert.Equal(Code.Refused, refusal.Code);
        Assert.Contains("its memory quota is 1000 bytes", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(Member.Types.Kind.Learner, Seen(world, small).Member.Kind);
    }

    [Fact]
    public void No_leader_promotes_a_learner_until_it_is_restarted_with_room_for_the_state()
    {
        using var world = new ResourceWorld(Quota, Quota, Quota);
        Node small = StopLearner(world, Quota / 10);
        Assert.Equal(Code.Ok, world.Ask(Change(Action.Promote, small)).Code);
        small.Start();
        for (int leaders = 0; leaders < 2; leaders++)
        {
            world.Run(1_000);
            Assert.Equal(Member.Types.Kind.Learner, Seen(world, small).Member.Kind);
            Assert.Contains("-maxmemory", Seen(world, small).WaitsFor, StringComparison.Ordinal);
            Assert.Single(world.Leader.Heard.Lines, line => line.Contains("not promote", StringComparison.Ordinal));
            Assert.Equal(Code.Ok, world.Ask(Set($"more{leaders}", 100)).Code);
            Assert.Equal(Code.Ok, world.Leader.Ask(new Request { TransferLeadership = new() }).Code);
        }
        small.Stop();
        world.Run(1_000);
        small.QuotaBytes = Quota;
        small.Start();
        world.Run(1_000);
        Assert.Equal(Member.Types.Kind.Voter, Seen(world, small).Member.Kind);
    }

    [Fact]
    public void A_cluster_that_is_over_its_quota_promotes_a_learner_with_the_same_quota()
    {
        using var world = new ResourceWorld(Quota, Quota, Quota);
        Node learner = StopLearner(world, Quota / 10);
        foreach (Node node in world.Nodes)
        {
            node.Stop();
            node.QuotaBytes = Quota / 10;
            node.Start();
        }
        world.Run(2_000);
        Assert.Equal(Code.Ok, world.Ask(Change(Action.Promote, learner)).Code);
        Assert.Equal(Member.Types.Kind.Voter, Seen(world, learner).Member.Kind);
    }

    // Leaves a state of 2,000 bytes, and a demoted member that will have the quota when it is started.
    private static Node StopLearner(ResourceWorld world, long quota)
    {
        Node learner = world.Followers[0];
        Assert.Equal(Code.Ok, world.Ask(Set("key", 2_000)).Code);
        Assert.Equal(Code.Ok, world.Ask(Change(Action.Demote, learner)).Code);
        world.Run(6_000);
        learner.Stop();
        learner.QuotaBytes = quota;
        world.Run(1_000);
        return learner;
    }

    private static Request Change(Action action, Node node) =>
        new() { ChangeMembers = new() { Changes = { new MemberChange { Action = action, Id = node.Name } } } };

    private static MemberStatus Seen(ResourceWorld world, Node node) =>
        world.Leader.Status().Members.Single(member => member.Member.Id == node.Name);

    private static int Fill(ResourceWorld world) =>
        Enumerable.Range(0, 100).First(i => world.Ask(Set($"k{i}", 1_000)).Code != Code.Ok);

    private static Request Edit(KvEdit edit, string key, Request? also = null, int bytes = 1)
    {
        var command = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Edit,
            Edit = edit,
            Key = ByteString.CopyFromUtf8(key),
            Value = ByteString.CopyFrom(new byte[bytes]),
        };
        if (also is not null)
            command.Also.Add(also.Write);
        return new Request { Write = command.ToByteString() };
    }
}
