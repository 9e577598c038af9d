using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary><c>cluster admit</c>, <c>cluster push</c> and <c>cluster collect</c>.</summary>
internal sealed class GrantCommands(Terminal terminal, LaunchVerbs verbs)
{
    private const int WaitSecondsDefault = 60;

    private readonly FlagOption<double> _wait = Flag.Seconds(
        "wait", "how long to wait until the servers confirm the grants", WaitSecondsDefault, 0, 1e6);

    public Command Admit()
    {
        var name = new Argument<string>("NAME") { Description = "name of the application's key and token" };
        var rights = new GrantFlags(
            "client (data and administration), writer, consumer, reader or monitor (default: keep the present rights)");
        FlagOption<string?> output = Flag.Text("out", "FOLDER", "the application's folder (default NAME-keys)");
        return verbs.Define(
            new Command(
                "admit", "Writes a folder with all that an application needs to connect, and makes the servers trust "
                    + "it. Repeat it to continue after a failure, to update the folder, or to change the rights. "
                    + "Its prefixes stay, unless -prefix or -all-keys replaces them.")
            {
                name,
            },
            async (parsed, context, answer) =>
            {
                string owner = parsed.GetRequiredValue(name);
                GrantChange change = rights.ReadChange(parsed);
                string path = Path.GetFullPath(parsed.Given(output) ?? $"{owner}-keys", terminal.Folder);
                await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
                GrantPush push = await GrantPush.PrepareAsync(launcher).ConfigureAwait(false);
                var folder = new ApplicationFolder(context.Folder, owner, path);
                Grant? before = folder.ReadGrant();
                Grant grant = folder.Admit(launcher.Plan, change);
                if (GrantChange.DescribeLoss(owner, before, grant) is { } loss)
                    context.Warn(loss);
                context.Report($"wrote {path}, which holds the secrets of {owner}");
                await push.RunAsync().ConfigureAwait(false);
                answer.Tell($"{owner} is admitted as {grant}", () =>
                {
                    JsonObject json = TokenCommand.Describe(owner, grant);
                    json["folder"] = path;
                    return json;
                });
                return ExitCodes.Ok;
            },
            [.. rights.ChangeOptions, output, _wait]).WithExamples(new CommandExample(
                "Client cluster admit shop -dir prod -role writer -prefix shop. -out shop-keys",
                "may use the keys and topics that begin with shop."));
    }

    public Command Push()
    {
        FlagOption<bool> renew = Flag.Switch(
            "renew", "replace the certificates of all machines, not only those past half their life").WithoutVariable();
        return verbs.Define(
            new Command(
                "push", "Copies the folder's grants and certificates to the machines, and waits until the servers "
                    + "confirm the grants. It restarts nothing. The exit code is 1 if a server may lack them."),
            (parsed, context, answer) => PushAsync(context, answer, parsed.GetValue(renew)),
            renew, _wait).WithExamples(
                new("Client cluster push -dir prod", "after Client access revoke shop -keyring prod/keys"),
                new("Client cluster push -dir prod -renew", "new certificates"));
    }

    public Command Collect()
    {
        FlagOption<string?> host = Flag.Text(
            "host", "MACHINE", "any machine of the cluster, as a line of the host file").WithoutVariable();
        FlagOption<string?> rsh = Flag.Text(
            "rsh", "COMMAND", "the command that reaches the machines, if boot had one").WithoutVariable();
        return verbs.Define(
            new Command(
                "collect", "With systemd: rebuilds a lost folder from the machines, and then does what push does. That "
                    + "creates a new key for the operator, and a new certificate authority."),
            async (parsed, context, answer) =>
            {
                string line = parsed.Given(host) ?? throw ChorusException.Usage("-host is missing: -host MACHINE");
                SystemdTarget.RequireNamedFolder(context);
                await new FolderCollector(context, parsed.Given(rsh) ?? BootRequest.ServiceRsh)
                    .RunAsync(HostFile.ParseOne(line, host.Name, context.Warn)).ConfigureAwait(false);
                context.Report($"collected {context.Folder.Path}");
                return await PushAsync(context, answer, renews: false).ConfigureAwait(false);
            },
            host, rsh, _wait, verbs.Yes).WithExamples(
                new CommandExample("Client cluster collect -dir prod -host root@host1", "after prod was lost"));
    }

    private static async Task<int> PushAsync(LaunchContext context, Answer answer, bool renews)
    {
        await using Launcher launcher = await Launcher.OpenExclusiveAsync(context).ConfigureAwait(false);
        GrantPush push = await GrantPush.PrepareAsync(launcher, renews).ConfigureAwait(false);
        string[] outdated = new Admissions(context.Folder).WarnOfOutdated(launcher.Plan, context.Warn);
        await push.RunAsync().ConfigureAwait(false);
        string summary = "all machines have the grants";
        if (push.Confirmed.Count > 0)
            summary = $"the grants are in force at {string.Join(", ", push.Confirmed)}";
        else if (push.Unconfirmed.Count > 0)
            summary = $"no server has confirmed the grants, and {string.Join(", ", push.Unconfirmed)} may lack them";
        answer.Tell(
            summary,
            () => new JsonObject
            {
                ["confirmed"] = new JsonArray([.. push.Confirmed.Select(one => (JsonNode)one)]),
                ["unconfirmed"] = new JsonArray([.. push.Unconfirmed.Select(one => (JsonNode)one)]),
                ["outdated"] = new JsonArray([.. outdated.Select(one => (JsonNode)one)]),
            });
        return ExitCodes.Ok;
    }
}
