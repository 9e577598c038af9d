using System.Diagnostics;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

public sealed class StepKindTests
{
    private static readonly Kind[] Kinds = [.. Enum.GetValues<Kind>().Where(kind => kind != Kind.Unknown)];

    [Fact]
    public void Each_kind_has_a_row_and_no_other_number_has()
    {
        Assert.All(Kinds, kind => Assert.Equal(kind, kind.Row()?.Kind));
        IEnumerable<Kind> others = Enumerable.Range(-2, 300).Select(number => (Kind)number).Except(Kinds);
        Assert.All(others, kind => Assert.Null(kind.Row()));
    }

    [Fact]
    public void Apply_has_a_case_for_each_kind_and_stops_at_any_other()
    {
        // NEW_RULES names no topic, and TopicMachine applies it itself.
        Assert.All(Kinds.Except([Kind.NewRules]), kind => Assert.False(HasNoCase(kind), $"{kind} has no case"));
        Assert.True(HasNoCase((Kind)99));
    }

    [Fact]
    public void Clients_cannot_send_what_the_leader_does_not_verify()
    {
        IEnumerable<StepKind> unverified = Kinds.Select(kind => kind.Row()!)
            .Where(row => row.Batches is StepBatches.Compressed or StepBatches.Block);
        Assert.All(unverified, row => Assert.NotEqual(StepSender.Clients, row.Sender));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_step_for_members_is_found_wherever_it_stands(int place)
    {
        List<TopicStep> steps = [new() { Kind = Kind.Publish, Topic = "t" }];
        Assert.False(TopicCommand.HasStepOf(new StoreCommand(TopicCommand.Write(steps)), StepSender.Members));
        steps.Insert(place, new TopicStep { Kind = Kind.PublishCompressed, Topic = "t" });
        steps.Add(new TopicStep { Kind = Kind.Keep, Topic = "t" });
        Assert.True(TopicCommand.HasStepOf(new StoreCommand(TopicCommand.Write(steps)), StepSender.Members));
    }

    // The step is not a valid one of its kind, so it may fail in other ways once it has reached its case.
    private static bool HasNoCase(Kind kind)
    {
        var changes = new TopicChanges(new TopicState(), new LogIndex(1), timeMicros: 1_000_000, []);
        changes.Apply(new TopicStep { Kind = Kind.Reset, Topic = "t", Consumer = "c" });
        var step = new TopicStep { Kind = kind, Topic = "t", Consumer = "c", Settings = new() { Partitions = 2 } };
        return Record.Exception(() => changes.Apply(step)) is UnreachableException;
    }
}
