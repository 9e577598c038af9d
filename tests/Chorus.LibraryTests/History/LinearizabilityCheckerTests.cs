using Chorus.Common.History;

namespace Chorus.Tests.History;

public sealed class LinearizabilityCheckerTests
{
    private readonly HistoryMaker _history = new();

    [Fact]
    public void Operations_one_after_the_other_are_linearizable()
    {
        _history.Write(0, 1, "1").Read(2, 3, "1").Delete(4, 5, true).Read(6, 7, null);
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);
    }

    [Fact]
    public void A_read_of_what_was_overwritten_before_it_began_is_not()
    {
        _history.Write(0, 1, "1").Write(2, 3, "2").Read(4, 5, "1");
        Assert.Equal(Linearizability.NotLinearizable, _history.Verdict);
    }

    [Fact]
    public void Reads_during_a_write_may_see_either_value_but_not_go_back()
    {
        _history.Write(0, 1, "1").Write(2, 10, "2").Read(3, 4, "1").Read(5, 6, "2");
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);

        _history.Read(7, 8, "1");
        Assert.Equal(Linearizability.NotLinearizable, _history.Verdict);
    }

    [Fact]
    public void A_write_of_unknown_outcome_may_happen_late_or_never()
    {
        _history.Write(0, 1, "1").Write(2, long.MaxValue, "2").Read(3, 4, "1");
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);

        _history.Read(50, 51, "2");
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);

        _history.Read(52, 53, "1");
        Assert.Equal(Linearizability.NotLinearizable, _history.Verdict);
    }

    [Fact]
    public void A_delete_tells_whether_there_was_something()
    {
        _history.Write(0, 1, "1").Delete(2, 3, true).Delete(4, 5, false);
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);

        _history.Delete(6, 7, true);
        Assert.Equal(Linearizability.NotLinearizable, _history.Verdict);
    }

    [Fact]
    public void A_refused_write_must_not_be_seen()
    {
        _history.Write(0, 1, "1");
        _history.ReplaceLast(write => write with { Outcome = HistoryOutcome.Refused });
        _history.Read(2, 3, "1");
        Assert.Equal(Linearizability.NotLinearizable, _history.Verdict);
    }

    [Fact]
    public void An_answer_and_a_call_at_the_same_moment_may_have_overlapped()
    {
        _history.Write(0, 5, "1").Read(5, 6, null);
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);
    }

    [Fact]
    public void Many_writes_and_reads_at_once_are_decided_quickly()
    {
        // All at once, and a naive search would try the orders of sixty writes.
        for (int i = 1; i <= 60; i++)
            _history.Write(0, 100_000, $"{i}").Read(i * 100, 100_000, $"{i}");
        Assert.Equal(Linearizability.Linearizable, _history.Verdict);
    }

    [Theory]
    [Trait("Run", "long")]
    [InlineData(1, false)]
    [InlineData(20, false)]
    [InlineData(1, true)]
    [InlineData(20, true)]
    public void Ten_thousand_operations_of_ten_clients_are_decided_with_unknown_outcomes_among_them(
        int keys, bool hasDeletes)
    {
        List<HistoryOperation> history = new RandomHistory(7).Long(10_000, clients: 10, keys, hasDeletes);
        Assert.True(history.Count(operation => operation.Outcome == HistoryOutcome.Unknown) > 100);
        Assert.All(
            LinearizabilityChecker.Check(history), key => Assert.Equal(Linearizability.Linearizable, key.Result));

        // One read of a value that was overwritten long before.
        int last = history.FindLastIndex(one => one is { Action: HistoryAction.Read, Outcome: HistoryOutcome.Done });
        string? old = history.First(
            one => one.Key == history[last].Key && one is { Action: HistoryAction.Read, Result: not null }).Result;
        history[last] = history[last] with { Result = old };
        KeyVerdict bad = Assert.Single(
            LinearizabilityChecker.Check(history), key => key.Result != Linearizability.Linearizable);
        Assert.Equal(Linearizability.NotLinearizable, bad.Result);
        Assert.Equal(old, bad.Contradiction!.Result);
        Assert.InRange(bad.Evidence.Count, 3, 12);
    }

    [Fact]
    public void The_evidence_is_what_contradicts_and_tells_what_the_answer_could_have_been()
    {
        for (int i = 1; i <= 50; i++)
            _history.Write(i * 10, (i * 10) + 5, $"{i}").Read((i * 10) + 6, (i * 10) + 8, $"{i}");
        _history.Read(1000, 1001, "49").Read(1002, 1003, "50");
        KeyVerdict verdict = Assert.Single(LinearizabilityChecker.Check(_history.Operations));
        Assert.Equal(["write 49", "write 50", "read: 49"], verdict.Evidence.Select(operation => operation.ToString()));
        Assert.Equal("49", verdict.Contradiction!.Result);
        Assert.Equal(["50"], verdict.Explicable);
    }
}
