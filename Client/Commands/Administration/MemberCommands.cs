using System.CommandLine;
using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Action = Chorus.Common.Protocol.MemberChange.Types.Action;

namespace Chorus.Client.Commands;

/// <summary><c>members list</c> and the commands that change the members.</summary>
internal static class MemberCommands
{
    private const int ReplaceTries = 4;
    private static readonly TimeSpan ReplacePause = TimeSpan.FromMilliseconds(400);

    public static Command Create(CommandContext context) => new("members",
        "Lists and changes the members of the cluster.")
    {
        List(context).AlsoCalled("ls"),
        Add(context),
        Change(context, "remove", Action.Remove,
            "Removes members from the cluster. A leader transfers leadership first. Each removed voter shrinks the "
                + "quorum.",
            new("Client members remove node2", "node2 leaves"),
            new("Client members remove node3,node4", "remove both in one step")),
        Change(context, "replace", Action.Replace,
            "Replaces a member whose data is lost: the next node that joins under its name, with -join and an empty "
                + "data directory, takes its place. It catches up before it votes.",
            new CommandExample("Client members replace node2", "then start node2 again with -join")),
        Change(context, "promote", Action.Promote,
            "Makes demoted members voters again, as soon as they have caught up.",
            new CommandExample("Client members promote node2", "node2 votes again")),
        Change(context, "demote", Action.Demote,
            "Makes voters learners: they receive all data, but have no vote until they are promoted.",
            new CommandExample("Client members demote node2", "node2 no longer votes")),
        ArchiveCommands.AcceptGap(context),
    };

    private static Command List(CommandContext context) => new Command(
        "list", "Lists the members as the leader sees them: kind, reachability, lag, and why a learner is not yet a "
            + "voter.")
        .WithFlags(context.MemberFlags)
        .WithExamples(
            new("Client members list", "one table"),
            new("Client members list -servers :11001 -o json", "the same through another member"))
        .Does((parsed, stop) => ListAsync(context, parsed, stop));

    private static Command Add(CommandContext context)
    {
        var id = new Argument<string>("ID") { Description = "name of the new node" };
        var address = new Argument<string>("ADDRESS") { Description = "host:port of its -raft" };
        return new Command(
            "add", "Adds a node to the configuration before it is started. When it joins (-join) it is a learner, "
                + "and it votes when it has caught up. Nodes that join without this command are added "
                + "automatically.")
        {
            id, address,
        }
            .WithFlags(context.MemberFlags)
            .WithExamples(new CommandExample("Client members add node3 127.0.0.1:12003", "then start node3 with -join"))
            .Does((parsed, stop) =>
            {
                if (!HostEndpoint.TryParse(parsed.GetValue(address), out HostEndpoint endpoint, out string error))
                    throw ChorusException.Usage($"ADDRESS: {error}", "Name host:port of the node's -raft.");
                return ChangeAsync(
                    context, parsed, stop,
                    [new() { Action = Action.Add, Id = parsed.GetRequiredValue(id), PeerAddress = $"{endpoint}" }]);
            });
    }

    private static Command Change(
        CommandContext context, string name, Action action, string summary, params CommandExample[] examples)
    {
        var ids = new Argument<string>("ID")
        {
            Description = "name of the member; separate several with commas to change them atomically",
        };
        FlagOption<bool>? consent = action is Action.Remove or Action.Replace
            ? Flag.Switch("i-accept-data-loss", "even if it may hold the last copy of trimmed or deleted messages")
                .WithoutVariable()
            : null;
        Command command = new Command(name, summary) { ids }.WithFlags(consent is null ? [] : [consent]);
        return command.WithFlags(context.MemberFlags).WithExamples(examples).Does((parsed, stop) =>
        {
            bool accepts = consent is not null && parsed.GetValue(consent);
            return ChangeAsync(
                context, parsed, stop,
                parsed.GetRequiredValue(ids).Split(',', StringSplitOptions.TrimEntries)
                    .Select(id => new MemberChange { Action = action, Id = id, AcceptsDataLoss = accepts }));
        });
    }

    private static async Task<int> ChangeAsync(
        CommandContext context, ParseResult parsed, CancellationToken stop, IEnumerable<MemberChange> changes)
    {
        Answer answer = context.AnswerFor(parsed);
        await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
        MemberChange[] asked = [.. changes];
        ClientResult result;
        for (int tries = 1; ; tries++)
        {
            result = await cluster.ChangeMembers(
                asked, progress => context.Terminal.Error.WriteLine($"waiting: {progress}")).ConfigureAwait(false);
            // The leader takes a member that has just been stopped for running, until an election timeout has passed.
            if (result.Code != Code.Refused || asked[0].Action != Action.Replace || tries == ReplaceTries)
                break;
            await Task.Delay(ReplacePause, stop).ConfigureAwait(false);
        }
        if (result.Code != Code.Ok)
            return answer.FailUnlessOk(result);
        string members = Encoding.UTF8.GetString(result.Payload.Span);
        answer.Tell($"members are {members}", () => new JsonObject { ["members"] = members });
        return ExitCodes.Ok;
    }

    private static async Task<int> ListAsync(CommandContext context, ParseResult parsed, CancellationToken stop)
    {
        Answer answer = context.AnswerFor(parsed);
        await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
        IReadOnlyList<string> servers = cluster.Servers;
        ClusterStatus status = await ClusterStatus.AskAsync(cluster.Status, servers, only: false).ConfigureAwait(false);
        if (!status.Answered.Any())
            return answer.Fail(status.Silence);
        if (status.Leader?.Status is not { } leader)
        {
            return answer.Fail(new ChorusException(
                ExitCodes.Unreachable, "no_leader", $"no leader was found through {string.Join(", ", servers)}",
                "A majority of the voters must run and reach each other; Client status shows which of them answer."));
        }
        answer.Tell(Table(status, leader), () => new JsonObject
        {
            ["leader"] = leader.Id,
            ["configuration_index"] = leader.ConfigurationIndex,
            ["members"] = new JsonArray([.. leader.Members.Select(member => StatusJson.Of(leader, member))]),
        });
        return ExitCodes.Ok;
    }

    private static string Table(ClusterStatus status, Status leader)
    {
        TextTable table = new("ID", "KIND", "ANSWERS", "LAG", "RAFT", "CLIENTS", "REMARK", "VERSION");
        foreach (MemberStatus member in leader.Members)
        {
            string remark = member.Member.Id == leader.Id ? "leads"
                : member.Leaving ? "is leaving"
                : member.Member is { Held: true, Priority: byte.MaxValue } ? "non-voter"
                : member.WaitsFor.Length > 0 ? $"waits: {member.WaitsFor}" : "";
            bool isLagKnown = ClusterStatus.IsLagKnown(leader, member);
            Status? own = status.Answered.FirstOrDefault(node => node.Id == member.Member.Id)?.Status;
            table.Add(
                member.Member.Id, member.Member.Kind.ToString().ToLowerInvariant(),
                member.RecentlyActive ? "yes" : "no",
                isLagKnown ? member.LagEntries.ToString(CultureInfo.InvariantCulture) : "-",
                member.Member.PeerAddress,
                member.Member.ClientAddress.Length > 0 ? member.Member.ClientAddress : "-", remark,
                StatusReport.VersionText(own?.Version));
        }
        return table.ToString();
    }
}
