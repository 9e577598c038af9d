using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Shards;
using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Commands;

/// <summary><c>command-version</c>: shows the version of commands that a cluster uses, and switches it on.</summary>
internal static class CommandVersionCommand
{
    private const byte Newest = CommandVersions.Newest;

    private const string ConsequencesOfAutomatic =
        "Programs before 0.12.0 then refuse the cluster's data. A leader of 0.13.0 makes this switch by itself.";

    private const string ConsequencesOfNewest =
        "Replicas then cannot go back to 0.12.0. Its Client backup, Client restore and Recovery refuse the data, and "
        + "its Loggers refuse the snapshots: they cannot begin at one, and their buckets get no new bases. Its "
        + "workers, change readers and other clients go on.";

    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context)
    {
        Argument<string?> wanted = CommandParts.Optional("VERSION", $"the version to switch on, such as {Newest}");
        FlagOption<bool> confirmed = Flag.Switch("yes", "switch it on; without this, print what would stop working")
            .WithoutVariable();
        return new Command(
            "command-version", "Shows which version of commands the cluster may write, or switches a newer one on, "
                + "in every group of a sharded store. That cannot be undone. Without -yes it says which programs "
                + "would stop working.")
        {
            wanted,
        }
            .WithFlags([.. context.ClusterFlags, confirmed])
            .WithExamples(
                new("Client command-version", "show the version"),
                new($"Client command-version {Newest} -yes", "after an upgrade of all servers, Loggers and backups"))
            .Does(async (parsed, stop) =>
            {
                Answer answer = context.AnswerFor(parsed);
                (byte? target, string consequences) = TargetOf(parsed.GetValue(wanted), parsed.GetValue(confirmed));
                await using ClusterAccess cluster = context.Open(parsed, stop);
                TextWriter warnings = context.Terminal.Error;
                if (target is not null && !parsed.GetValue(confirmed))
                {
                    await TryWarnAsync(cluster, warnings, stop).ConfigureAwait(false);
                    throw ChorusException.Usage(
                        $"command version {target} cannot be switched off again. {consequences}",
                        $"Upgrade those programs, and then run: Client command-version {target} -yes");
                }
                try
                {
                    List<GroupVersion> groups = await RunAsync(cluster, target, warnings, stop).ConfigureAwait(false);
                    IEnumerable<string> lines = groups.Select(one => LineOf(one, isSwitch: target is not null));
                    answer.Tell(string.Join('\n', lines), () => JsonOf(groups));
                    return ExitCodes.Ok;
                }
                catch (ShardException error)
                {
                    return answer.Fail(ShardCommands.Explain(error));
                }
            });
    }

    /// <summary>The version in words; empty for a server that does not report it.</summary>
    public static string Describe(Status status)
    {
        uint enabled = status.EnabledCommandVersion;
        if (enabled == 0)
            return "";
        if (enabled >= status.CommandVersion)
            return $"command version {enabled}";
        if (enabled < CommandVersions.Automatic)
        {
            return $"command version {enabled}; the switch to {CommandVersions.Automatic} is outstanding: "
                + $"Client command-version {CommandVersions.Automatic} -yes makes it, or says why it cannot";
        }
        return $"command version {enabled}; Client command-version {status.CommandVersion} switches the newer one on";
    }

    private static (byte? Target, string Consequences) TargetOf(string? version, bool isConfirmed)
    {
        if (version is null && !isConfirmed)
            return (null, "");
        if (!byte.TryParse(version, CultureInfo.InvariantCulture, out byte wanted)
            || wanted is < CommandVersions.Settings or > Newest)
            throw ChorusException.Usage($"this program can switch on the versions up to {Newest}", "Name one");
        // No cluster stays below the automatic version, and scripts name the least that they need.
        return wanted == Newest
            ? (Newest, ConsequencesOfNewest)
            : (CommandVersions.Automatic, ConsequencesOfAutomatic);
    }

    private static async Task TryWarnAsync(ClusterAccess cluster, TextWriter warnings, CancellationToken stop)
    {
        try
        {
            if (cluster.Groups is not null)
                await RunAsync(cluster, target: null, warnings, stop).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ShardException or ChorusException)
        {
            // The consequences can be read without a cluster.
        }
    }

    private static async Task NameLoggersAsync(ClusterAccess cluster, Status replica, TextWriter warnings)
    {
        var status = new ClusterStatus { Nodes = [new NodeStatus(replica.Id, "", replica)] };
        status = await status.WithLoggersAsync(cluster.Describe).ConfigureAwait(false);
        foreach (Finding outdated in SetupAdvice.OutdatedLoggers(status))
            warnings.WriteLine(KeyText.Printable($"warning: {outdated.Advice}"));
        foreach (LoggerStatus silent in status.Loggers.Where(logger => logger.Description?.Following is null))
        {
            warnings.WriteLine(KeyText.Printable(
                $"warning: the Logger {silent.Id} does not report its version. Make sure that it is upgraded"));
        }
    }

    private static async Task<List<GroupVersion>> RunAsync(
        ClusterAccess cluster, byte? target, TextWriter warnings, CancellationToken stop)
    {
        var calls = new ShardCalls(cluster.Groups!, stop);
        Status first = await calls.StatusAsync(null).ConfigureAwait(false);
        ShardGroup?[] groups = !first.IsSharded
            ? [null]
            : [.. (await calls.MapAsync().ConfigureAwait(false)).Layout.Present];
        List<GroupVersion> versions = [];
        foreach (ShardGroup? group in groups)
        {
            Status status = await calls.StatusAsync(group).ConfigureAwait(false);
            if (status.EnabledCommandVersion == 0)
            {
                throw ChorusException.Failed(
                    "refused", $"{status.Id} has no command version to switch on",
                    "Use a cluster of Kvstore without -discard");
            }
            if (status.EnabledCommandVersion < status.CommandVersion)
                await NameLoggersAsync(cluster, status, warnings).ConfigureAwait(false);
            if (target is { } version && status.EnabledCommandVersion < version)
            {
                if (status.CommandVersion < version)
                {
                    throw ChorusException.Failed(
                        "refused", $"{status.Id} supports command versions up to {status.CommandVersion}",
                        "Install the newer program on every member first");
                }
                ClientResult result = await calls.EnableAsync(group, version).ConfigureAwait(false);
                if (!result.IsOk)
                    throw Answer.Explain(result);
                status.EnabledCommandVersion = version;
            }
            versions.Add(new GroupVersion(group?.Name, status));
        }
        return versions;
    }

    private static string LineOf(GroupVersion one, bool isSwitch)
    {
        string text = isSwitch ? $"command version {one.Status.EnabledCommandVersion}" : Describe(one.Status);
        return one.Group is null ? text : $"{one.Group}: {text}";
    }

    private static JsonObject JsonOf(List<GroupVersion> groups) => new()
    {
        ["enabled"] = groups.Min(one => one.Status.EnabledCommandVersion),
        ["supported"] = groups.Min(one => one.Status.CommandVersion),
    };

    private sealed record GroupVersion(string? Group, Status Status);
}
