using Chorus.Common.History;

namespace Chorus.Tests.History;

public sealed class BruteForceTests
{
    [Fact]
    [Trait("Run", "long")]
    public void The_checker_is_right_about_many_histories() => The_checker_says_what_trying_every_order_says(10_000);

    [Theory]
    [InlineData(1_500)]
    public void The_checker_says_what_trying_every_order_says(int histories)
    {
        var random = new RandomHistory(1);
        int linearizable = 0;
        for (int i = 0; i < histories; i++)
        {
            List<HistoryOperation> history = random.Short();
            bool expected = BruteForce.IsLinearizable(history);
            KeyVerdict verdict = Assert.Single(LinearizabilityChecker.Check(history));
            Assert.True(
                verdict.Result == (expected ? Linearizability.Linearizable : Linearizability.NotLinearizable),
                $"history {i}, by trying: {expected}\n" + Text(history));
            Assert.True(
                expected || !BruteForce.IsLinearizable(verdict.Evidence),
                $"history {i}\n{Text(history)}\nis not refuted by\n{Text(verdict.Evidence)}");
            linearizable += expected ? 1 : 0;
        }
        Assert.InRange(linearizable, histories / 4, histories * 3 / 4);
    }

    private static string Text(IEnumerable<HistoryOperation> history) => string.Join(
        '\n', history.Select(one => $"{one.Process} [{one.CalledAt}, {one.ReturnedAt}] {one}"));
}
