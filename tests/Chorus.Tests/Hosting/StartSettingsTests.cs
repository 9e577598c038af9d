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
            Chorus.Logger.LoggerProgram.Create(new ToolContext { Output = Stream.Null }, (_, _) => 0),
        ];
        RootCommand client = Chorus.Client.ClientProgram.Create(new(Terminal.OfProcess(), null!));
        // No program reads this one, and a user who sets it must learn that it secures nothing.
        const string Unread = "CHORUS_SECURE";
        string[] variables = [.. servers.Append(client).SelectMany(VariablesOf).Except([Unread])];

        Assert.Empty(servers.SelectMany(server => MisspeltVariables.Find(server, variables)));
        Assert.Single(MisspeltVariables.Find(Kvstore, [Unread]));
    }

    private static IEnumerable<string> VariablesOf(Command command) => command.Options.OfType<IFlag>()
        .Select(flag => flag.Variable).Concat(command.Subcommands.SelectMany(VariablesOf));
}
