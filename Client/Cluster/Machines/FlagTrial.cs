using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Runs the servers of a rollout with <c>-check-flags</c>.</summary>
/// <remarks>
/// A new server has no key yet, and a refused command must leave none behind, on its machine or in the launch folder.
/// So the trial has throwaway keys and certificates in place of those that the tool makes.
/// </remarks>
internal sealed class FlagTrial(LaunchContext context, Rollout rollout) : IDisposable
{
    private const string GuestFolder = "guests";

    private readonly Lazy<DirectoryInfo> _folder = new(() => Directory.CreateTempSubdirectory("chorus-trial-"));

    private ClusterPlan Plan => rollout.Plan;

    /// <summary>Tries each kind of server once on each machine.</summary>
    /// <param name="run">Calls <c>try_flags</c> for a server.</param>
    public Task RunAsync(Func<ServerProcess, Task<string[]>> run) => Task.WhenAll(rollout.Untried()
        .DistinctBy(server => (Plan.HostOf(server), server.IsLogger, Plan.GuestsOf(server).FirstOrDefault()))
        .Select(async server => Judge(server, await run(server).ConfigureAwait(false))));

    /// <summary>Makes the credentials for a server, and returns their folder; empty if it needs none.</summary>
    public string CredentialsOf(ServerProcess server)
    {
        if (!Plan.MakesKeys)
            return "";
        string folder = Path.Combine(_folder.Value.FullName, server.Name);
        Make(folder, server.Name, Plan.AddressOf(server));
        foreach (GuestRecording guest in Plan.GuestsOf(server))
            Make(Path.Combine(folder, GuestFolder, guest.Name), guest.Name, guest.Host.Address);
        return folder;
    }

    /// <summary>The same for another machine, with the variables of a Logger.</summary>
    public FileArchive ArchiveOf(ServerProcess server)
    {
        var archive = new FileArchive();
        string folder = CredentialsOf(server);
        foreach (string file in Directory.GetFiles(folder, "*", SearchOption.AllDirectories))
            archive.AddFile(Path.GetRelativePath(folder, file), file);
        if (server.IsLogger && (rollout.LoggerEnvironment ?? LoggerVariables.StoredIn(context.Folder)) is { } variables)
            archive.AddText(LoggerVariables.FileName, variables);
        return archive;
    }

    /// <summary>The flags of a server whose machine has those credentials in a folder.</summary>
    public List<string> FlagsOf(ServerProcess server, string data, string folder)
    {
        var paths = new ServerPaths(rollout.DiscardsData ? $"{data}/new" : data, folder, $"{folder}/{GuestFolder}");
        List<string> flags = ServerFlags.Of(Plan, server, paths, Plan.NodesOf(server.Group).First());
        return Plan.MakesKeys ? FlagList.Without(flags, "as") : flags;
    }

    public void Dispose()
    {
        if (_folder.IsValueCreated)
            _folder.Value.Delete(recursive: true);
    }

    private void Make(string path, string name, string address)
    {
        var folder = new ClusterFolder(path);
        var keys = new ClusterKeys(folder.Keys);
        keys.Ensure(Keyring.ServerName, role: null);
        keys.Ensure(name, KeyRole.Member);
        if (Plan.IsSecure)
            new ClusterCertificates(context with { Folder = folder }, DateTimeOffset.UtcNow).Ensure([address], false);
    }

    private void Judge(ServerProcess server, string[] result)
    {
        string who = Plan.HostOf(server) is { } host ? $"{server.Name} on {host.Host}" : server.Name;
        string output = string.Join('\n', result[1..]);
        if (result[0] == "unsure")
            context.Warn($"{who} may not start, unless your drop-ins cure this: {ProgramResult.LastLines(output)}");
        else if (result[0] != "0")
            throw Rollout.Refusal(server, who, output.Length > 0 ? output : $"exit code {result[0]}");
    }
}
