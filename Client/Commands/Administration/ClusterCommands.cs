using System.CommandLine;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>status</c> and <c>transfer-leader</c>.</summary>
internal static class ClusterCommands
{
    public static IEnumerable<Command> All(CommandContext context) => [Status(context), Transfer(context)];

    private static Command Status(CommandContext context)
    {
        FlagOption<IReadOnlyList<HostEndpoint>> loggers = Flag.Endpoints(
            "recov", "query only loggers, at their transfer addresses (-hrecov)")
            .WithVariableUnlessGiven("-check", "-servers", "-only");
        FlagOption<bool> only = Flag.Switch("only", "query only the listed servers, not the other members");
        FlagOption<bool> check = Flag.Switch(
            "check", "exit code 4 if there is a critical finding or a warning, in any group of a sharded store "
                + "unless -group names one");
        return new Command(
            "status", "Shows all members: role, term, indexes, lag, digest of the state. LAG is in entries, as the "
                + "leader sees it. Members with the same APPLIED index must have the same DIGEST; if not, the "
                + "exit code is 4. LOG 'in memory' means that nothing survives a restart. A second table shows "
                + "for each logger the member that it follows and, since its start, the gaps in the live feed, "
                + "the records fetched, and the failovers to another source. The findings come last: what is "
                + "wrong, and what to do.")
            .WithFlags([.. context.MemberFlags, loggers, only, check])
            .WithExamples(
                new("Client status", "one table of all members"),
                new("Client status -servers :11001 -o json", "everything that the members report"),
                new("Client status -servers :11001 -only -timeout 1", "one replica alone"),
                new("Client status -recov :14003", "a logger alone"),
                new("Client status -check || echo 'look at the cluster'", "for monitoring"))
            .Does(async (parsed, stop) =>
            {
                Answer answer = context.AnswerFor(parsed);
                await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
                if (parsed.GetValue(loggers) is { Count: > 0 } named)
                    return await LoggerReport.RunAsync(
                        cluster, answer, [.. named.Select(at => at.ToString())], parsed.GetValue(check))
                        .ConfigureAwait(false);
                return await StatusReport.RunAsync(
                    cluster, answer, cluster.Servers, parsed.GetValue(only), parsed.GetValue(check))
                    .ConfigureAwait(false);
            });
    }

    private static Command Transfer(CommandContext context)
    {
        Argument<string?> id = CommandParts.Optional(
            "ID", "name of the new leader (default: the voter with the longest log)");
        return new Command(
            "transfer-leader", "Transfers leadership to another voter without waiting for an election timeout. Writes "
                + "pause briefly; none is lost.")
        {
            id,
        }
            .WithFlags(context.MemberFlags)
            .WithExamples(
                new("Client transfer-leader node1", "make node1 the leader"),
                new("Client transfer-leader", "make any other voter the leader"))
            .Does(async (parsed, stop) =>
            {
                Answer answer = context.AnswerFor(parsed);
                await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
                ClientResult result = await cluster.TransferLeadership(parsed.GetValue(id) ?? "").ConfigureAwait(false);
                if (!result.IsSuccess)
                    return answer.Fail(result);
                string leader = Encoding.UTF8.GetString(result.Payload.Span);
                answer.Tell($"{leader} leads", () => new JsonObject { ["leader"] = leader });
                return ExitCodes.Ok;
            });
    }
}
