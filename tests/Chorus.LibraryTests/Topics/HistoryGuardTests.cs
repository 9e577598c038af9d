using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Action = Chorus.Common.Protocol.MemberChange.Types.Action;

namespace Chorus.Tests.Topics;

/// <summary>Which Loggers may leave while they may have the only copy of a history.</summary>
public sealed class HistoryGuardTests : IDisposable
{
    private static readonly HistoryReport Whole = new(HistoryTraits.Known | HistoryTraits.Sound, 0, 0);

    private readonly MessageWorld _world = new(1, loggers: ["log0", "log1"]);
    private readonly Dictionary<string, HistoryReport> _running = [];

    public HistoryGuardTests()
    {
        for (int i = 0; i < 4; i++)
            _world.Do(MessageWorld.Publish("orders", 10));
    }

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void After_a_trim_within_a_file_the_last_loggers_leave_only_with_consent(bool areRunning)
    {
        Trim();
        if (areRunning)
            _running["log0"] = _running["log1"] = Whole;

        Response refused = Remove(acceptsDataLoss: false, "log0", "log1");

        Assert.Equal(Code.Refused, refused.Code);
        Assert.Equal("the Logger log0 may hold the only copy of trimmed or deleted messages", refused.Message);
        Assert.EndsWith("Client members remove log0,log1 -i-accept-data-loss", refused.Cure);
        Assert.Equal(Code.Ok, Remove(acceptsDataLoss: true, "log0", "log1").Code);
    }

    [Fact]
    public void Loggers_leave_freely_while_nothing_was_removed() =>
        Assert.Equal(Code.Ok, Remove(acceptsDataLoss: false, "log0", "log1").Code);

    [Fact]
    public void A_deleted_topic_counts_before_the_loggers_have_reported_it()
    {
        _world.Do(new TopicStep { Kind = TopicStep.Types.Kind.Delete, Topic = "orders" });
        _running["log0"] = _running["log1"] = Whole;

        Assert.Equal(Code.Refused, Remove(acceptsDataLoss: false, "log0", "log1").Code);
    }

    [Theory]
    [InlineData(0u, 0u, 0u, 0u, Code.Ok)]
    [InlineData(7u, 5u, 7u, 5u, Code.Ok)]
    [InlineData(7u, 0u, 0u, 5u, Code.Ok)]
    [InlineData(0u, 0u, 7u, 0u, Code.Refused)]
    [InlineData(0u, 5u, 0u, 0u, Code.Refused)]
    public void A_logger_leaves_if_another_has_its_history(
        uint lacking, uint deleted, uint otherLacking, uint otherDeleted, Code code)
    {
        Trim();
        _running["log0"] = Whole with { Lacking = lacking, Deleted = deleted };
        _running["log1"] = Whole with { Lacking = otherLacking, Deleted = otherDeleted };

        Assert.Equal(code, Remove(acceptsDataLoss: false, "log0").Code);
    }

    [Theory]
    [InlineData(true, 0u, Code.Ok)]
    [InlineData(true, 7u, Code.Refused)]
    [InlineData(false, 0u, Code.Refused)]
    public void A_silent_logger_leaves_only_if_a_sound_one_has_everything(bool isSound, uint lacking, Code code)
    {
        Trim();
        _running["log1"] = new HistoryReport(isSound ? Whole.Traits : HistoryTraits.Known, lacking, 0);

        Assert.Equal(code, Remove(acceptsDataLoss: false, "log0").Code);
    }

    [Fact]
    public void Loggers_leave_if_their_bucket_has_everything()
    {
        Trim();
        _running["log0"] = _running["log1"] = Whole with { Traits = Whole.Traits | HistoryTraits.InBucket };

        Assert.Equal(Code.Ok, Remove(acceptsDataLoss: false, "log0", "log1").Code);
    }

    private void Trim() => _world.Do(
        new TopicStep { Kind = TopicStep.Types.Kind.Trim, Topic = "orders", Partition = 0, Offset = 2 });

    private Response Remove(bool acceptsDataLoss, params string[] ids)
    {
        var request = new Request { ChangeMembers = new() };
        request.ChangeMembers.Changes.Add(
            ids.Select(id => new MemberChange { Action = Action.Remove, Id = id, AcceptsDataLoss = acceptsDataLoss }));
        for (int tries = 0; ; tries++)
        {
            LogIndex commit = _world.Cluster.Leader.Replica.Node.Commit;
            foreach ((string id, HistoryReport history) in _running)
            {
                var report = new ObserverReport(new NodeId(id), 1, commit, 0, _world.Cluster.NowMicros);
                _world.Cluster.Leader.Reports!.Set(report with { ArchivedUntil = commit.Next, History = history });
            }
            Response response = _world.Cluster.Leader.Ask(request);
            if (response.Code != Code.Overloaded || tries == 10)
                return response;
            _world.Cluster.Run(1_000);
        }
    }
}
