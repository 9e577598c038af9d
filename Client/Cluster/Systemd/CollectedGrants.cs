using Chorus.Client.Commands;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The files of one folder on a machine, by their relative paths.</summary>
internal sealed record MachineCopy(ClusterHost Host, Dictionary<string, string> Files)
{
    public string[] Revisions =>
        Files.GetValueOrDefault(FolderRevisions.FileName, "").Split('\n', StringSplitOptions.RemoveEmptyEntries);
}

/// <summary>Puts together the grants and revisions of a collected folder.</summary>
/// <remarks>
/// A copy that another one continues may still have grants that were revoked, so it does not count. If two copies of
/// the launch folder have changed different machines, several histories remain. The result then has the revocations of
/// all, and no right that one of them has withdrawn.
/// </remarks>
internal static class CollectedGrants
{
    private const string Trusted = $"keys/{Keyring.TrustFolder}/";

    /// <summary>Writes them.</summary>
    /// <param name="folder">The new launch folder.</param>
    /// <param name="copies">Those of the cluster's own machines. The plan is taken from the first.</param>
    /// <param name="warn">Is told of a fork.</param>
    public static void Write(ClusterFolder folder, IReadOnlyList<MachineCopy> copies, Action<string> warn)
    {
        MachineCopy[] heads =
        [
            .. copies.DistinctBy(copy => copy.Revisions[^1])
                .Where(copy => !copies.Any(other => other.Revisions[..^1].Contains(copy.Revisions[^1]))),
        ];
        string trusted = Directory.CreateDirectory(folder.PathOf(Trusted)).FullName;
        IEnumerable<string> revisions = heads.SelectMany(head => head.Revisions).Distinct();
        KeyFile.Write(folder.PathOf(FolderRevisions.FileName), string.Join('\n', revisions.Append("")));
        ILookup<string, string> texts = heads.SelectMany(head => head.Files)
            .Where(file => $"{Path.GetDirectoryName(file.Key)}/" == Trusted)
            .ToLookup(file => Path.GetFileName(file.Key), file => file.Value);
        ILookup<bool, IGrouping<string, string>> isList =
            texts.ToLookup(file => Path.GetExtension(file.Key) == Revocations.End);
        foreach (IGrouping<string, string> list in isList[true])
            KeyFile.Write(Path.Combine(trusted, list.Key), string.Join('\n', list.Distinct()));

        var revocations = Revocations.In(trusted);
        foreach (IGrouping<string, string> grant in isList[false])
        {
            if (!TryWrite(Path.Combine(trusted, grant.Key), grant.Distinct(), revocations))
                warn($"the machines have different versions of {grant.Key}, so it is left out. Admit its owner again");
        }
        if (heads.Length > 1)
        {
            warn($"{string.Join(" and ", heads.Select(head => head.Host.Host))} were changed from different copies of "
                + $"the folder. This one has the grants and revocations of all, and the plan of {copies[0].Host.Host}");
        }
    }

    // Returns false if several versions are in force, since either may have narrowed the rights of the other.
    private static bool TryWrite(string path, IEnumerable<string> versions, Revocations revocations)
    {
        List<string> valid = [];
        foreach (string text in versions)
        {
            KeyFile.Write(path, text);
            if (!KeyringFolder.IsRevoked(path, revocations))
                valid.Add(text);
        }
        File.Delete(path);
        // The tool's own keys always have the same rights, and the plan's servers need theirs.
        if (valid.Count > 1 && !ApplicationFolder.IsReserved(Path.GetFileNameWithoutExtension(path)))
            return false;
        if (valid.Count > 0)
            KeyFile.Write(path, valid[0]);
        return true;
    }
}
