using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Common.Health;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>
/// Sends commands of <c>Client</c> to one group. They run through the target, because the names of pods are reachable
/// only from a pod.
/// </summary>
internal sealed class GroupClient(ClusterTarget target, ClusterPlan plan, int group)
{
    private const int AttemptsMax = 3;
    private const string StatusSeconds = "5";
    private const string ChangeSeconds = "60";

    /// <summary>The client addresses of the group.</summary>
    public string[] Addresses =>
    [
        .. plan.WithoutOutsiders().NodesOf(group).DefaultIfEmpty(plan.NodesOf(group).First())
            .Select(node => target.AddressOf(plan, node)),
    ];

    /// <summary>The same as a list for -servers.</summary>
    public string Servers => string.Join(',', Addresses);

    public async Task<GroupStatus> StatusAsync()
    {
        ProgramResult result = await TryAsync(["status"], StatusSeconds).ConfigureAwait(false);
        return new GroupStatus(Parse(result.Output), result.IsOk ? null : FailureOf(result));
    }

    /// <summary>Whether the leader supports a command version that is not switched on. False if it does not say.
    /// </summary>
    public async Task<bool> CanSwitchToAsync(byte version)
    {
        ProgramResult result = await TryAsync(["command-version"], StatusSeconds).ConfigureAwait(false);
        JsonObject? versions = result.IsOk ? Parse(result.Output) : null;
        return (int?)versions?["enabled"] < version && (int?)versions?["supported"] >= version;
    }

    /// <summary>The command version that is switched on; null if no leader says it.</summary>
    public async Task<int?> FindEnabledVersionAsync()
    {
        ProgramResult result = await TryAsync(["command-version"], StatusSeconds).ConfigureAwait(false);
        return result.IsOk ? (int?)Parse(result.Output)?["enabled"] : null;
    }

    /// <summary>What <c>doctor</c> finds of some kinds; null if it has failed.</summary>
    public async Task<Finding[]?> DiagnoseAsync(FindingKind[] kinds)
    {
        ProgramResult result = await TryAsync(["doctor"], StatusSeconds).ConfigureAwait(false);
        if (Parse(result.Output)?["findings"] is not JsonArray findings)
            return null;
        return
        [
            .. from finding in findings.OfType<JsonNode>()
               from kind in kinds
               where (string?)finding["code"] == kind.Code
               select kind.Of($"{finding["message"]}", $"{finding["cure"]}"),
        ];
    }

    /// <summary>Removes those members that the leader lists, and whose names meet a condition.</summary>
    /// <param name="isMeant">The condition.</param>
    /// <param name="acceptsDataLoss">Whether they may take the last copy of messages with them.</param>
    public async Task RemoveMembersAsync(Func<string, bool> isMeant, bool acceptsDataLoss)
    {
        string[] consent = acceptsDataLoss ? ["-i-accept-data-loss"] : [];
        for (int attempt = 1; ; attempt++)
        {
            JsonObject? list = await RunAsync("members", "list").ConfigureAwait(false);
            JsonArray members = list?["members"]?.AsArray()
                ?? throw ChorusException.Failed("client_failed", "Client members list has printed no members");
            try
            {
                foreach (string name in members.Select(member => $"{member?["id"]}").Where(isMeant))
                    await RunAsync(["members", "remove", name, .. consent]).ConfigureAwait(false);
                return;
            }
            catch (ChorusException) when (attempt < AttemptsMax)
            {
                // An election or another change may have interfered. A lasting refusal comes again.
            }
        }
    }

    /// <summary>Runs a command, and returns what it printed as JSON.</summary>
    /// <exception cref="ChorusException">The error of the command.</exception>
    public async Task<JsonObject?> RunAsync(params string[] command)
    {
        ProgramResult result = await TryAsync(command, ChangeSeconds).ConfigureAwait(false);
        return result.IsOk ? Parse(result.Output) : throw FailureOf(result);
    }

    private Task<ProgramResult> TryAsync(string[] command, string seconds) =>
        target.RunClientAsync(plan, group, [.. command, $"-servers={Servers}", $"-timeout={seconds}", "-o=json"]);

    private static ChorusException FailureOf(ProgramResult result) =>
        Parse(result.Error) is { } error && (string?)error["code"] is { } code
            ? new ChorusException(result.ExitCode, code, (string?)error["message"] ?? "", (string?)error["cure"] ?? "")
            : ChorusException.Failed("client_failed", $"cannot run Client: {result.Reason}");

    // kubectl and Client itself may print other lines too.
    private static JsonObject? Parse(string text)
    {
        try
        {
            return text.Split('\n').LastOrDefault(line => line.StartsWith('{')) is { } json
                ? JsonNode.Parse(json) as JsonObject
                : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
