using System.CommandLine;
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

    private const string ConsequencesOf5 =
        "Programs of 0.4.0 and earlier then stop working with this cluster's log: replicas cannot go back, change "
        + "readers (Client watch, KeyChangeLog) end with unknown_command, Client backup, Client restore and Recovery "
        + "refuse the data, and a Logger can neither begin at a snapshot nor copy compressed messages. Other clients "
        + "are not affected.";

    private const string ConsequencesOf6 =
        "Replicas then cannot go back to 0.5.0. Its Client backup, Client restore and Recovery refuse the data, and "
        + "its Loggers refuse the snapshots: they cannot begin at one, and their buckets get no new bases. They "
        + "also stop copying a partition at a message above 1 MiB. Change readers of 0.5.0 and other clients go on. "
        + "Version 6 includes version 5, which stops those of 0.4.0.";

    private const string ConsequencesOf7 =
        "Replicas then cannot go back to 0.6.0. Its Client backup, Client restore and Recovery refuse the data, and "
        + "its Loggers refuse the snapshots: they cannot begin at one, and their buckets get no new bases. Change "
        + "readers and other clients of 0.5.0 and later go on. Version 7 includes versions 5 and 6, so the same holds "
        + "for the programs of earlier releases, and change readers of 0.4.0 stop.";

    private const string ConsequencesOf8 =
        "Replicas then cannot go back to 0.7.0. Its Client backup, Client restore and Recovery refuse the data, and "
        + "its Loggers refuse the snapshots: they cannot begin at one, and their buckets get no new bases. Change "
        + "readers and other clients of 0.5.0 and later go on. Version 8 includes versions 5 to 7, so the same holds "
        + "for the programs of earlier releases, and change readers of 0.4.0 stop. The limits of Kafka's transactions "
        + "then follow the free part of the memory quota.";

    private const string ConsequencesOf9 =
        "Replicas then cannot go back to 0.10.0. Its Client backup, Client restore and Recovery refuse the data, and "
        + "its Loggers refuse the snapshots: they cannot begin at one, and their buckets get no new bases. Workers, "
        + "change readers and other clients of 0.5.0 and later go on. If the cluster lacks version 8, this also "
        + "switches on versions 5 to 8: the same then holds for the programs of earlier releases, change readers of "
        + "0.4.0 stop, and the limits of Kafka's transactions follow the free part of the memory quota.";

    /// <summary>Makes the command.</summary>
    public static Command Create(CommandContext context)
    {
        Argument<string?> wanted = CommandParts.Optional("VERSION", "the version to switch on: 5 to 9");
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
        // After its one switch, ordinary use takes a cluster no further.
        return enabled == CommandVersions.AlwaysEnabled
            && ClusterIds.FoundingVersionOf(new Guid(status.ClusterId.Span)) >= status.CommandVersion
            ? $"command version {enabled}; {status.CommandVersion} is switched on at its first use"
            : $"command version {enabled}; Client command-version {status.CommandVersion} switches the newer one on";
    }

    private static (byte? Target, string Consequences) TargetOf(string? version, bool isConfirmed)
    {
        if (version is null && !isConfirmed)
            return (null, "");
        return version switch
        {
            "5" => (CommandVersions.Settings, ConsequencesOf5),
            "6" => (CommandVersions.Jobs, ConsequencesOf6),
            "7" => (CommandVersions.JobErrors, ConsequencesOf7),
            "8" => (CommandVersions.ReopenedJobs, ConsequencesOf8),
            "9" => (CommandVersions.FifoQueues, ConsequencesOf9),
            _ => throw ChorusException.Usage("this program can switch on the versions 5 to 9", "Name one"),
        };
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

    private static void WarnOfSmallerTransactions(Status replica, TextWriter warnings)
    {
        // A sharded store has no transactions, and the summary may be from before the switch.
        if (replica.IsSharded || replica.EnabledCommandVersion != CommandVersions.Transactions
            || TopicStatus.Of(replica)?.LoweredTransactionLimits is not { Length: > 0 } limits)
            return;
        warnings.WriteLine(KeyText.Printable(
            $"warning: with command version 8, Kafka's transactions must be smaller in this cluster: {limits}. If "
                + "yours need more, restart the replicas with a higher -maxmemory, and raise "
                + "-kafka-transaction-memory if you have set it"));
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
                    "Install Kvstore 0.5.0 or later on every member first");
            }
            if (status.EnabledCommandVersion < status.CommandVersion)
                await NameLoggersAsync(cluster, status, warnings).ConfigureAwait(false);
            WarnOfSmallerTransactions(status, warnings);
            if (target is { } version && status.EnabledCommandVersion < version)
            {
                if (status.CommandVersion < version)
                {
                    throw ChorusException.Failed(
                        "refused", $"{status.Id} supports command versions up to {status.CommandVersion}",
                        "Install the newer program on every member first");
                }
                await EnableAsync(cluster, group, version, stop).ConfigureAwait(false);
                status.EnabledCommandVersion = version;
            }
            versions.Add(new GroupVersion(group?.Name, status));
        }
        return versions;
    }

    private static async Task EnableAsync(
        ClusterAccess cluster, ShardGroup? group, byte version, CancellationToken stop)
    {
        byte[] command = CommandVersions.Enable(version);
        if (group is not null)
            command = RouteStamp.Of(group).AddTo(command);
        var call = new ShardCall(ReadMode.Index, null, stop);
        ClientResult result = await cluster.Groups!.WriteAsync(group, command, call).ConfigureAwait(false);
        if (!result.IsOk)
            throw Answer.Explain(result);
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
