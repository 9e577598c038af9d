using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Carries out what operators ask of a Logger's archive. Thread-safe; no call waits for a disk.</summary>
/// <param name="archive">The files.</param>
/// <param name="remote">The bucket; null if there is none.</param>
internal sealed class ArchiveActions(TopicArchive archive, IRemoteCopy? remote)
{
    /// <summary>Begins an action, or says how far it is.</summary>
    public ArchiveActionResult Run(string name, TopicFetch request)
    {
        var result = new ArchiveActionResult { Understood = Enum.IsDefined(request.Action) };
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
        }
        archive.NoteChange();
        return count;
    }

    private void Erase(string name, ulong livingId, ArchiveActionResult result)
    {
        foreach (TopicInfo topic in archive.Topics.Concat(remote?.OldMessages.Topics ?? [])
            .DistinctBy(topic => topic.Files).Where(topic => topic.Name == name && topic.Id != livingId))
        {
            // Only the cluster's word counts, so that no request can erase a topic that exists.
            if (archive.Find(topic.Files, 0)?.IsDeleted ?? topic.Files <= archive.SourceLastId)
            {
                archive.Erased.Add(topic.Files);
                result.Count++;
            }
            else
            {
                result.Pending = "it has not seen the deletion yet";
            }
        }
        if (remote is not null)
            EraseEarlier(name, remote.FindEarlierTopics(), result);
        EraseCompanions(name);
        if (archive.ErasedCount < archive.Erased.Count)
            result.Pending = "it is deleting its files";
        result.Remains.Add(archive.HasLimit
            ? "its own log has the messages until -keep has removed all that it holds now, and so have its folders "
                + "record-before-*, if it has any"
            : "its own log has the messages for good, because it runs without -keep");
        remote?.DescribeErasure(archive.Erased, result);
    }

    private void EraseCompanions(string name)
    {
        HashSet<string> companions = [.. archive.Erased.Select(files => Companions.NameOf(name, files))];
        IEnumerable<TopicInfo> known =
            archive.Topics.Concat(remote?.OldMessages.Topics ?? []).Concat(remote?.FindEarlierTopics() ?? []);
        archive.Erased.UnionWith(known.Where(topic => companions.Contains(topic.Name)).Select(topic => topic.Files));
    }

    // Those that were deleted before a restore. The first catalog has named all that the cluster was restored with.
    private void EraseEarlier(string name, TopicInfo[]? earlier, ArchiveActionResult result)
    {
        if (result.Pending.Length > 0)
            return;
        if (earlier is null)
        {
            result.Pending = "it is reading the topics of earlier clusters";
            return;
        }
        IEnumerable<ulong> known = archive.Topics.Concat(remote!.OldMessages.Topics).Select(topic => topic.Files);
        foreach (ulong files in earlier.Where(topic => topic.Name == name).Select(topic => topic.Files).Except(known))
        {
            if (archive.SourceLastId == 0)
                result.Pending = "it has not heard of any topic of this cluster yet";
            else if (archive.Erased.Add(files))
                result.Count++;
        }
    }
}
