using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Shards;
using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Shards;

namespace Chorus.Client.Commands;

/// <summary><c>accept-clocks</c>: lets the time of the log jump to the voters' clocks.</summary>
internal static class AcceptClocksCommand
{
    private const long LagMsMin = LogClock.DifferenceMaxMicros / 1_000;
    private const long PatienceMs = 10_000;
    private const long PauseMs = 100;

    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context)
    {
        FlagOption<bool> confirmed =
            Flag.Switch("yes", "make the jump; without this, print what would expire").WithoutVariable();
        return new Command(
            "accept-clocks", "Lets the time of the log catch up with the voters' clocks at once, after a long pause. "
                + "Keys that have expired by those clocks are deleted, due timers fire, and sessions and locks end. "
                + "No message is removed. That cannot be undone, so check the clocks first.")
            .WithFlags([.. context.ClusterFlags, confirmed])
            .WithExamples(
                new("Client accept-clocks", "see what would expire"),
                new("Client accept-clocks -yes", "make the jump, in every group of a sharded store"))
            .Does(async (parsed, stop) =>
            {
                Answer answer = context.AnswerFor(parsed);
                await using ClusterAccess cluster = context.Open(parsed, stop);
                try
                {
                    var calls = new ShardCalls(cluster.Groups!, stop);
                    List<Lag> lags = await FindLagsAsync(calls).ConfigureAwait(false);
                    if (lags.Count > 0 && !parsed.GetValue(confirmed))
                    {
                        throw ChorusException.Usage(
                            $"nothing was changed: {string.Join("; ", lags.Select(Preview))}",
                            "If that time is right, run: Client accept-clocks -yes. Otherwise correct the clocks");
                    }
                    foreach (Lag lag in lags)
                        await AcceptAsync(cluster, calls, lag, stop).ConfigureAwait(false);
                    string text = lags.Count == 0
                        ? "the time of the log is not behind the clocks"
                        : string.Join('\n', lags.Select(lag => $"{lag.Log} has jumped by {lag.Length}"));
                    answer.Tell(text, () => new JsonObject { ["jumps"] = new JsonArray([.. lags.Select(JsonOf)]) });
                    return ExitCodes.Ok;
                }
                catch (ShardException error)
                {
                    return answer.Fail(ShardCommands.Explain(error));
                }
            });
    }

    private static async Task<List<Lag>> FindLagsAsync(ShardCalls calls)
    {
        Status first = await calls.StatusAsync(null).ConfigureAwait(false);
        ShardGroup?[] groups = !first.IsSharded
            ? [null]
            : [.. (await calls.MapAsync().ConfigureAwait(false)).Layout.Present];
        List<Lag> lags = [];
        foreach (ShardGroup? group in groups)
        {
            Status leader = await calls.StatusAsync(group).ConfigureAwait(false);
            if (leader.ClocksMicros == 0 && leader.ClockAheadMs > LagMsMin)
            {
                throw ChorusException.Failed(
                    "refused", $"{leader.Id} is older than 0.13.0", "Restart each voter once with -trust-clock");
            }
            if (leader.LogLagMs > LagMsMin)
                lags.Add(new Lag(group, leader));
        }
        return lags;
    }

    private static async Task AcceptAsync(ClusterAccess cluster, ShardCalls calls, Lag lag, CancellationToken stop)
    {
        ClientResult result = await cluster.Routed!.Groups.ClientOf(lag.Group)!
            .AcceptClocksAsync(lag.Leader.LogLagMs, stop).ConfigureAwait(false);
        if (!result.IsOk)
            throw Answer.Explain(result);
        for (long endMs = calls.NowMs + PatienceMs; calls.NowMs < endMs;)
        {
            if ((await calls.StatusAsync(lag.Group).ConfigureAwait(false)).LogLagMs <= LagMsMin)
                return;
            await calls.DelayAsync(PauseMs).ConfigureAwait(false);
        }
        throw ChorusException.Failed("not_done", $"{lag.Log} has not jumped: the leader has changed", "Run this again");
    }

    private static string Preview(Lag lag)
    {
        string jump = $"{lag.Log} would jump by {lag.Length}, to {TimeText.Of(lag.Leader.ClocksMicros)}";
        return lag.Details.HasKeysExpiringInLag
            ? $"{jump}, which deletes {FindingText.Keys(lag.Details.KeysExpiringInLag)} and fires "
                + Plural.Grouped(lag.Details.TimersDueInLag, "timer")
            : jump;
    }

    private static JsonObject JsonOf(Lag lag) => new()
    {
        ["group"] = lag.Group?.Name,
        ["seconds"] = lag.Leader.LogLagMs / 1_000,
        ["keys"] = lag.Details.KeysExpiringInLag,
        ["timers"] = lag.Details.TimersDueInLag,
    };

    private sealed record Lag(ShardGroup? Group, Status Leader)
    {
        public ServerDetails Details { get; } = FindingCodec.DecodeDetails(Leader.Details);

        public string Log => Group is null ? "the time of the log" : $"the time of group {Group.Name}";

        public string Length => ConsumerFindings.TextOf(TimeSpan.FromMilliseconds(Leader.LogLagMs));
    }
}
