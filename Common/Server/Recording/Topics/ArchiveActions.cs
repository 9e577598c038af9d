using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Carries out what operators ask of a Logger's archive. Thread-safe; no call waits for a disk.</summary>
/// <param name="archive">The files.</param>
/// <param name="remote">The bucket; null if there is none.</param>
/// <param name="keys">Keeps the index of keys; null if there is none.</param>
internal sealed class ArchiveActions(TopicArchive archive, IRemoteCopy? remote, IndexKeeper? keys = null)
{
    /// <summary>The gap in the Logger's log; null if it has no log.</summary>
    public UnacceptedGap? Gap { get; init; }

    /// <summary>Begins an action, or says how far it is.</summary>
    public ArchiveActionResult Run(string name, TopicFetch request)
    {
        var result = new ArchiveActionResult { Understood = Enum.IsDefined(request.Action) };
        if (request.Action == ArchiveAction.AcceptGap)
        {
            if (Gap is not { Exists: true })
                return result;
            Gap.Accept();
            result.Count = 1;
            result.Pending = "it has not stored that yet";
            return result;
        }
        lock (archive.Lock)
        {
            if (!archive.IsLoaded || remote is { OldMessages.IsListed: false })
                result.Pending = "it has not listed its files or its bucket yet";
            else if (request.Action == ArchiveAction.AcceptLoss)
                result.Count = AcceptLoss(name);
            else if (request.Action == ArchiveAction.EraseDeleted)
                Erase(name, request.TopicId, result);
        }
        return result;
    }

    // A restored topic that still exists may have had another companion in the earlier cluster.
    private bool MayBeErased(TopicInfo topic, string name)
    {
        if (!Companions.IsName(topic.Name))
            return topic.Name == name;
        return Companions.OwnerOf(topic.Name) == name && !archive.Topics.Any(
            owner => Companions.NameOf(owner.Name, owner.Files) == topic.Name
                && archive.Find(owner.Files, 0) is { IsDeleted: false });
    }

    private ulong AcceptLoss(string name)
    {
        // A partition whose topic has no name any more could not be given up otherwise.
        HashSet<ulong> others = [.. archive.Topics.Where(topic => topic.Name != name).Select(topic => topic.Files)];
        ulong count = 0;
        foreach (ArchivedPartition partition in archive.Partitions
            .Where(one => !others.Contains(one.Files) && one.Missing > one.AcceptedLoss))
        {
            count += partition.Missing - partition.AcceptedLoss;
            partition.AcceptedLoss = partition.Missing;
            archive.NoteChange(partition);
        }
        return count;
    }

    private void Erase(string name, ulong livingId, ArchiveActionResult result)
    {
        // A companion may outlast the last file of its topic, so it is found by its own name.
        List<TopicInfo> erased = [];
        foreach (TopicInfo topic in archive.Topics.Concat(remote?.OldMessages.Topics ?? [])
            .DistinctBy(topic => topic.Files).Where(topic => MayBeErased(topic, name) && topic.Id != livingId))
        {
            // Only the cluster's word counts, so that no request can erase a topic that exists.
            if (archive.Find(topic.Files, 0)?.IsDeleted ?? topic.Files <= archive.SourceLastId)
                erased.Add(topic);
            else if (topic.Name == name)
                result.Pending = "it has not seen the deletion yet";
        }
        if (remote is not null)
            erased.AddRange(FindEarlier(name, remote.FindEarlierTopics(), result));
        archive.Erased.UnionWith(erased.Select(topic => topic.Files));
        result.Count = (ulong)erased
            .DistinctBy(topic => topic.Name == name ? Companions.NameOf(name, topic.Files) : topic.Name).Count();
        if (keys?.HasErased(archive.Erased) == false)
            result.Pending = "it is deleting the keys in topics/index";
        if (archive.ErasedCount < archive.Erased.Count)
            result.Pending = "it is deleting its files";
        result.Remains.Add(archive.HasLimit
            ? "its own log has the messages until -keep has removed all that it holds now, and so have its folders "
                + "record-before-*, if it has any"
            : "its own log has the messages for good, because it runs without -keep");
        remote?.DescribeErasure(archive.Erased, result);
    }

    // Those that were deleted before a restore. The first catalog has named all that the cluster was restored with.
    private TopicInfo[] FindEarlier(string name, TopicInfo[]? earlier, ArchiveActionResult result)
    {
        if (result.Pending.Length > 0)
            return [];
        if (earlier is null)
        {
            result.Pending = "it is reading the topics of earlier clusters";
            return [];
        }
        IEnumerable<ulong> known =
            archive.Topics.Concat(remote!.OldMessages.Topics).Select(topic => topic.Files).Concat(archive.Erased);
        TopicInfo[] found = [.. earlier.Where(one => MayBeErased(one, name)).ExceptBy(known, one => one.Files)];
        if (found.Length == 0 || archive.SourceLastId > 0)
            return found;
        result.Pending = "it has not heard of any topic of this cluster yet";
        return [];
    }
}
