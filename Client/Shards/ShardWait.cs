using System.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Shards;

/// <summary><c>shards wait</c>: until all slots are where the map wants them.</summary>
internal static class ShardWait
{
    private const double TimeSecDefault = 3600;
    private const int PollMs = 100;
    private const int ProgressMs = 1_000;

    public static Command Create(CommandContext context)
    {
        FlagOption<double> time = Flag.Seconds("time", "give up after this time", TimeSecDefault, 0, 1e6);
        return ShardCommands.Does(
            new Command(
                "wait", "Waits until all slots have moved and all leaving groups have left, and prints the progress. "
                    + "The exit code is 4 on timeout, or if moves are paused."),
            context, [time], [new("Client shards wait -time 600 && ./next-step", "after join, leave or move")],
            (parsed, answer, calls) => RunAsync(
                answer, calls, answer.IsJson ? TextWriter.Null : context.Terminal.Error, parsed.GetValue(time)));
    }

    private static async Task<int> RunAsync(Answer answer, ShardCalls calls, TextWriter progress, double timeSec)
    {
        long untilMs = calls.NowMs + (long)(timeSec * 1_000);
        ShardLayout layout = await calls.CopyOfMapAsync().ConfigureAwait(false);
        (Task<ShardOverview>? asked, long dueMs, string shown) = (null, calls.NowMs + ProgressMs, "");
        bool isDone;
        while (true)
        {
            ShardLayout? current = await TryMapAsync(calls, layout.Home).ConfigureAwait(false);
            layout = current ?? layout;
            isDone = current is not null && !ShardOverview.IsBusy(current);
            if (isDone || calls.NowMs >= untilMs || (current is not null && ShardOverview.IsPaused(current)))
                break;
            // In the background, because a group that is down takes a timeout to show it.
            if (asked is { IsCompletedSuccessfully: true })
            {
                string line = Summary(await asked.ConfigureAwait(false));
                if (line != shown)
                    progress.WriteLine(KeyText.Printable(shown = line));
                (asked, dueMs) = (null, calls.NowMs + ProgressMs);
            }
            else if (calls.NowMs >= dueMs)
                asked ??= ShardOverview.AskAsync(calls, layout);
            await calls.DelayAsync(PollMs).ConfigureAwait(false);
        }
        ShardOverview overview = await ShardOverview.AskAsync(calls, layout).ConfigureAwait(false);
        answer.Tell(ShardViews.Text(overview), () => ShardText.Json(overview));
        if (isDone || (overview.IsCurrent && !ShardOverview.IsBusy(overview.Layout)))
            return ExitCodes.Ok;
        return answer.Fail(ShardOverview.IsPaused(layout)
            ? new ChorusException(ExitCodes.CheckFailed, "paused", "moves are paused", "Run Client shards resume")
            : new ChorusException(
                ExitCodes.CheckFailed, "not_ready", $"timed out: {Summary(overview)}",
                StoreFindings.Of(overview).Any()
                    ? "Moves continue by themselves when that is resolved; see Client shards status"
                    : "Moves continue in the background; wait longer with -time"));
    }

    private static string Summary(ShardOverview overview) => StoreFindings.Of(overview).FirstOrDefault() is { } first
        ? $"{ShardText.Progress(overview)}; {first.Advice}"
        : ShardText.Progress(overview);

    private static async Task<ShardLayout?> TryMapAsync(ShardCalls calls, ShardGroup home)
    {
        try
        {
            return (await calls.MapAsync(home).ConfigureAwait(false)).Layout;
        }
        catch (ShardException)
        {
            return null;
        }
    }
}
