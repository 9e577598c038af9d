using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary><c>doctor</c>: looks for what makes a cluster slow or fragile, and says what to do.</summary>
internal static class DoctorCommand
{
    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context) => new Command(
        "doctor", "Lists all findings with their cures: those that 'status' shows, of all groups of a sharded store, "
            + "and notices about the setup, such as unreachable ports, host names that do not resolve, and mixed "
            + "versions. The exit code is 4 if there is any finding, even a notice.")
        .WithFlags(context.MemberFlags)
        .WithExamples(
            new("Client doctor", "all members of the cluster in client-config.toml, or at :11000"),
            new("Client doctor -servers node7:11000 -o json", "machine-readable output"))
        .Does(async (parsed, stop) =>
        {
            Answer answer = context.AnswerFor(parsed);
            await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
            ClusterStatus status = await cluster.AskClusterAsync().ConfigureAwait(false);
            if (!status.Answered.Any())
                return answer.Fail(status.Silence);
            StoreStatus? store = await cluster.AskStoreAsync(status).ConfigureAwait(false);
            IReadOnlyList<Finding> findings = Finding.Sorted(
            [
                .. StoreFindings.Of(status, store, DateTimeOffset.UtcNow), .. SetupAdvice.Of(status),
                .. SetupAdvice.Keys(status, Keyring.ChosenFolder),
                .. GrantAdvice.Of(status, Keyring.OfProcess(), stop),
                .. await ConsumerGrantAdvice.OfAsync(cluster, status, Keyring.ChosenFolder).ConfigureAwait(false),
                .. await context.Reach.LookAsync(status, stop).ConfigureAwait(false),
            ]);
            Status newest = status.Answered.Select(node => node.Status!).MaxBy(one => one.EnabledCommandVersion)!;
            string text = $"{Text(status, findings)}\n{CommandVersionCommand.Describe(newest)}".TrimEnd();
            string?[] possible = [SetupAdvice.MissingCopies(status), SetupAdvice.SpanningRefusals(status, store)];
            string[] advice = [.. possible.OfType<string>()];
            text += string.Concat(advice.Select(line => $"\nadvice: {line}"));
            answer.Tell(text, () => new JsonObject
            {
                ["enabled_command_version"] = newest.EnabledCommandVersion,
                ["findings"] = Finding.Json(findings),
                ["advice"] = advice.Length == 0 ? null : string.Join('\n', advice),
            });
            return findings.Count == 0 ? ExitCodes.Ok : ExitCodes.CheckFailed;
        });

    private static string Text(ClusterStatus status, IReadOnlyList<Finding> findings)
    {
        string scope = $"{Plural.Of(status.Answered.Count(), "member")} checked"
            + (status.Shards is null ? "" : "; -group NAME also checks the setup and the ports of another group");
        if (findings.Count == 0)
            return $"nothing found: {scope}";
        IEnumerable<string> lines = FindingLines.Of(findings);
        return string.Join('\n', status.Shards is null ? lines : lines.Append(scope));
    }
}
