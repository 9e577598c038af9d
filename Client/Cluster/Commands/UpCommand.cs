using System.CommandLine;
using System.CommandLine.Parsing;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The command line of <c>cluster up</c>, and what it tells a new user.</summary>
internal sealed class UpCommand
{
    private const int Nodes = 3;
    private const string Application = "app";

    private readonly FlagOption<string?> _port = Flag.Text(
        "port", "PORT", "client port of node0; the other ports but Kafka's lie between it and PORT + 8000, the "
            + $"console at PORT + 7000 (default {ClusterPlan.PortDefault})");
    private readonly FlagOption<string?> _kafka = Flag.Text(
        "kafka", "PORT", $"the first port for Kafka's clients; 0: none (default {ClusterPlan.KafkaPortDefault})");
    private readonly FlagOption<bool> _secure = Flag.Switch(
        "secure", $"use keys, TLS and tokens as in production, and admit the application '{Application}'")
        .WithoutVariable();
    private readonly FlagOption<IReadOnlyList<string>> _origins = Flag.List(
        "origin", "URL", "let pages of this origin, such as http://localhost:5173, use topics; may be repeated",
        OriginFlag.Parse).WithoutVariable();

    public IEnumerable<Option> Flags => [_port, _kafka, _secure, _origins];

    /// <summary>Admits the application of a secure cluster once, and returns its folder.</summary>
    public static async Task<string> AdmitAsync(LaunchContext context)
    {
        await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
        string path = context.Folder.PathOf(Application);
        string grant = Path.Combine(new ClusterKeys(context.Folder.Keys).TrustedFolder, Application);
        if (File.Exists(grant + SignerFile.End) || File.Exists(grant + Revocations.End))
            return path;
        GrantPush push = await GrantPush.PrepareAsync(launcher).ConfigureAwait(false);
        var folder = new ApplicationFolder(context.Folder, Application, path);
        folder.Admit(launcher.Plan, GrantChange.None with { Role = folder.ReadGrant()?.Role ?? KeyRole.Writer });
        folder.AddSigner();
        await push.RunAsync().ConfigureAwait(false);
        return path;
    }

    /// <summary>What a cluster that was made by <c>boot</c> lacks of those of <c>up</c>; null if nothing.</summary>
    public static string? NoteOn(ClusterPlan plan, BootRequest request)
    {
        (bool IsMissing, string Name)[] parts =
        [
            (!plan.Loggers.Any(), "no Logger"),
            (plan.Kafka == 0 && request.Kafka is null, "no Kafka port"),
            (!FlagList.IsOn(plan.Flags, "history"), "no -history"),
        ];
        string[] missing = [.. parts.Where(part => part.IsMissing).Select(part => part.Name)];
        return missing.Length == 0
            ? null
            : $"note: up continues this cluster as it is, so it has {string.Join(", ", missing)}. "
                + "Client cluster launch log0 adds a Logger, and Client cluster upgrade changes -kafka and flags";
    }

    /// <summary>Commands to try.</summary>
    /// <param name="client">How the user calls this program.</param>
    /// <param name="variable">The assignment that leads clients to the cluster.</param>
    /// <param name="folder">The value of -dir; null if it was not given.</param>
    public static string NextSteps(string client, string variable, string? folder)
    {
        string dir = folder is null ? "" : $" -dir {ShellWord.Of(folder)}";
        return $"""

            Try next:
                export {variable}
                {client} set greeting hello
                {client} get greeting
                {client} publish news 'the cluster is up'
                {client} subscribe news -from start -count 1
                {client} status
            To stop the cluster and keep its data:
                {client} cluster shutdown{dir}
            """;
    }

    /// <summary>Reads the flags.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="folder">Where relative paths start.</param>
    public BootRequest Read(ParseResult parsed, string folder)
    {
        string? keyring = ExplicitFlags.FullPath(Keyring.ChosenFolder, folder);
        return new BootRequest(Nodes)
        {
            IsUp = true,
            IsSecure = parsed.GetValue(_secure),
            Origins = parsed.GetValue(_origins) ?? [],
            Port = parsed.Given(_port, 1024, 59_999),
            Kafka = parsed.Given(_kafka, 0, 64_999),
            Keyring = parsed.GetResult("-keyring") is OptionResult { Implicit: false } ? keyring : null,
            ExportedKeyring = keyring,
        };
    }
}
