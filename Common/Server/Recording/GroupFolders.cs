using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>The folders beside the home's, in which a Logger records the other groups of a sharded store.</summary>
internal static class GroupFolders
{
    // So many are searched for an inherited folder. Their parent is not listed, since that may not be permitted.
    private const int NumbersMax = 1_024;

    /// <summary>The folder of a <see cref="KnownGroup.Number"/>.</summary>
    public static string PathOf(string home, int number) =>
        $"{Path.TrimEndingDirectorySeparator(Path.GetFullPath(home))}-{number}";

    /// <summary>Chooses the number of a group that is not known yet.</summary>
    /// <remarks>
    /// <c>restore -inherit</c> creates the folders of groups before the Logger has found those, and each such folder
    /// can join only its own cluster.
    /// </remarks>
    public static int NumberFor(string home, Guid clusterId, IReadOnlyList<KnownGroup> known)
    {
        foreach (int number in Enumerable.Range(2, NumbersMax).Except(known.Select(group => group.Number)))
        {
            if (OwnerOf(PathOf(home, number)) == clusterId)
                return number;
        }
        int next = known.Select(group => group.Number).DefaultIfEmpty(1).Max() + 1;
        while (OwnerOf(PathOf(home, next)) != Guid.Empty)
            next++;
        return next;
    }

    private static Guid OwnerOf(string folder)
    {
        try
        {
            return NodeDirectory.Exists(folder) ? LogFolder.Open(folder).Identity?.ClusterId ?? Guid.Empty : Guid.Empty;
        }
        catch (Exception error) when (RecordedCluster.IsOfThisCluster(error))
        {
            // Opening the cluster reports it.
            return Guid.Empty;
        }
    }
}
