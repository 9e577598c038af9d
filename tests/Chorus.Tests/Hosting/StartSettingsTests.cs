using System.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.DiskStorage;
using Chorus.Kvstore;
using Chorus.Logger.Tools;
using Chorus.Recovery;

namespace Chorus.Tests.Hosting;

/// <summary>What a server says about its flags and variables when it starts.</summary>
public sealed class StartSettingsTests
{
    private static RootCommand Kvstore => KvstoreCommand.Create((_, _) => 0);

    [Fact]
    public void Flags_variables_and_defaults_are_told_apart_and_a_URL_loses_its_secrets()
    {
        var root = new RootCommand
        {
            Flag.Text("id", "NAME", "its name"), Flag.Switch("inmem", "no disk"), Flag.Text("url", "URL", "where"),
            Flag.Text("keep", "SIZE", "how much", "1G"), Flag.Text("http", "PORT", "unset"),
        };
        Flag.SetVariables(root, name => name switch
        {
            "CHORUS_URL" => "https://me:secret@host/path?token=secret",
            "CHORUS_ID" => "overridden",
            _ => null,
        });

        StartSettings settings = StartSettings.Read(root.Parse(["-id", "a\nb", "-inmem"]));

        Assert.Equal("-id=a\ufffdb -inmem CHORUS_URL=https://***@host/path?***", settings.Given);
        Assert.Equal("-keep=1G", settings.Defaults);
    }

    [LinuxTheory]
    [InlineData("CHORUS_MAX_MEMORY", "CHORUS_MAXMEMORY")]
    [InlineData("CHORUS_TLSCERT", "CHORUS_TLS_CERT")]
    [InlineData("CHORUS_PEERS", "CHORUS_PEER")]
    [InlineData("chorus_http", "CHORUS_HTTP")]
    public void A_nearly_right_variable_gets_the_right_name(string written, string meant) => Assert.Equal(
        $"the variable {written} has no effect; did you mean {meant}?",
        Assert.Single(MisspeltVariables.Find(Kvstore, [written, "CHORUS_ID", "CHORUS_SERVICE_HOST", "CHORUS_"])));

    [Fact]
    public void The_variables_of_the_other_programs_get_no_warning()
    {
        RootCommand[] servers =
        [
            Kvstore, DiskStorageCommand.Create((_, _) => 0), RecoveryCommand.Create((_, _) => 0),
            Logger((_, _) => 0),
        ];
        RootCommand client = Chorus.Client.ClientProgram.Create(new(Terminal.OfProcess(), null!));
        // No program reads this one, and a user who sets it must learn that it secures nothing.
        const string Unread = "CHORUS_SECURE";
        string[] variables = [.. servers.Append(client).SelectMany(MisspeltVariables.VariablesOf).Except([Unread])];

        // A replica does name CHORUS_LOGFOLDER, which was its variable too.
        IEnumerable<string> ofServers =
            servers.SelectMany(server => MisspeltVariables.Find(server, variables.Except(["CHORUS_LOGFOLDER"])));
        Assert.Single(MisspeltVariables.Find(Kvstore, [Unread]));
        string[] ofOthers =
        [
            .. variables.Except(MisspeltVariables.VariablesOf(client)),
            .. "URL BIN EFFECTS JOB_KEY JOB_OFFSET LOCK_VERSION SERVICE_HOST".Split(' ').Select(one => $"CHORUS_{one}"),
        ];
        IEnumerable<string> warnings =
            AllOf(client).SelectMany(one => MisspeltVariables.Find(one, ofOthers)).Concat(ofServers);
        Assert.True(!warnings.Any(), string.Join('\n', warnings.Distinct()));
    }

    [Fact]
    public void Client_warns_of_a_variable_that_none_of_its_commands_reads()
    {
        using var error = new StringWriter();
        var context = new CommandContext(Terminal.OfProcess() with { Error = error }, null!);
        Command get = Chorus.Client.ClientProgram.CreateFor(context, ["get"]).Subcommands[0];

        Chorus.Client.ClientProgram.WarnOfVariables(context, get, ["CHORUS_SERVER", "CHORUS_SERVERS", "CHORUS_RATE"]);

        Assert.Equal(
            "warning: the variable CHORUS_SERVER has no effect; did you mean CHORUS_SERVERS?", $"{error}".TrimEnd());
    }

    // A new flag with the name of one of the other program needs a decision.
    [Fact]
    public void The_variables_that_a_replica_and_a_Logger_share_mean_the_same_to_both()
    {
        const string Same = "ADVERTISE AUTH CHAOS CHECK_FLAGS CPUPROFILE FEED HRECOV HTTP HTTP_ORIGIN ID INSECURE JOIN "
            + "KAFKA KAFKA_ADVERTISE LOGFORMAT MEMPROFILE QUIET RAFT TLS_CERT TLS_CLIENT_CA TLS_KEY V";
        RootCommand disk = DiskStorageCommand.Create((_, _) => 0);
        IEnumerable<string> shared = Logger((_, _) => 0).Options.OfType<IFlag>().Select(flag => flag.Variable)
            .Intersect([.. MisspeltVariables.VariablesOf(Kvstore), .. MisspeltVariables.VariablesOf(disk)]);

        Assert.Empty(shared.Except(Same.Split(' ').Select(name => $"CHORUS_{name}")));
        Assert.EndsWith(
            "did you mean CHORUS_REPLICA_LOGFOLDER?",
            Assert.Single(MisspeltVariables.Find(Kvstore, ["CHORUS_LOGFOLDER"])));
    }

    [Theory]
    [InlineData("64M", null, null, "refused")]
    [InlineData("64M", "all", null, "")]
    [InlineData("64M", "2M", null, "2097152")]
    [InlineData("64M", null, "-keep=1M", "1048576")]
    [InlineData("all", null, null, "")]
    public void A_Logger_never_takes_the_replicas_limit(string ofReplicas, string? own, string? flag, string kept)
    {
        string outcome = "refused";
        RootCommand root = Logger((options, _) =>
        {
            outcome = $"{options.Host.KeepBytes}";
            return 0;
        });
        Flag.SetVariables(root, name => name == "CHORUS_KEEP" ? ofReplicas : name == "CHORUS_LOGGER_KEEP" ? own : null);
        using var error = new StringWriter();

        CommandHost.Run(root, ["-id", "log0", "-raft", ":12003", flag ?? "-v"], TextWriter.Null, error);

        Assert.Equal(kept, outcome);
        Assert.Equal(kept == "refused", $"{error}".Contains("CHORUS_LOGGER_KEEP=all"));
    }

    private static RootCommand Logger(Func<Chorus.Logger.LoggerOptions, CancellationToken, int> run) =>
        Chorus.Logger.LoggerProgram.Create(new ToolContext { Output = Stream.Null }, run);

    private static IEnumerable<Command> AllOf(Command command) => command.Subcommands.SelectMany(AllOf).Append(command);
}
