using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Chorus.Client.CommandLine;
using Chorus.Client.Shards;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Commands;

/// <summary><c>top</c>: the live page of a cluster, in a terminal.</summary>
internal static class TopCommand
{
    private const int EventsMax = 100;

    // Home, then each line cleared to its end, then everything below: nothing flickers.
    private const string Home = "\u001b[H";
    private const string ClearLine = "\u001b[K\n";
    private const string ClearBelow = "\u001b[J";

    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context)
    {
        FlagOption<double> every = Flag.Seconds("every", "refresh interval", 1, 0.1, 3600);
        FlagOption<int> count = Flag.Integer(
            "count", "N", "show the cluster N times, then exit (default: until Ctrl-C)", 0, 0, int.MaxValue);
        return new Command(
            "top", "Shows the cluster live: the leader, the source and lag of each member, write throughput and "
                + "latency, topics, consumer lag, and recent events. It runs until Ctrl-C, or for -count refreshes.")
            .WithFlags([.. context.MemberFlags, every, count])
            .WithExamples(
                new("Client top", "the cluster, every second"),
                new("Client top -every 10 -o json >>history.ndjson", "a line of JSON every ten seconds"))
            .Does(async (parsed, stop) =>
            {
                Answer answer = context.AnswerFor(parsed);
                await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
                Task<int> ShowAsync(CancellationToken end) => RunAsync(
                    context.Terminal, answer, cluster, TimeSpan.FromSeconds(parsed.GetValue(every)),
                    parsed.GetValue(count), end);
                return await (parsed.GetValue(count) > 0
                    ? ShowAsync(stop)
                    : context.Terminal.WhileReadAsync(ShowAsync, stop)).ConfigureAwait(false);
            });
    }

    private static async Task<int> RunAsync(
        Terminal terminal, Answer answer, ClusterAccess cluster, TimeSpan pause, int count, CancellationToken stop)
    {
        ClusterPicture? picture = null;
        List<PictureEvent> events = [];
        for (int shown = 1; !stop.IsCancellationRequested; shown++)
        {
            ClusterStatus status = await cluster.AskClusterAsync().ConfigureAwait(false);
            if (picture is null && !status.Answered.Any())
                return answer.Fail(status.Silence);
            StoreStatus? store = await LatestAsync(cluster.Store, status, stop).ConfigureAwait(false);
            picture = ClusterPicture.Of(status, store, picture, DateTimeOffset.UtcNow);
            events.AddRange(picture.Events);
            events.RemoveRange(0, Math.Max(0, events.Count - EventsMax));
            ShardOverview? shards = store?.Overview;
            TopicSummary? topics = TopicStatus.Of(status);
            string text = answer.IsJson ? "" : TextOf(shards, status) + PictureText.Of(picture, events, topics);
            if (answer.IsJson || !terminal.IsOutputTerminal)
            {
                ClusterPicture told = picture;
                answer.Tell(text, () =>
                {
                    JsonNode node = JsonSerializer.SerializeToNode(told, TopJson.Default.ClusterPicture)!;
                    if (shards is not null)
                        node["shards"] = ShardText.Json(shards);
                    if (topics is not null)
                        node["topics"] = TopicStatus.Json(status);
                    return node;
                });
            }
            else
            {
                terminal.Out.Write(Home + text.Replace("\n", ClearLine, StringComparison.Ordinal) + ClearBelow);
                terminal.Out.Flush();
            }
            if (shown == count)
                break;
            await Task.Delay(pause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        return ExitCodes.Ok;
    }

    private static async Task<StoreStatus?> LatestAsync(StoreProbe? probe, ClusterStatus own, CancellationToken stop)
    {
        try
        {
            return probe is null ? null : await probe.LatestAsync(own).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            return null;
        }
    }

    private static string TextOf(ShardOverview? shards, ClusterStatus status) => shards is null
        ? ""
        : $"{ShardViews.Text(shards)}\n\n"
            + (status.Shards is { } own ? KeyText.Printable($"Group {own.Group}: ") : "");
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(ClusterPicture))]
internal sealed partial class TopJson : JsonSerializerContext;
