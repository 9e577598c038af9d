using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Tests.Log;

namespace Chorus.Tests.LoggerProgram;

/// <summary>A Logger whose <c>-join</c> leads to another cluster than that of its folder.</summary>
public sealed class ReplacedClusterTests : IDisposable
{
    private const long Second = 1_000_000;

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(true, true, false, 30, true)]
    [InlineData(true, true, false, 29, false)]
    [InlineData(false, true, false, 3_600, false)]
    [InlineData(true, false, false, 3_600, false)]
    [InlineData(true, true, true, 3_600, false)]
    public void Only_a_refusal_together_with_a_vain_search_ends_the_recording(
        bool isRefused, bool isSearching, bool hasHeardReplica, int seconds, bool ends)
    {
        var watch = new ReplacementWatch(JoinClient.Patience) { HasHeardReplica = hasHeardReplica };

        Assert.False(watch.Judge(isRefused, isSearching, 100 * Second));
        Assert.Equal(ends, watch.Judge(isRefused, isSearching, (100 + seconds) * Second));
    }

    [Fact]
    public async Task It_follows_its_own_voters_while_they_run_and_fails_without_them()
    {
        using var a = new RunningReplica("a", Folder("a"));
        using var b = new RunningReplica("b", Folder("b"), a);
        using var other = new RunningReplica("a", Folder("other"));
        await a.UntilVotersAsync(2);
        await other.SetAsync(0, 1);
        LoggerCluster log0 = RunningLogger.Cluster("log0", Folder("log0"), a.Join);
        LoggerCluster refused = log0 with { JoinEndpoint = other.Join };
        foreach (LoggerCluster cluster in new[] { log0, refused })
        {
            using var logger = new RunningLogger(cluster);
            await a.SetAsync(0, 1);
            logger.WaitFor("log0", (await a.StatusAsync())!.CommitIndex);
            Assert.Equal(ExitCodes.Ok, logger.Stop());
        }
        a.Stop();
        b.Stop();
        var impatient = new LoggerHostOptions { Clusters = [refused], SearchPatience = TimeSpan.Zero };

        using (var alone = new RunningLogger(impatient))
        {
            Assert.Equal(ExitCodes.Failed, alone.WaitForEnd());
            Assert.Contains("log0 out of its -logfolder", alone.FindingOf(FindingCatalogue.LoggerNotRecording)!.Cure);
        }
        Assert.Equal(0, ToolRun.Of("verify", Folder("log0")).Code);

        // A start waits only a second for the refusal, so a busy machine may need another one.
        Waiting.Poll(() => RunBriefly(refused) == ExitCodes.Failed, "a run that is stopped early fails too");
        Assert.Equal(ExitCodes.Ok, RunBriefly(log0));

        LoggerCluster log1 = RunningLogger.Cluster("log1", Folder("log1"), other.Join);
        using var both = new RunningLogger(impatient with { Clusters = [refused, log1] });
        Waiting.Poll(() => both.View.Statuses is [{ State: "given up" }, _], "the first recording has ended");
        await other.SetAsync(1, 2);
        both.WaitFor("log1", (await other.StatusAsync())!.CommitIndex);
    }

    private static int RunBriefly(LoggerCluster cluster)
    {
        using var logger = new RunningLogger(cluster);
        Waiting.Poll(() => logger.View.Statuses is [{ State: "searching" }], "it searches");
        return logger.Stop();
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);
}
