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
        FlagOption<int> voters = Flag.Integer(
            "voters", "N", "also wait until the cluster has at least this many voters", 0, 0, int.MaxValue)
            .WithoutVariable();
        FlagOption<double> time = Flag.Seconds("time", "give up after this time", PatienceDefault, 0, 1e6);
        return new Command(
            "wait", "Waits until 'Client status -check' would succeed, apart from findings that the next command may "
                + "cure, such as the memory quota; or, with -lag, until every member and logger has caught up with the "
                + "leader. The exit code is 4 on timeout.")
            .WithFlags([.. context.MemberFlags, healthy, lag, voters, time])
            .WithExamples(
                new("Client wait", "continue when the cluster is healthy"),
                new("Client wait -voters 3", "after a restore: continue when the two other nodes have joined"),
                new("Client wait -lag 5s -time 600 && ./next-step", "let a new member catch up first"))
            .Does(async (parsed, stop) =>
            {
                double? lagMax = parsed.GetValue(lag);
                var goal = new Goal(parsed.GetValue(healthy) || lagMax is null, lagMax, parsed.GetValue(voters));
                Answer answer = context.AnswerFor(parsed);
                await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
                return await RunAsync(answer, cluster, goal, TimeSpan.FromSeconds(parsed.GetValue(time)), stop)
                    .ConfigureAwait(false);
            });
    }

    private static async Task<int> RunAsync(
        Answer answer, ClusterAccess cluster, Goal goal, TimeSpan patience, CancellationToken stop)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            ClusterStatus status = await cluster.AskClusterAsync().ConfigureAwait(false);
            StoreStatus? store = goal.WantsHealth ? await cluster.AskStoreAsync(status).ConfigureAwait(false) : null;
            string[] problems = [.. Problems(status, store, goal)];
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

    private static IEnumerable<string> Problems(ClusterStatus status, StoreStatus? store, Goal goal)
    {
        if (!status.Answered.Any())
            return [status.Silence.Message];
        IEnumerable<string> problems = goal.WantsHealth
            ? from finding in StoreFindings.Of(status, store, DateTimeOffset.UtcNow)
              where finding.Kind.HoldsWait
              select finding.Sentence
            : [];
        // The cluster cannot know of a node that has not asked to join yet, so no finding covers this.
        int voters = (status.Leader ?? status.Answered.First()).Status!.Members
            .Count(member => member.Member.Kind == Member.Types.Kind.Voter);
        if (voters < goal.VotersMin)
            problems = problems.Append($"the cluster has {Plural.Of(voters, "voter")}, not {goal.VotersMin}");
        return goal.LagSecondsMax is { } most ? problems.Concat(Lags(status, most)) : problems;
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
        foreach (LoggerStatus logger in status.Loggers)
        {
            if (logger.MessageLagSeconds > secondsMax || logger.Counter(LoggerStatus.FirstCopy) > 0
                || status.LacksMessagesUnseen(logger.Id!))
                yield return $"{logger.Id} is still copying messages";
        }
    }

    private static double? ParseLag(string text) =>
        TimeText.Seconds(text) is >= 0 and var seconds
            ? seconds
            : throw ChorusException.Usage($"-lag: '{text}' is not a duration", "Write it as in 5s, 200ms or 2m");

    private sealed record Goal(bool WantsHealth, double? LagSecondsMax, int VotersMin);
}
