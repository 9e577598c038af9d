using System.Globalization;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>
/// The faults of the partition soak: links that drop every packet, a Logger that is stopped, and a link that is too
/// slow for the log. Meanwhile one subscriber of the feeds reads everything, and another never reads.
/// </summary>
internal sealed partial class PartitionFaults(Run run, Programs programs, Soak soak, Cluster cluster, LateLogger logger)
{
    /// <summary>The subscribers of the feeds, each named after its mode in feed-listener.</summary>
    public static readonly string[] Subscribers = ["count", "deaf"];

    private const int SlowLinkKilobitsPerSecond = 1000;
    private const int RecordOverheadBytes = 80;

    // A Logger reports that it is cut off only after 5 s.
    private const int CutMsMin = 8000;

    private readonly PartitionSteps _steps = new(run, programs, cluster, logger);
    private readonly Network _network = programs.Network!;
    private readonly int _cutMs = 1000 * soak.Number("period");

    private string Logger => logger.Server.Name;

    public async Task PlayAsync()
    {
        Run.Expect(_cutMs >= CutMsMin, $"--period must be at least {CutMsMin / 1000}", Run.Failed);
        Server[] subscribers = [.. Subscribers.Select(Subscribe)];
        await _steps.PlayAsync("no fault", _ => run.PauseAsync(5000));
        await _steps.PlayAsync("the Logger is cut off", _ => CutOffLoggerAsync());
        await _steps.PlayAsync("the Logger and its source are separated", SeparateSourceAsync);
        await _steps.PlayAsync("a follower is cut off", CutOffFollowerAsync);
        await _steps.PlayAsync("the leader is cut off", CutOffLeaderAsync, replacesLeader: true);
        await _steps.PlayAsync("only clients reach the leader", SeparateLeaderAsync, replacesLeader: true);
        await _steps.PlayAsync("the Logger is stopped", _ => FreezeLoggerAsync());
        await _steps.PlayAsync("the links of the Logger and the subscribers are slow", _ => ThrottleAsync());
        await run.AllAsync(subscribers.Select(subscriber => subscriber.StopAsync()));
        string report = await subscribers[0].Text;
        Run.Expect(
            MissedRecords(report) > 0,
            $"the feeds dropped nothing for the slow subscriber, so the run shows nothing about it:\n{report}",
            Run.Failed);
    }

    // Each line has a feed's address, its messages, its records, and the records that were missed.
    private static long MissedRecords(string report) => report.Split('\n', StringSplitOptions.RemoveEmptyEntries)
        .Sum(line => long.Parse(line.Split(' ')[3], CultureInfo.InvariantCulture));

    [GeneratedRegex(@"follows (c0n\d)", RegexOptions.RightToLeft)]
    private static partial Regex LastSource();

    [GeneratedRegex("accepts no records after index .*none of its sources can be followed")]
    private static partial Regex CutOffReport();

    private Server Subscribe(string mode)
    {
        var subscriber = new Server(run, programs, mode, "/usr/bin/env", heapBytes: 0);
        string listener = Path.Combine(run.Root, "tests/Chorus.SystemTest/Partitions/feed-listener");
        subscriber.Start([run.Python, listener, mode, .. cluster.Nodes.Select(node => node.Feed)]);
        return subscriber;
    }

    private async Task CutOffLoggerAsync()
    {
        int reported = logger.Server.Output.Length;
        await _network.DisconnectAsync(Logger);
        await run.PauseAsync(_cutMs * 3 / 2);
        Run.Expect(
            CutOffReport().IsMatch(logger.Server.Output, reported), "the Logger does not report that it is cut off",
            Run.Failed);
        Run.Expect(
            !LoggerIn(await cluster.LeaderStatusAsync()).RecentlyActive,
            "the leader does not report that the Logger is silent", Run.Failed);
        await _network.ReconnectAsync(Logger);
    }

    private async Task SeparateSourceAsync(Node leader)
    {
        await run.UntilAsync("the Logger follows a follower", () => Source() != leader.Name);
        string source = Source();
        await _network.SeparateAsync(source, Logger);
        await run.PauseAsync(_cutMs);
        Run.Expect(Source() != source, $"the Logger did not leave {source}", Run.Failed);
        await _network.ReuniteAsync(source, Logger);
    }

    private async Task CutOffFollowerAsync(Node leader)
    {
        Node follower = cluster.Nodes.First(node => node != leader);
        await _network.DisconnectAsync(follower.Name);
        await run.PauseAsync(_cutMs);
        await _network.ReconnectAsync(follower.Name);
    }

    private async Task CutOffLeaderAsync(Node leader)
    {
        await _network.DisconnectAsync(leader.Name);
        await ExpectStepDownAsync(leader);
        await _network.ReconnectAsync(leader.Name);
    }

    private async Task SeparateLeaderAsync(Node leader)
    {
        Node[] followers = [.. cluster.Nodes.Where(node => node != leader)];
        await run.AllAsync(followers.Select(follower => _network.SeparateAsync(leader.Name, follower.Name)));
        await ExpectStepDownAsync(leader);
        await run.AllAsync(followers.Select(follower => _network.ReuniteAsync(leader.Name, follower.Name)));
    }

    private async Task ExpectStepDownAsync(Node leader)
    {
        await run.PauseAsync(_cutMs);
        Output status = await programs.TryAsync(
            "/usr/bin/env",
            [
                .. _network.Enter(leader.Name), programs.PathOf("Client"), "status", "-servers", leader.Port, "-only",
                "-timeout", "30", "-o", "json",
            ]);
        Run.Expect(status.Text.Contains("\"role\""), $"{leader.Name} has no status: {status.Errors}", Run.Failed);
        Run.Expect((string?)JsonNode.Parse(status.Text)!["role"] != "leader", $"{leader.Name} still claims to lead");
    }

    private async Task FreezeLoggerAsync()
    {
        logger.Server.Freeze();
        await run.PauseAsync(_cutMs);
        logger.Server.Thaw();
    }

    private async Task ThrottleAsync()
    {
        string[] servers = [Logger, .. Subscribers];
        Status before = await cluster.LeaderStatusAsync();
        await run.AllAsync(servers.Select(server => _network.ThrottleAsync(server, SlowLinkKilobitsPerSecond)));
        await run.PauseAsync((int)run.Time.TotalMilliseconds);
        Status after = await cluster.LeaderStatusAsync();
        await run.AllAsync(servers.Select(_network.UnthrottleAsync));

        // The Logger cannot keep up, but it must make use of the link.
        double linkBytes = SlowLinkKilobitsPerSecond * 1000 / 8 * run.Time.TotalSeconds;
        double possible = Math.Min(
            linkBytes / (soak.Number("size") + RecordOverheadBytes), after.CommitIndex - before.CommitIndex);
        ulong recorded = LoggerIn(after).MatchIndex - LoggerIn(before).MatchIndex;
        string outcome = $"over the slow link the Logger recorded {recorded} of {possible:F0} possible records";
        Run.Expect(recorded >= possible / 10, outcome, Run.Failed);
        run.Say(outcome);
    }

    private string Source() => LastSource().Match(logger.Server.Output).Groups[1].Value;

    private MemberStatus LoggerIn(Status leader) =>
        leader.Members.Single(one => one.Member.Id == logger.NameIn(cluster));
}
