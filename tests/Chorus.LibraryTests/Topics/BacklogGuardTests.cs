using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Tests.Replica;
using Action = Chorus.Common.Protocol.MemberChange.Types.Action;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>Which members may leave while a Logger lacks trimmed messages.</summary>
public sealed class BacklogGuardTests : IDisposable
{
    private readonly MessageWorld _world =
        new(3, new SnapshotOptions { EveryBytes = 8_000, KeepBytes = 0, KeepMicros = 0 }, loggers: ["log"]);

    public BacklogGuardTests()
    {
        for (int i = 0; i < 4; i++)
            _world.Do(MessageWorld.Publish("orders", 500));
    }

    private ResourceWorld Cluster => _world.Cluster;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void A_dead_member_is_replaced_at_once_while_the_others_keep_all_that_the_logger_lacks()
    {
        Trim();
        foreach (Node node in Cluster.Nodes)
        {
            _world.Restart(node);
            Cluster.Run(2_000);
        }
        Node dead = Cluster.Followers[0];
        dead.Stop();
        Cluster.Run(2_000);

        Assert.Equal(Code.Ok, Cluster.Leader.Ask(Change(Action.Replace, dead)).Code);
    }

    [Theory]
    [InlineData(Action.Remove, "remove")]
    [InlineData(Action.Replace, "replace")]
    public void The_last_member_with_the_messages_leaves_only_with_consent(Action action, string verb)
    {
        Node holder = Cluster.Followers[0];
        Trim();
        LoseTrimmedFiles(except: holder);
        if (action == Action.Replace)
            holder.Stop();
        Cluster.Run(2_000);

        Response refused = Decide(Change(action, holder));

        Assert.Equal(Code.Refused, refused.Code);
        Assert.Equal(
            $"{holder.Name} may hold the last copy of trimmed messages that the Logger log lacks", refused.Message);
        Assert.DoesNotContain("accept-loss", refused.Cure);
        Assert.EndsWith($"Client members {verb} {holder.Name} -i-accept-data-loss", refused.Cure);
        Assert.Equal(Code.Ok, Decide(Change(action, holder, acceptsDataLoss: true)).Code);
    }

    [Fact]
    public void A_member_leaves_if_another_follower_has_the_messages_that_the_leader_lacks()
    {
        Node keeper = Cluster.Followers[0];
        Trim();
        LoseTrimmedFiles(except: keeper);
        Node[] others = [.. Cluster.Nodes.Where(node => node != keeper)];
        Cluster.Ask(new Request { TransferLeadership = new TransferLeadership { Target = others[0].Name } });
        Cluster.Run(1_000);

        Assert.Same(others[0], Cluster.Leader);
        Assert.Equal(Code.Ok, Decide(Change(Action.Remove, others[1])).Code);
    }

    [Fact]
    public void A_member_that_still_waits_for_a_snapshot_does_not_count_as_a_copy()
    {
        (Node holder, Node lagging) = (Cluster.Followers[0], Cluster.Followers[1]);
        lagging.Stop();
        Trim();
        LoseTrimmedFiles(except: holder);
        lagging.Start();
        Cluster.Run(1_000);
        Assert.True(lagging.Log.LastIndex.Next < Cluster.Leader.Log.FirstIndex);

        Response refused = Decide(Change(Action.Remove, holder));

        Assert.Equal(Code.Refused, refused.Code);
        Assert.StartsWith($"{holder.Name} may hold the last copy of trimmed messages", refused.Message);
    }

    [Fact]
    public void Two_silent_loggers_are_told_to_leave_together()
    {
        using var world = new MessageWorld(1, loggers: ["log0", "log1"]);
        world.Do(MessageWorld.Publish("orders", 500));
        var removal = new Request { ChangeMembers = new() };
        removal.ChangeMembers.Changes.Add(new MemberChange { Action = Action.Remove, Id = "log0" });

        Response refused = world.Cluster.Ask(removal);
        removal.ChangeMembers.Changes.Add(new MemberChange { Action = Action.Remove, Id = "log1" });

        Assert.Contains("remove them together: Client members remove log0,log1.", refused.Cure);
        Assert.Equal(Code.Ok, world.Cluster.Ask(removal).Code);
    }

    [Fact]
    public void A_removal_waits_for_a_logger_that_is_copying()
    {
        Node holder = Cluster.Followers[0];
        Trim();
        LoseTrimmedFiles(except: holder);
        for (int seconds = 0; seconds < 8; seconds += 2)
        {
            Report(archivedUntil: new LogIndex(1));
            Assert.Equal(Code.Overloaded, Cluster.Leader.Ask(Change(Action.Remove, holder)).Code);
            Cluster.Run(2_000);
        }

        Report(Cluster.Leader.Replica.Node.Commit.Next);

        Assert.Equal(Code.Ok, Decide(Change(Action.Remove, holder)).Code);
        _world.RunUntil(() => !_world[Cluster.Leader].Exists(BacklogFile.Name));
    }

    [Theory]
    [InlineData(true, Code.Refused)]
    [InlineData(false, Code.Ok)]
    public void While_a_logger_has_a_gap_a_member_must_say_that_it_has_none_of_those_files(bool isSilent, Code code)
    {
        Node holder = Cluster.Followers[0];
        Report(Cluster.Leader.Replica.Node.Commit.Next, new ReportedGap(Files: 99, Partition: 0, First: 0, Until: 5));
        if (isSilent)
            holder.Stop();
        Cluster.Run(6_000);

        Response response = Decide(Change(Action.Remove, holder));

        Assert.Equal(code, response.Code);
        // If the gap is final, to wait for the Logger would never end.
        const string Advice = "If log reports a loss that is final, run Client topic accept-loss";
        Assert.Equal(isSilent, response.Cure.Contains(Advice, StringComparison.Ordinal));
    }

    [Fact]
    public void A_running_member_leaves_if_it_keeps_nothing_for_the_absent_logger()
    {
        Trim();
        LoseTrimmedFiles(except: null);

        Assert.Equal(Code.Ok, Decide(Change(Action.Remove, Cluster.Followers[0])).Code);
    }

    private static Request Change(Action action, Node node, bool acceptsDataLoss = false) => new()
    {
        ChangeMembers = new ChangeMembers
        {
            Changes = { new MemberChange { Action = action, Id = node.Name, AcceptsDataLoss = acceptsDataLoss } },
        },
    };

    // One call gives up after five seconds, and a refusal takes as long.
    private Response Decide(Request request) =>
        Cluster.Ask(request) is { Code: not Code.Overloaded } response ? response : Cluster.Ask(request);

    // A replica deletes a file only after it has stored a commit index that covers the trim.
    private void Trim()
    {
        _world.Do(new TopicStep { Kind = TopicStep.Types.Kind.Trim, Topic = "orders" });
        for (int i = 0; i < 40; i++)
        {
            Cluster.Ask(ResourceWorld.Set("filler", 2_000));
            Cluster.Run(50);
        }
    }

    private void Report(LogIndex archivedUntil, params ReportedGap[] gaps)
    {
        var report = new ObserverReport(new NodeId("log"), 1, Cluster.Leader.Replica.Node.Commit, 0, 0) { Gaps = gaps };
        foreach (Node node in Cluster.Nodes)
            node.Reports!.Set(report with { ArchivedUntil = archivedUntil, ReceivedAtMicros = Cluster.NowMicros });
    }

    // A replica that is short of space gives them up. It must still know that after a restart.
    private void LoseTrimmedFiles(Node? except)
    {
        foreach (Node node in Cluster.Nodes.Where(node => node != except && node.IsUp))
        {
            long capacityBytes = node.Storage.CapacityBytes;
            _world.RunUntil(() =>
            {
                // Other files take whatever space the log gives back.
                node.Storage.CapacityBytes -= node.Storage.FreeBytes - (MessageWorld.ReserveBytes - 10_000);
                return _world[node].Files.Length == 0;
            });
            node.Storage.CapacityBytes = capacityBytes;
            Cluster.Run(1_500);
            _world.Restart(node);
            Cluster.Run(2_000);
        }
    }
}
