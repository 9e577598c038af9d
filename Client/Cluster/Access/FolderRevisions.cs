using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// The file <c>revisions</c>, which has a line for each state of a launch folder that was sent to the machines.
/// </summary>
/// <remarks>
/// An old copy of the folder would bring revoked keys back, so a folder may change a machine only if it knows that
/// machine's last line. A counter would not do: two copies that were changed separately reach the same number.
/// </remarks>
internal sealed class FolderRevisions(ClusterFolder folder)
{
    /// <summary>It is in the keyring, so that an old keyring in a current folder is refused too.</summary>
    public const string FileName = "keys/revisions";

    private string[] Lines => File.Exists(folder.PathOf(FileName)) ? File.ReadAllLines(folder.PathOf(FileName)) : [];

    public bool Has(string revision) => Lines.Contains(revision);

    /// <summary>Adds a revision if the content has changed. A copy of an unchanged folder thus stays usable.</summary>
    /// <param name="text">What the machines get beside the files.</param>
    /// <param name="files">The files of the folder that they get.</param>
    public void Record(string text, IEnumerable<string> files)
    {
        string digest = DigestOf(text, files);
        string[] lines = Lines;
        if (lines is [.., var last] && last.EndsWith(digest, StringComparison.Ordinal))
            return;
        string line = $"{lines.Length + 1} {DateTime.UtcNow:s}Z {digest}";
        KeyFile.Write(folder.PathOf(FileName), string.Join('\n', [.. lines, line, ""]));
    }

    /// <summary>Whether a revision has the content of this folder's first, or of its files if it has none.</summary>
    public bool BeginsLike(string revision, IEnumerable<string> files)
    {
        string digest = Lines is [var first, ..] ? first.Split(' ')[^1] : DigestOf("", files);
        return revision.EndsWith(digest, StringComparison.Ordinal);
    }

    /// <summary>Refuses a machine whose state has not come from this folder.</summary>
    /// <param name="host">The machine.</param>
    /// <param name="first">The first line of its file.</param>
    /// <param name="last">The last line.</param>
    public void Check(ClusterHost host, string first, string last)
    {
        const string Collect = "If that is lost, collect it from the machines (docs/production.md)";
        if (!Has(first))
        {
            throw ChorusException.Failed(
                "other_cluster", $"{host.Host} belongs to a cluster that was not started from {folder.Path}",
                $"Name the folder of that cluster with -dir. {Collect}. That page also says how to free or replace a "
                    + "machine");
        }
        RequireCurrent(host, last, Collect);
    }

    /// <summary>Refuses a machine of this cluster whose last revision the folder lacks.</summary>
    public void RequireCurrent(ClusterHost host, string last, string cureIfLost)
    {
        if (!Has(last))
        {
            throw ChorusException.Failed(
                "stale_folder",
                $"{folder.Path} is out of date: {host.Host} was changed from another copy of it, to revision "
                    + ProgramResult.LastLines(last),
                $"Use the newer copy, because this one could bring revoked keys back. {cureIfLost}");
        }
    }

    private string DigestOf(string text, IEnumerable<string> files)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        hash.AppendData(Encoding.UTF8.GetBytes(text));
        foreach (string file in files.Distinct().Order(StringComparer.Ordinal))
        {
            hash.AppendData(Encoding.UTF8.GetBytes(Path.GetRelativePath(folder.Path, file)));
            hash.AppendData(File.ReadAllBytes(file));
        }
        return Convert.ToHexStringLower(hash.GetHashAndReset())[..16];
    }
}
