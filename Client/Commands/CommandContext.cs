using System.CommandLine;
using Chorus.Client.Settings;
using Chorus.Client.Shards;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Common.Toml;

namespace Chorus.Client.Commands;

/// <summary>What the commands share: the terminal, the way to a cluster, and the flags that lead there.</summary>
internal sealed record CommandContext(Terminal Terminal, ConnectCluster Connect)
{
    /// <summary>The configuration that holds when none is named.</summary>
    public const string DefaultFile = "client-config.toml";

    private const double TimeoutSecDefault = 5;
    private const double TimeoutSecMin = 0.001;
    private const double TimeoutSecMax = 3600;

    public FlagOption<string?> Servers { get; } = Flag.Text(
        "servers", "LIST", "client addresses, as in :11000,:11001");

    public FlagOption<double> Timeout { get; } = Flag.Seconds(
        "timeout", "how long an operation may go without progress",
        TimeoutSecDefault, TimeoutSecMin, TimeoutSecMax);

    public FlagOption<AnswerForm> Output { get; } = Flag.Value(
        "o", "table|json", "output format, also for errors", Answer.ParseForm, AnswerForm.Table, "table")
        .WithVariableIf(text => text != "ndjson");

    /// <summary>Takes the place of <see cref="Output"/> in <see cref="WithCsv"/>.</summary>
    public FlagOption<AnswerForm> RowOutput { get; } = Flag.Value(
        "o", "table|json|csv", "output format, also for errors", Answer.ParseRowForm, AnswerForm.Table, "table")
        .WithVariableIf(text => text != "ndjson");

    public FlagOption<string?> Configuration { get; } = Flag.Path(
        "config", "FILE", $"configuration file (default: {DefaultFile}, if it exists)");

    public FlagOption<bool> Hex { get; } = Flag.Switch("hex", "keys and values in hexadecimal");

    public FlagOption<string?> Group { get; } = Flag.Text(
        "group", "NAME", "the group of a sharded store (default: that of the servers)").WithoutVariable();

    public ReadFlags Reads { get; } = new();

    /// <summary>How ports of members are tried from here.</summary>
    public PortProbe Reach { get; init; } = new();

    /// <summary>Flags of every command that asks a cluster.</summary>
    public IEnumerable<Option> ClusterFlags => [Servers, Timeout, Output, Configuration];

    /// <summary>Flags of every command about the members of a cluster.</summary>
    public IEnumerable<Option> MemberFlags => [.. ClusterFlags, Group];

    public Answer AnswerFor(ParseResult parsed)
    {
        bool printsRows = parsed.CommandResult.Command.Options.Contains(RowOutput);
        AnswerForm form = parsed.GetValue(printsRows ? RowOutput : Output);
        return new Answer(Terminal, form == AnswerForm.Json) { IsCsv = form == AnswerForm.Csv };
    }

    /// <summary>Lets the <c>-o</c> of a command also take <c>csv</c>.</summary>
    public Command WithCsv(Command command)
    {
        command.Options[command.Options.IndexOf(Output)] = RowOutput;
        return command;
    }

    public KeyText KeyTextFor(ParseResult parsed) => new(parsed.GetValue(Hex));

    public TimeSpan TimeoutOf(ParseResult parsed) => TimeSpan.FromSeconds(parsed.GetValue(Timeout));

    public bool HasDefaultTimeout(ParseResult parsed) =>
        parsed.GetResult(Timeout) is not { Implicit: false } && parsed.GetValue(Timeout) == TimeoutSecDefault;

    /// <summary>Opens a connection to the servers that flags, environment, keyring or file name.</summary>
    public ClusterAccess Open(ParseResult parsed, CancellationToken stop) => Open(parsed, ServersOf(parsed), stop);

    /// <summary>Opens a connection to some servers, with the flags of a command.</summary>
    public ClusterAccess Open(ParseResult parsed, IReadOnlyList<string> servers, CancellationToken stop) =>
        Connect(servers, TimeoutOf(parsed), completeInline: false, session: true, Reads.ChoiceOf(parsed), stop) with
        {
            Servers = servers,
        };

    /// <summary>Opens a connection for a command about members, perhaps of the group that a flag names.</summary>
    public async Task<ClusterAccess> OpenGroupAsync(ParseResult parsed, CancellationToken stop)
    {
        if (parsed.GetValue(Group) is not { } name)
            return Open(parsed, ServersOfOneGroup(parsed), stop);
        ClusterAccess cluster = Open(parsed, stop);
        ClusterAccess? ofGroup = null;
        try
        {
            var calls = new ShardCalls(cluster.Groups!, stop);
            ShardLayout layout = await calls.CopyOfMapAsync().ConfigureAwait(false);
            // The copy may be older than the group.
            if (layout.Find(name) is null)
                layout = (await calls.MapAsync(layout.Home).ConfigureAwait(false)).Layout;
            return ofGroup = cluster.For(new ShardPlanner(layout).Named(name), stop);
        }
        catch (ShardException error)
        {
            throw ShardCommands.Explain(error);
        }
        finally
        {
            if (ofGroup is null)
                await cluster.DisposeAsync().ConfigureAwait(false);
        }
    }

    /// <summary>The servers that a flag or a variable names, else those of the keyring, else the default.</summary>
    public IReadOnlyList<string> ServersOf(ParseResult parsed) =>
        KeyringWithServers(parsed) is { } keyring ? KeyringAddresses.ReadServers(keyring) : ServersUnderTest(parsed);

    /// <summary>The same, but only the first group if the keyring names all those of a sharded store.</summary>
    public IReadOnlyList<string> ServersOfOneGroup(ParseResult parsed) =>
        KeyringWithServers(parsed) is { } keyring ? KeyringAddresses.ReadFirstGroup(keyring) : ServersUnderTest(parsed);

    /// <summary>
    /// The same without the keyring, for loads and faults. They must not reach a production cluster only because
    /// <c>CHORUS_KEYRING</c> is still set.
    /// </summary>
    public IReadOnlyList<string> ServersUnderTest(ParseResult parsed)
    {
        Dictionary<string, string> flags = [];
        if (parsed.GetValue(Servers) is { } servers)
            flags["servers"] = servers;
        // A file that nobody asked about must not stop a command that does not need it.
        TomlDocument? file = flags.Count > 0 && parsed.GetValue(Configuration) is null ? null : ReadFile(parsed);
        return new LoadSettingsReader(file, _ => null, flags).ReadServers();
    }

    /// <summary>The file that <c>-config</c> names, else the usual one if it is there, else null.</summary>
    public TomlDocument? ReadFile(ParseResult parsed)
    {
        string? named = parsed.GetValue(Configuration);
        string path = Path.Combine(Terminal.Folder, named ?? DefaultFile);
        if (named is null && !File.Exists(path))
            return null;
        if (!File.Exists(path))
        {
            throw ChorusException.Usage(
                $"-config: there is no file '{named}'", "Name an existing TOML file, or write one with Client init.");
        }
        return TomlDocument.Parse(File.ReadAllBytes(path), named ?? DefaultFile);
    }

    private string? KeyringWithServers(ParseResult parsed)
    {
        bool areNamed = parsed.GetValue(Servers) is not null || parsed.GetValue(Configuration) is not null;
        return !areNamed && Keyring.ChosenFolder is { } keyring && KeyringAddresses.ExistIn(keyring) ? keyring : null;
    }
}
