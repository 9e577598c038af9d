using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Commands;

/// <summary><c>doctor</c>: looks for what makes a cluster slow or fragile, and says what to do.</summary>
internal static class DoctorCommand
{
    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context) => new Command(
        "doctor", "Checks for problems that make a cluster slow or fragile, and suggests a fix for each: slow disks, "
            + "clock skew, unreachable ports, host names that do not resolve, mixed versions and limits, expiring "
            + "certificates and missing members. The exit code is 4 if a problem is found.")
        .WithFlags(context.MemberFlags)
        .WithExamples(
            new("Client doctor", "all members of the cluster in client-config.toml, or at :11000"),
            new("Client doctor -servers node7:11000 -o json", "machine-readable output"))
        .Does(async (parsed, stop) =>
        {
            Answer answer = context.AnswerFor(parsed);
            await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
            ClusterStatus status =
                await TopCommand.AskAsync(cluster, cluster.Servers).ConfigureAwait(false);
            if (!status.Answered.Any())
                return answer.Fail(status.Silence);
            IReadOnlyList<Finding> findings =
            [
                .. Diagnosis.Of(status), .. await context.Reach.LookAsync(status, stop).ConfigureAwait(false),
                .. await OfShardsAsync(cluster, status.Shards, stop).ConfigureAwait(false),
            ];
            Status newest = status.Answered.Select(node => node.Status!).MaxBy(one => one.EnabledCommandVersion)!;
            string text = $"{Text(status, findings)}\n{CommandVersionCommand.Describe(newest)}".TrimEnd();
            // No finding: an operator may keep the older version on purpose.
            if (newest is { Topics.IsEmpty: false, CommandVersion: >= CommandVersions.Newest }
                && CommandVersions.LossesAt(newest.EnabledCommandVersion) is { } losses)
                text += $"\n    Until then, {losses}";
            answer.Tell(text, () => new JsonObject
            {
                ["enabled_command_version"] = newest.EnabledCommandVersion,
                ["findings"] = new JsonArray([.. findings.Select(finding => new JsonObject
                {
                    ["about"] = finding.About,
                    ["message"] = finding.Message,
                    ["cure"] = finding.Cure,
                })]),
            });
            return findings.Count == 0 ? ExitCodes.Ok : ExitCodes.CheckFailed;
        });

    private static async Task<IEnumerable<Finding>> OfShardsAsync(
        ClusterAccess cluster, ShardSummary? own, CancellationToken stop)
    {
        // That a cluster is fenced is among its own problems.
        if (own is null or { Fenced: true })
            return [];
        if (own.Home.IsEmpty)
            return [new("shards", ShardRefusal.Unbound.Message, ShardRefusal.Unbound.Cure)];
        return (await new ShardProbe(cluster.Groups!, stop).LatestAsync().ConfigureAwait(false) is { } overview
                ? ShardText.Problems(overview)
                : ["the shard map cannot be read"])
            .Select(problem => new Finding(
                "shards", KeyText.Printable(problem), "See Client shards status, and Client doctor -group NAME"));
    }

    private static string Text(ClusterStatus status, IReadOnlyList<Finding> findings)
    {
        string scope = $"{Plural.Of(status.Answered.Count(), "member")} checked"
            + (status.Shards is null ? "" : "; -group NAME checks those of another group");
        if (findings.Count == 0)
            return $"nothing found: {scope}";
        IEnumerable<string> lines = findings.Select(one => $"{one.About}: {one.Message}\n    {one.Cure}");
        return string.Join('\n', status.Shards is null ? lines : lines.Append(scope));
    }
}

/// <summary>Something that somebody should look at.</summary>
/// <param name="About">The member, or "cluster".</param>
/// <param name="Message">What is wrong.</param>
/// <param name="Cure">What to do.</param>
internal sealed record Finding(string About, string Message, string Cure);
