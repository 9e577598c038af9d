using System.Collections.Concurrent;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// Gives each machine its part of the launch folder, under the same names. The services need nothing else, and the
/// parts of the cluster's own machines together replace a lost folder.
/// </summary>
internal sealed class ServiceFiles(LaunchContext context, ClusterPlan plan)
{
    /// <summary>The folder on each machine of the cluster.</summary>
    public const string Folder = "/etc/chorus-launch";

    /// <summary>Has a folder for each guest of a Logger. Collecting the owner's folder must not take those.</summary>
    public const string GuestFolder = "/etc/chorus-guests";

    private readonly ClusterKeys _keys = new(context.Folder.Keys);
    private readonly FolderRevisions _revisions = new(context.Folder);

    /// <summary>The folders that the machines should have.</summary>
    /// <remarks>A machine belongs to one cluster, so one that this cluster has taken over has no recording.</remarks>
    public IEnumerable<FolderPart> Parts =>
    [
        .. plan.Machines.Select(
            host => new FolderPart(host, Folder, [.. plan.ProcessesOn(host).Select(one => one.Name)])),
        .. plan.Attachments.Where(one => !plan.ProcessesOn(one.Host).Any())
            .Select(one => new FolderPart(one.Host, $"{GuestFolder}/{one.Name}", [one.Name])),
    ];

    // A folder that is collected from the machines must never take their data for that of a failed boot. And a server
    // that has merely joined since the last copy is no reason for a new revision, nor is the id of the cluster.
    private string MachinePlan => PlanText.Of(plan with
    {
        HasFormed = true,
        IsAbandoned = false,
        Groups = [.. plan.Groups.Select(group => group with { ClusterId = "" })],
        Servers =
        [
            .. plan.Servers.Select(
                one => one.Standing == ServerStanding.Expected ? one with { Standing = ServerStanding.Member } : one),
        ],
    });

    /// <summary>Whether an error says that a machine has the services of another cluster.</summary>
    public static bool IsTaken(ChorusException error) => error.Code is "other_cluster" or "place_in_use";

    /// <summary>Whether it says that, or that the machine has been erased or freed.</summary>
    public static bool IsGone(ChorusException error) => IsTaken(error) || error.Code == MachineFailure.NoFolder;

    /// <inheritdoc cref="MachineTarget.InspectKeysAsync"/>
    /// <remarks>
    /// A lost machine may return in another cluster. That must not keep the operator from replacing it, or from
    /// revoking a caller on the others. But unless one machine knows this folder, it may simply be the wrong folder.
    /// </remarks>
    public async Task<IReadOnlyList<MachineFailure>> InspectAsync()
    {
        bool isKnown = false;
        ConcurrentQueue<MachineFailure> taken = [];
        IReadOnlyList<MachineFailure> unreachable = await ForEachAsync(Parts, async part =>
        {
            try
            {
                if (await HasRevisionAsync(part).ConfigureAwait(false))
                    isKnown = true;
            }
            // The folder of another guest under the same name says nothing about the machine.
            catch (ChorusException error) when (part.Path == Folder ? IsTaken(error) : error.Code == "place_in_use")
            {
                taken.Enqueue(new MachineFailure(part.Host, error));
            }
        }).ConfigureAwait(false);
        MachineFailure[] failures = [.. Parts.SelectMany(part => taken.Where(one => one.Host == part.Host))];
        return isKnown || failures is [] ? [.. unreachable, .. failures] : throw failures[0].Error;
    }

    /// <summary>Makes the machines' folders equal to their parts, and so deletes the grants that are gone.</summary>
    public Task<IReadOnlyList<MachineFailure>> CopyAsync(IEnumerable<ClusterHost> except)
    {
        _revisions.Record(MachinePlan + LoggerVariables.StoredIn(context.Folder), Parts.SelectMany(FilesOf));
        return ForEachAsync(
            Parts.Where(part => !except.Contains(part.Host)),
            part => ShellOf(part.Host).SendAsync(["install_folder", part.Path], ArchiveOf(part)));
    }

    /// <summary>The plan with only those guests of a Logger whose folders its machine has.</summary>
    /// <remarks>The Logger would not start with the others, as after its machine has got a new disk.</remarks>
    public async Task<ClusterPlan> WithPresentGuestsAsync(ServerProcess logger)
    {
        List<GuestRecording> absent = [];
        foreach (GuestRecording guest in plan.GuestsOf(logger))
        {
            if (await LookAsync(guest.Host, $"{GuestFolder}/{guest.Name}").ConfigureAwait(false) is not ["absent"])
                continue;
            absent.Add(guest);
            context.Warn($"{guest.Host.Host} lacks the keys of {guest.Name}, which records nothing until you run "
                + $"attach {logger.Name} -of {ShellWord.Of(context.Folder.Path)} "
                + $"-dir {ShellWord.Of(guest.OtherFolder)}");
        }
        return plan with { Guests = [.. plan.Guests.Except(absent)] };
    }

    /// <summary>The id of a machine's present boot if it has the current key of a server; otherwise null.</summary>
    public async Task<string?> BootOfHolderAsync(ClusterHost host, ServerProcess server)
    {
        string file = _keys.PublicOf(server.Name);
        string[] lines = await ShellOf(host).CallAsync(["identify", server.Name]).ConfigureAwait(false);
        return lines is [var boot, { Length: > 0 } key] && File.Exists(file) && File.ReadLines(file).Contains(key)
            ? boot
            : null;
    }

    /// <summary>A machine's folder as a tar archive; empty if it has none.</summary>
    public async Task<byte[]> PackAsync(FolderPart part) => Convert.FromBase64String(
        string.Concat(await ShellOf(part.Host).CallAsync(["pack_folder", part.Path]).ConfigureAwait(false)));

    /// <summary>Deletes a guest's keys on its Logger's machine.</summary>
    public Task RemoveAsync(GuestRecording guest) => ShellOf(guest.Host).CallAsync(["remove_guest", guest.Name]);

    /// <summary>
    /// Whether a guest has a recording of its present cluster. That of another, as before a restore, is moved aside.
    /// The Logger must not have it open.
    /// </summary>
    public async Task<bool> ClaimRecordingAsync(GuestRecording guest, Guid clusterId)
    {
        string directory = SystemdTarget.DirectoryOf(guest);
        string suffix = MachineTarget.SuffixOf("replaced");
        string[] result = await ShellOf(guest.Host).CallAsync(["claim_recording", directory, $"{clusterId}", suffix])
            .ConfigureAwait(false);
        if (result is ["moved"])
            context.Warn($"what {guest.Name} has recorded of an earlier cluster is now in {directory}{suffix}");
        return result is ["kept"];
    }

    private static Task<IReadOnlyList<MachineFailure>> ForEachAsync(
        IEnumerable<FolderPart> parts, Func<FolderPart, Task> step)
    {
        ILookup<ClusterHost, FolderPart> machines = parts.ToLookup(part => part.Host);
        return MachineFailure.CollectAsync(
            machines.Select(machine => machine.Key), host => Task.WhenAll(machines[host].Select(step)));
    }

    private static string Lines(IEnumerable<string> lines) => string.Concat(lines.Select(line => $"{line}\n"));

    private Task<string[]> LookAsync(ClusterHost host, string path) =>
        ShellOf(host).CallAsync(["look_at_folder", path]);

    // False if the machine's folder has none at all. Throws if it is absent, or has one that this folder lacks.
    private async Task<bool> HasRevisionAsync(FolderPart part)
    {
        string[] lines = await LookAsync(part.Host, part.Path).ConfigureAwait(false);
        if (lines is ["absent"])
        {
            throw ChorusException.Failed(
                MachineFailure.NoFolder, $"{part.Host.Host} has no folder {part.Path}",
                part.Path == Folder
                    ? $"If it has a new disk, run launch {part.Members[0]}. Otherwise replace or remove its servers"
                    : $"If its Logger has a new disk, repeat attach. Otherwise run remove {part.Members[0]}");
        }
        if (lines is ["by hand"])
        {
            throw ChorusException.Failed(
                "place_in_use", $"{part.Host.Host} has Chorus services that were installed by hand",
                "Choose another machine, or disable them and remove their units from /etc/systemd/system");
        }
        if (lines is not [var first, var last])
            return false;
        if (part.Path == Folder)
        {
            _revisions.Check(part.Host, first, last);
            return true;
        }
        if (!_revisions.Has(first))
        {
            throw ChorusException.Failed(
                "other_cluster", $"{part.Path} on {part.Host.Host} belongs to another cluster",
                "Give attach another -name");
        }
        // A folder is not collected from there, so only the operator can bring it up to date.
        _revisions.RequireCurrent(
            part.Host, last,
            $"If that is lost, repeat its revocations here, and delete {part.Path}/{FolderRevisions.FileName} there");
        return true;
    }

    private MachineShell ShellOf(ClusterHost host) =>
        new(context, host, plan.Rsh, "machine.sh", "credentials.sh") { NeedsRoot = true };

    private string NameOf(string file) => Path.GetRelativePath(context.Folder.Path, file);

    private FileArchive ArchiveOf(FolderPart part)
    {
        var archive = new FileArchive();
        foreach (string file in FilesOf(part).Append(context.Folder.PathOf(FolderRevisions.FileName)))
            archive.AddFile($"files/{NameOf(file)}", file);
        archive.AddText("others", Lines(plan.Machines.Except([part.Host]).Select(other => other.Host)));
        // If the launch folder has lost one of these files, the machine may have the only copy.
        List<string> kept = [.. part.Members.Select(name => NameOf(_keys.SecretOf(name)))];
        if (plan.MakesCertificates)
            kept.Add(ClusterCertificates.FileOf(part.Host.Address));
        if (part.Path == Folder)
        {
            archive.AddText("files/machine", $"{part.Host.Host}\n");
            archive.AddText("files/plan", MachinePlan);
        }
        if (plan.ProcessesOn(part.Host).Any(process => process.IsLogger))
        {
            kept.Add(LoggerVariables.FileName);
            if (LoggerVariables.StoredIn(context.Folder) is { } variables)
                archive.AddText($"files/{LoggerVariables.FileName}", variables);
        }
        archive.AddText("keep", Lines(kept));
        return archive;
    }

    private IEnumerable<string> FilesOf(FolderPart part)
    {
        string[] optional =
        [
            context.Folder.PathOf(ClusterCertificates.TrustedFile),
            context.Folder.PathOf(ClusterCertificates.FileOf(part.Host.Address)),
            .. part.Members.Select(_keys.PublicOf),
            .. part.Members.Select(_keys.SecretOf),
        ];
        return _keys.FilesFor([]).Concat(optional.Where(File.Exists));
    }
}

/// <summary>A folder on a machine, with the secret keys of some members.</summary>
internal sealed record FolderPart(ClusterHost Host, string Path, string[] Members);
