using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>An operator's statement that a cluster is gone, so that its successor may expire its folder.</summary>
/// <param name="ClusterId">The cluster.</param>
/// <param name="End">The last index of its folder at that time. The statement is void if the log goes on.</param>
/// <param name="Successor">The only cluster whose Loggers may delete in the folder.</param>
internal sealed record Retirement(Guid ClusterId, ulong End, Guid Successor)
{
    private const string Folder = "retired/";

    private string Key => ObjectKey.Of($"{Folder}{ClusterId}.{Successor}.", End);

    public static List<Retirement> List(IBucket root)
    {
        List<Retirement> all = [];
        foreach ((string key, _) in root.List(Folder))
        {
            if (key[Folder.Length..].Split('.') is [var name, var under, var index]
                && Guid.TryParseExact(name, "D", out Guid id) && Guid.TryParseExact(under, "D", out Guid successor)
                && ObjectKey.Parse("", index) is [var end])
                all.Add(new Retirement(id, end, successor));
        }
        return all;
    }

    /// <summary>The clusters that are retired.</summary>
    public static HashSet<Guid> Clusters(IBucket root) =>
        [.. List(root).Where(one => !one.IsVoid(root)).Select(one => one.ClusterId)];

    /// <summary>Whether a Logger of the cluster has uploaded since.</summary>
    public bool IsVoid(IBucket root) => FolderListing.ListLog(BucketFolder.Of(root, ClusterId), End + 1).Count > 0;

    public void Write(IBucket root) => root.PutMessage(Key, new ExtentList());

    public void Revoke(IBucket root) => root.Delete(Key);
}
