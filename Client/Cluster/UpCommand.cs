using System.CommandLine;
using System.CommandLine.Parsing;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The command line of <c>cluster up</c>, and what it tells a new user.</summary>
internal sealed class UpCommand
{
    private const int Nodes = 3;

    private readonly FlagOption<string?> _port = Flag.Text(
        "port", "PORT", "client port of node0; the other ports but Kafka's lie between it and PORT + 8000, the "
            + $"console at PORT + 7000 (default {ClusterPlan.PortDefault})");
    private readonly FlagOption<string?> _kafka = Flag.Text(
        "kafka", "PORT", $"the first port for Kafka's clients; 0: none (default {ClusterPlan.KafkaPortDefault})");

    public IEnumerable<Option> Flags => [_port, _kafka];

    /// <summary>What a cluster that was made by <c>boot</c> lacks of those of <c>up</c>; null if nothing.</summary>
    public static string? NoteOn(ClusterPlan plan, BootRequest request)
    {
        (bool IsMissing, string Name)[] parts =
        [
            (plan.Loggers == 0, "no Logger"),
            (plan.Kafka == 0 && request.Kafka is null, "no Kafka port"),
            (!ServerFlags.IsOn(plan.Flags, "history"), "no -history"),
        ];
        string[] missing = [.. parts.Where(part => part.IsMissing).Select(part => part.Name)];
        return missing.Length == 0
            ? null
            : $"note: this cluster keeps the options of its first start, so it has {string.Join(", ", missing)}. "
                + "For a new cluster with the defaults of up, shut this one down and name another -dir";
    }

    /// <summary>Commands to try.</summary>
    /// <param name="client">How the user calls this program.</param>
    /// <param name="servers">The client addresses of the nodes.</param>
    /// <param name="folder">The value of -dir; null if it was not given.</param>
    public static string NextSteps(string client, string servers, string? folder)
    {
        string dir = folder is null ? "" : $" -dir {ShellWords.Quote(folder)}";
        return $"""

            Try next:
                export CHORUS_SERVERS={servers}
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
            Port = parsed.Given(_port, 1024, 59_999),
            Kafka = parsed.Given(_kafka, 0, 64_999),
            Keyring = parsed.GetResult("-keyring") is OptionResult { Implicit: false } ? keyring : null,
            ExportedKeyring = keyring,
        };
    }
}
