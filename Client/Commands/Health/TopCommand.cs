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
                    context.Terminal, answer, cluster, cluster.Servers,
                    TimeSpan.FromSeconds(parsed.GetValue(every)), parsed.GetValue(count), end);
                return await (parsed.GetValue(count) > 0
                    ? ShowAsync(stop)
                    : context.Terminal.WhileReadAsync(ShowAsync, stop)).ConfigureAwait(false);
            });
    }

    private static async Task<int> RunAsync(
        Terminal terminal, Answer answer, ClusterAccess cluster, IReadOnlyList<string> servers, TimeSpan pause,
        int count, CancellationToken stop)
    {
        ClusterPicture? picture = null;
        List<PictureEvent> events = [];
        ShardProbe? probe = null;
        for (int shown = 1; !stop.IsCancellationRequested; shown++)
        {
            ClusterStatus status = await AskAsync(cluster, servers).ConfigureAwait(false);
            if (picture is null && !status.Answered.Any())
                return answer.Fail(status.Silence);
            picture = ClusterPicture.Of(status, picture, DateTimeOffset.UtcNow);
            events.AddRange(picture.Events);
            events.RemoveRange(0, Math.Max(0, events.Count - EventsMax));
            if (status.Shards is not null)
                probe ??= new ShardProbe(cluster.Groups!, stop);
            ShardOverview? shards = await LatestAsync(probe, stop).ConfigureAwait(false);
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
                        node["topics"] = TopicStatus.Json(topics);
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

    private static async Task<ShardOverview?> LatestAsync(ShardProbe? probe, CancellationToken stop)
    {
        try
        {
            return probe is null ? null : await probe.LatestAsync().ConfigureAwait(false);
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

    /// <summary>Asks members and loggers.</summary>
    internal static async Task<ClusterStatus> AskAsync(ClusterAccess cluster, IReadOnlyList<string> servers)
    {
        ClusterStatus status = await ClusterStatus.AskAsync(cluster.Status, servers, only: false).ConfigureAwait(false);
        if (status.Answered.FirstOrDefault()?.Status is not { } any)
            return status;
        IReadOnlyList<LoggerStatus> loggers = await LoggerStatus.AskAsync(
            cluster.Describe, status.ObserverAddresses, any.ClusterId).ConfigureAwait(false);
        return status with { Loggers = loggers };
    }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(ClusterPicture))]
internal sealed partial class TopJson : JsonSerializerContext;
