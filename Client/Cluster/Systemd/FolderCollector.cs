using System.Formats.Tar;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Rebuilds a lost launch folder from the parts that the machines have.</summary>
/// <param name="context">The command. Its folder is missing or empty.</param>
/// <param name="rsh">Reaches the machines. The plan's own is not used, because a machine could have changed it.</param>
internal sealed class FolderCollector(LaunchContext context, string rsh)
{
    private readonly Dictionary<(ClusterHost Host, string Path), MachineCopy?> _copies = [];

    // The newest first. Not those of shared Loggers, which another cluster's operator can change.
    private IEnumerable<MachineCopy> OwnCopies => _copies.Where(copy => copy.Key.Path == ServiceFiles.Folder)
        .Select(copy => copy.Value).OfType<MachineCopy>().OrderByDescending(copy => copy.Revisions.Length);

    private MachineCopy Newest => OwnCopies.First();

    /// <summary>Begins with one machine, whose plan names the others.</summary>
    public async Task RunAsync(ClusterHost first)
    {
        string path = context.Folder.Path;
        // A boot that was refused for want of the folder has left its lock there.
        if (File.Exists(path) || (Directory.Exists(path)
            && Directory.EnumerateFileSystemEntries(path).Any(entry => entry != context.Folder.LockPath)))
        {
            throw ChorusException.Failed(
                "file_exists", $"{path} is not empty",
                "If collect has written it and was interrupted, run push. Otherwise name another -dir");
        }
        var start = new FolderPart(first, ServiceFiles.Folder, []);
        MachineCopy known = await FetchAsync(start).ConfigureAwait(false);
        _copies[(first, start.Path)] = known;

        // A machine that has missed a push has an old plan, so the newest plan may name further machines.
        while (NewestParts().FirstOrDefault(part => !_copies.ContainsKey((part.Host, part.Path))) is { } next)
            _copies[(next.Host, next.Path)] = await TryFetchAsync(next, known).ConfigureAwait(false);
        string[] missing =
        [
            .. NewestParts().Where(part => part.Path == ServiceFiles.Folder && _copies[(part.Host, part.Path)] is null)
                .Select(part => part.Host.Host),
        ];
        FlagChecks.Require(
            missing is [] || context.IsConfirmed,
            $"without {string.Join(", ", missing)}, its servers get new keys and certificates, which shuts them out "
                + "until a push reaches them, and a revocation that only it has is lost",
            "Repeat the command when all machines are there, or with -yes if they are lost");
        Write();
    }

    private ClusterPlan NewestPlan()
    {
        try
        {
            // With another target, later commands would run a machine's choice of programs on this one.
            return PlanText.Parse(Newest.Files["plan"]) is { Target: TargetKind.Systemd, IsSecure: true } plan
                ? plan with { Rsh = rsh, Keyring = "" }
                : throw new FormatException("its target is not systemd");
        }
        catch (Exception error) when (error is FormatException or OverflowException)
        {
            throw ChorusException.Failed(
                "bad_plan", $"the plan on {Newest.Host.Host} is not valid: {error.Message}",
                $"Correct {ServiceFiles.Folder}/plan there");
        }
    }

    private IEnumerable<FolderPart> NewestParts() => new ServiceFiles(context, NewestPlan()).Parts;

    private async Task<MachineCopy?> TryFetchAsync(FolderPart part, MachineCopy known)
    {
        try
        {
            MachineCopy copy = await FetchAsync(part).ConfigureAwait(false);
            if (copy.Revisions[0] == known.Revisions[0])
                return copy;
            context.Warn($"{part.Host.Host} belongs to another cluster, and is left out");
        }
        catch (ChorusException error)
        {
            context.Warn(error.Message);
        }
        return null;
    }

    private async Task<MachineCopy> FetchAsync(FolderPart part)
    {
        var machines = new ServiceFiles(context, new ClusterPlan { Rsh = rsh });
        byte[] archive = await machines.PackAsync(part).ConfigureAwait(false);
        var copy = new MachineCopy(part.Host, []);
        using var reader = new TarReader(new MemoryStream(archive));
        while (archive.Length > 0 && await reader.GetNextEntryAsync().ConfigureAwait(false) is { } entry)
        {
            if (entry.EntryType != TarEntryType.RegularFile || entry.Name.Split('/') is not [".", .. var names]
                || names.Any(name => name is "" or ".."))
                continue;
            using var text = new StreamReader(entry.DataStream ?? Stream.Null);
            copy.Files[string.Join('/', names)] = await text.ReadToEndAsync().ConfigureAwait(false);
        }
        bool lacksPlan = part.Path == ServiceFiles.Folder && !copy.Files.ContainsKey("plan");
        return copy.Revisions.Length > 0 && !lacksPlan ? copy : throw ChorusException.Failed(
            MachineFailure.NoFolder, $"{part.Host.Host} has no complete folder {part.Path}",
            "Name another machine of the cluster with -host");
    }

    // The secrets of a server come only from its present machine, because a former one has a revoked key of that name.
    private void Write()
    {
        string[] shared = [$"keys/{Keyring.ServerName}.", ClusterCertificates.TrustedFile];
        Dictionary<string, string> files = Newest.Files
            .Where(file => shared.Any(start => file.Key.StartsWith(start, StringComparison.Ordinal))).ToDictionary();
        foreach (FolderPart part in NewestParts())
        {
            string[] own =
            [
                ClusterCertificates.FileOf(part.Host.Address), LoggerVariables.FileName,
                .. part.Members.SelectMany(
                    name => new[] { $"keys/{name}{KeyFile.SecretEnd}", $"keys/{name}{KeyFile.PublicEnd}" }),
            ];
            foreach ((string name, string text) in _copies[(part.Host, part.Path)]?.Files ?? [])
            {
                if (own.Contains(name))
                    files[name] = text;
            }
        }

        // A folder with only some of the files must never pass for the cluster's.
        var made = new ClusterFolder($"{context.Folder.Path}.collecting");
        if (Directory.Exists(made.Path))
            Directory.Delete(made.Path, recursive: true);
        ApplicationFolder.CreatePrivate(made.Path);
        foreach ((string name, string text) in files)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(made.PathOf(name))!);
            KeyFile.Write(made.PathOf(name), text);
        }
        CollectedGrants.Write(made, [.. OwnCopies], context.Warn);
        foreach (ServerProcess server in NewestPlan().Processes)
            new ClusterKeys(made.Keys).ForgetIfReplaced(server.Name);
        made.Write(NewestPlan());
        if (Directory.Exists(context.Folder.Path))
        {
            File.Delete(context.Folder.LockPath);
            Directory.Delete(context.Folder.Path);
        }
        Directory.Move(made.Path, context.Folder.Path);
    }
}
