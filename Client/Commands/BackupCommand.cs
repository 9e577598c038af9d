using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Report;
using Chorus.Common.Backup;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Client.Commands;

/// <summary><c>backup</c>: a copy of a cluster's data, taken while it works.</summary>
internal static class BackupCommand
{
    public static Command Create(CommandContext context)
    {
        FlagOption<string?> directory = Flag.Path(
            "out", "DIR", "a new directory, or an earlier backup of the same cluster").AsRequired();
        FlagOption<IReadOnlyList<HostEndpoint>> sources = Flag.Endpoints(
            "recov", "transfer addresses (-hrecov) of replicas or loggers to copy from (default: all members)");
        return new Command(
            "backup", "Copies the data of a running cluster into a directory: a snapshot and the log after it. If "
                + "the directory holds an earlier backup, only newer records are copied. Then it rebuilds the "
                + "state from the backup and compares it with the replicas': exit code 4 if it differs, 5 if the "
                + "backup is damaged.")
            .WithFlags([directory, sources, .. context.ClusterFlags])
            .WithExamples(
                new("Client backup -out /backup/kv", "a full backup; run it again to add newer records"),
                new("Client backup -out /backup/kv -recov :14003", "copy from a logger, without load on the replicas"))
            .Does((parsed, stop) => RunAsync(
                context, parsed, Path.Combine(context.Terminal.Folder, parsed.GetRequiredValue(directory)!),
                parsed.GetValue(sources)!, stop));
    }

    private static async Task<int> RunAsync(
        CommandContext context, ParseResult parsed, string directory, IReadOnlyList<HostEndpoint> sources,
        CancellationToken stop)
    {
        Answer answer = context.AnswerFor(parsed);
        var options = new BackupOptions
        {
            Sources = sources.Count > 0
                ? sources
                : await MembersAsync(context, parsed, stop).ConfigureAwait(false),
            Servers = parsed.GetValue(context.Servers) is { } servers
                ? HostEndpoint.ParseList(servers, "-servers")
                : [],
            Directory = directory,
        };
        using var zeroMq = new ZmqContext();
        BackupResult result = new BackupRun(options, stop).Run(zeroMq);
        answer.Tell(Text(result, directory), () => Node(result));
        return result.IsEqual is not false ? ExitCodes.Ok : answer.Fail(new ChorusException(
            ExitCodes.CheckFailed, "divergence",
            $"the state of the backup has digest {result.Digest}, the replicas' has {result.Comparison.Digest}",
            "Keep the backup and the replicas' data for analysis, and report it; do not rely on this backup"));
    }

    /// <summary>The transfer addresses of all members.</summary>
    public static async Task<IReadOnlyList<HostEndpoint>> MembersAsync(
        CommandContext context, ParseResult parsed, CancellationToken stop)
    {
        await using ClusterAccess cluster = context.Open(parsed, stop);
        IReadOnlyList<string> servers = context.ServersOf(parsed);
        ClusterStatus status = await ClusterStatus.AskAsync(cluster.Status, servers, only: true).ConfigureAwait(false);
        Status newest = status.Answered.MaxBy(node => node.Status!.ConfigurationIndex)?.Status ?? throw status.Silence;
        return
        [
            .. newest.Members.Select(member => MemberAddresses.TransferOf(member.Member))
                .Where(address => address.Length > 0).Select(address => HostEndpoint.Parse(address, "-recov")),
        ];
    }

    private static string Text(BackupResult result, string directory)
    {
        string what = result.FetchedSnapshot > LogIndex.Zero
            ? $"snapshot of index {result.FetchedSnapshot}, "
            : result.IsIncremental ? "continued, " : "";
        string records = result.From > result.Last
            ? "no new records"
            : $"records {result.From} to {result.Last}";
        string verdict = result.IsEqual switch
        {
            true => $"verified: its state equals that of {string.Join(", ", result.Comparison.Replicas)}",
            false => "DIFFERENT from the replicas' state",
            null => "replayed, not compared: " + (result.Comparison.WhyNot.Length > 0
                ? result.Comparison.WhyNot
                : $"no replica reported its digest at index {result.Last}"),
        };
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{directory}: {what}{records}, {Units.Count(result.Bytes)} bytes\n"
                + $"index {result.Last}, {Plural.Grouped(result.State.Store.Count, "key")}, digest {result.Digest}\n"
                + $"{verdict}");
    }

    private static JsonObject Node(BackupResult result) => new()
    {
        ["cluster"] = result.ClusterId.ToString(),
        ["snapshot"] = result.FetchedSnapshot.Value,
        ["from"] = result.From.Value,
        ["index"] = result.Last.Value,
        ["bytes"] = result.Bytes,
        ["incremental"] = result.IsIncremental,
        ["keys"] = result.State.Store.Count,
        ["digest"] = result.Digest,
        ["equal"] = result.IsEqual,
        ["why_not_compared"] = result.IsEqual is null ? result.Comparison.WhyNot : null,
    };
}
