using System.Security.Cryptography;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Bucket;

/// <summary>
/// Where the partitions of a cluster start in the bucket. Earlier objects do not count, although they may stay for
/// another cluster; later ones that are missing are lost. Immutable.
/// </summary>
/// <remarks>Starts only rise, so the highest of all stored lists counts, and writers need no lock.</remarks>
internal sealed class PartitionStarts
{
    private const string Folder = "starts/";
    private const int AttemptsMax = 4;

    // As the start of partition 0, it stands for all partitions.
    private const ulong ErasedStart = ulong.MaxValue;

    private readonly Dictionary<(ulong Files, int Partition), ulong> _starts;

    private PartitionStarts(Dictionary<(ulong, int), ulong> starts) => _starts = starts;

    public static PartitionStarts None { get; } = new([]);

    public IEnumerable<ExtentKey> All =>
        _starts.OrderBy(one => one.Key).Select(one => new ExtentKey(one.Key.Files, one.Key.Partition, one.Value));

    /// <summary>The start that hides all messages of a topic.</summary>
    public static ExtentKey Erasure(ulong files) => new(files, 0, ErasedStart);

    /// <summary>Reads those of a folder. A damaged list counts as lost.</summary>
    /// <param name="folder">The folder of a cluster.</param>
    /// <param name="obsolete">
    /// Lists that a later one includes; they are not read again, and it adds those that it finds. They pile up if the
    /// key may not delete. Only for a caller that keeps the starts, and stores them again if that list is lost.
    /// </param>
    public static PartitionStarts Read(IBucket folder, HashSet<string>? obsolete = null)
    {
        HashSet<string> keys = [];
        PartitionStarts starts = ReadLists(folder, obsolete, keys);
        if (keys.Count > 1 && keys.Remove(KeyOf(starts.ToList())))
            obsolete?.UnionWith(keys);
        return starts;
    }

    public bool IsErased(ulong files) => _starts.GetValueOrDefault((files, 0)) == ErasedStart;

    /// <summary>The start of a partition; null if none is recorded.</summary>
    public ulong? Of(ulong files, int partition)
    {
        if (IsErased(files))
            return ErasedStart;
        return _starts.TryGetValue((files, partition), out ulong start) ? start : null;
    }

    public bool Hides(ExtentObject extent) => extent.End <= Of(extent.Extent.Files, extent.Extent.Partition);

    /// <summary>These with further ones; the same object if nothing rises.</summary>
    public PartitionStarts With(IEnumerable<ExtentKey> starts)
    {
        Dictionary<(ulong, int), ulong>? raised = null;
        foreach ((ulong files, int partition, ulong first) in starts)
        {
            if ((raised ?? _starts).TryGetValue((files, partition), out ulong known) && known >= first)
                continue;
            raised ??= new(_starts);
            raised[(files, partition)] = first;
        }
        return raised is null ? this : new PartitionStarts(raised);
    }

    /// <summary>Stores them together with those of the folder, and deletes the lists that this replaces.</summary>
    public void Write(IBucket folder, HashSet<string>? obsolete = null)
    {
        HashSet<string> replaced = [];
        ExtentList list = ReadLists(folder, obsolete, replaced).With(All).ToList();
        string key = KeyOf(list);
        if (!replaced.Remove(key))
            folder.PutMessage(key, list);
        try
        {
            foreach (string old in replaced)
                folder.Delete(old);
        }
        catch (ChorusException)
        {
            // Without retention the key need not be allowed to delete, and an old list does no harm.
            obsolete?.UnionWith(replaced);
        }
    }

    private static string KeyOf(ExtentList list) =>
        Folder + Convert.ToHexStringLower(SHA256.HashData(list.ToByteArray()), 0, 16);

    private static PartitionStarts ReadLists(IBucket folder, HashSet<string>? obsolete, HashSet<string> keys)
    {
        PartitionStarts starts = None;
        for (int attempt = 0; attempt < AttemptsMax; attempt++)
        {
            bool wasReplaced = false;
            foreach ((string key, _) in folder.List(Folder))
            {
                if (obsolete?.Contains(key) == true)
                    continue;
                if (folder.GetMessage(key, ExtentList.Parser) is not { } list)
                {
                    wasReplaced |= folder.LengthOf(key) is null;
                    continue;
                }
                starts = starts.With(list.Extents.Select(ExtentKey.Of));
                keys.Add(key);
            }
            if (!wasReplaced)
                return starts;
        }
        throw BucketErrors.Unreachable(folder.Location, $"it lists objects in {Folder} that it does not have");
    }

    private ExtentList ToList() => new() { Extents = { All.Select(one => one.Describe()) } };
}
