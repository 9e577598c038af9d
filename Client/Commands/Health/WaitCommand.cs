using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary><c>wait</c>: until a cluster is as a script needs it.</summary>
internal static class WaitCommand
{
    private const double PatienceDefault = 60;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context)
    {
        FlagOption<bool> healthy = Flag.Switch(
            "healthy", "wait until the cluster is healthy; the default without -lag");
        FlagOption<double?> lag = Flag.Value<double?>(
            "lag", "TIME", "wait until no member lags by more than this time, such as 5s or 200ms", ParseLag,
            null, null);
        FlagOption<double> time = Flag.Seconds("time", "give up after this time", PatienceDefault, 0, 1e6);
        return new Command(
            "wait", "Waits until 'Client status -check' would succeed, apart from findings that the next command may "
                + "cure, such as the memory quota; or, with -lag, until every member and logger has caught up with the "
                + "leader. The exit code is 4 on timeout.")
            .WithFlags([.. context.MemberFlags, healthy, lag, time])
            .WithExamples(
                new("Client wait", "continue when the cluster is healthy"),
                new("Client wait -lag 5s -time 600 && ./next-step", "let a new member catch up first"))
            .Does(async (parsed, stop) =>
            {
                double? lagMax = parsed.GetValue(lag);
                bool wantsHealth = parsed.GetValue(healthy) || lagMax is null;
                Answer answer = context.AnswerFor(parsed);
                await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
                return await RunAsync(
                    answer, cluster, wantsHealth, lagMax, TimeSpan.FromSeconds(parsed.GetValue(time)), stop)
                    .ConfigureAwait(false);
            });
    }

    private static async Task<int> RunAsync(
        Answer answer, ClusterAccess cluster, bool wantsHealth, double? lagMax, TimeSpan patience,
        CancellationToken stop)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            ClusterStatus status = await cluster.AskClusterAsync().ConfigureAwait(false);
            StoreStatus? store = wantsHealth ? await cluster.AskStoreAsync(status).ConfigureAwait(false) : null;
            string[] problems = [.. Problems(status, store, wantsHealth, lagMax)];
            TimeSpan passed = Stopwatch.GetElapsedTime(start);
            if (problems.Length == 0)
            {
                string seconds = passed.TotalSeconds.ToString("0.0", CultureInfo.InvariantCulture);
                answer.Tell($"ready after {seconds} s", () => new JsonObject { ["waited_s"] = passed.TotalSeconds });
                return ExitCodes.Ok;
            }
            if (passed >= patience || stop.IsCancellationRequested)
                return answer.Fail(new ChorusException(
                    ExitCodes.CheckFailed, "not_ready", string.Join("; ", problems),
                    "See Client status, or wait longer with -time"));
            await Task.Delay(Pause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static IEnumerable<string> Problems(
        ClusterStatus status, StoreStatus? store, bool wantsHealth, double? lagMax)
    {
        if (!status.Answered.Any())
            return [status.Silence.Message];
        IEnumerable<string> problems = wantsHealth
            ? from finding in StoreFindings.Of(status, store, DateTimeOffset.UtcNow)
              where finding.Kind.HoldsWait
              select finding.Sentence
            : [];
        return lagMax is { } most ? problems.Concat(Lags(status, most)) : problems;
    }

    private static IEnumerable<string> Lags(ClusterStatus status, double secondsMax)
    {
        ClusterPicture picture = ClusterPicture.Of(status, null, DateTimeOffset.UtcNow);
        if (picture.Leader.Length == 0)
            yield return "there is no leader";
        foreach (PictureNode node in picture.Nodes.Where(node => node.Id != picture.Leader))
        {
            if (!node.Answers)
                yield return $"{node.Id} does not answer";
            else if (node.LagEntries is null)
                yield return $"the lag of {node.Id} is unknown";
            else if (node.LagEntries > 0 && !(node.LagSeconds <= secondsMax))
                yield return $"{node.Id} is {Plural.Of(node.LagEntries.Value, "entry")} behind";
        }
    }

    private static double? ParseLag(string text) =>
        TimeText.Seconds(text) is >= 0 and var seconds
            ? seconds
            : throw ChorusException.Usage($"-lag: '{text}' is not a duration", "Write it as in 5s, 200ms or 2m");
}
