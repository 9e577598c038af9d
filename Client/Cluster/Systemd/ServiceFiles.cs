using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// Gives a machine its part of the launch folder, under the same names. The services need nothing else, and the parts
/// of all machines together replace a lost folder.
/// </summary>
internal sealed class ServiceFiles(LaunchContext context, ClusterPlan plan)
{
    /// <summary>The folder on each machine. The services can read it, but not change it.</summary>
    public const string Folder = "/etc/chorus-launch";

    // The files are unpacked on the same file system, so that they can be renamed into place.
    private const string Unpack = $"umask 077 && mkdir -p {Folder} && new=$(mktemp -d {Folder}.XXXXXX) || exit 1; "
        + $"cd $new && tar -xzf - && flock {Folder} sh -e install; code=$?; rm -rf $new; exit $code";

    // The revision is checked again under the lock, and goes first, so that even an interrupted copy shuts out older
    // folders. Under two names, a machine would get two sets of secret keys, each of which deletes the other.
    // No command deletes a list of revocations, so a keyring that lacks one is an old copy, whatever the revision says.
    private const string Install = $$"""
        fail() { echo "$1" >&2; exit 1; }
        to={{Folder}} revisions={{FolderRevisions.FileName}} variables={{LoggerVariables.FileName}} PATH=$PATH:/usr/sbin
        [ ! -s $to/$revisions ] || tail -n 1 $to/$revisions | grep -qxFf - files/$revisions ||
          fail 'another copy of the folder has just changed this machine'
        [ ! -s $to/machine ] || ! grep -qxFf $to/machine others ||
          fail "the cluster already has this machine as $(cat $to/machine)"
        for list in $to/keys/trusted/*{{Revocations.End}}; do
          [ ! -e "$list" ] || [ -e "files/keys/trusted/${list##*/}" ] ||
            fail "your keyring is out of date: it lacks $list. Use a newer one, or copy that file into it"
        done
        id chorus >/dev/null 2>&1 ||
          useradd --system --user-group --home-dir {{SystemdControl.DataFolder}} --shell /usr/sbin/nologin chorus
        [ ! -e keep-variables ] || [ ! -e $to/$variables ] || cp $to/$variables files
        # A copy that was killed has left its secrets behind.
        find $to.?????? -maxdepth 0 -type d -mmin +60 -exec test -e {}/others ';' -exec rm -rf {} + || true
        cd files
        chown -R root:chorus .
        find . -type f ! -name $variables -exec chmod 640 {} +
        find . -type f -exec sync {} +
        install -d -m 750 -g chorus $to $to/tls $to/keys $to/keys/trusted
        mv -f $revisions $to/$revisions
        for folder in keys/trusted keys tls .; do
          for old in $to/$folder/* $to/$folder/.*; do
            [ ! -f "$old" ] || [ -e "$folder/${old##*/}" ] || [ "$old" = $to/$revisions ] || rm "$old"
          done
          [ ! -d $folder ] || find $folder -maxdepth 1 -type f -exec mv -f -t $to/$folder {} +
          sync $to/$folder
        done
        """;

    // A folder that is collected from the machines must never take their data for that of a failed boot.
    private string PlanText => ClusterFolder.TextOf(plan with { HasFormed = true, IsAbandoned = false });

    /// <summary>Gives the present content of the launch folder a revision. Must precede the copying.</summary>
    public void RecordRevision()
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        hash.AppendData(Encoding.UTF8.GetBytes(PlanText + LoggerVariables.StoredIn(context.Folder)));
        foreach (string file in plan.Machines.SelectMany(FilesOf).Distinct().Order(StringComparer.Ordinal))
        {
            hash.AppendData(Encoding.UTF8.GetBytes(NameOf(file)));
            hash.AppendData(File.ReadAllBytes(file));
        }
        new FolderRevisions(context.Folder).Record(Convert.ToHexStringLower(hash.GetHashAndReset())[..16]);
    }

    /// <summary>Makes the folder of a machine equal to its part, and so deletes the grants that are gone.</summary>
    public Task CopyAsync(ClusterHost host)
    {
        var archive = new FileArchive();
        archive.AddText("install", Install);
        archive.AddText("others", string.Concat(plan.Machines.Except([host]).Select(other => $"{other.Host}\n")));
        archive.AddText("files/machine", $"{host.Host}\n");
        archive.AddText("files/plan", PlanText);
        foreach (string file in FilesOf(host).Append(context.Folder.PathOf(FolderRevisions.FileName)))
            archive.AddFile($"files/{NameOf(file)}", file);
        if (plan.ProcessesOn(host).Any(process => process.IsLogger))
        {
            // If the folder has lost this file, the machine may have the only copy of the bucket's key.
            if (File.Exists(context.Folder.PathOf(LoggerVariables.FileName)))
                archive.AddText($"files/{LoggerVariables.FileName}", LoggerVariables.StoredIn(context.Folder));
            else
                archive.AddText("keep-variables", "yes\n");
        }
        return context.ShellOf(plan, host).SendAsync(archive, Unpack, context.Stop);
    }

    private string NameOf(string file) => Path.GetRelativePath(context.Folder.Path, file);

    private List<string> FilesOf(ClusterHost host)
    {
        var keys = new ClusterKeys(context.Folder.Keys);
        string[] optional =
        [
            context.Folder.PathOf(ClusterCertificates.TrustedFile),
            context.Folder.PathOf(ClusterCertificates.FileOf(host.Address)),
            .. plan.ProcessesOn(host).Select(process => keys.PublicOf(process.Name)),
        ];
        return [.. keys.FilesFor(plan.ProcessesOn(host)), .. optional.Where(File.Exists)];
    }
}
