using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>The messages that a Logger offers to other Loggers.</summary>
internal sealed class ArchiveMessages(TopicArchive archive, Func<ArchiveFreshness> judge) : IMessageSource
{
    public Lock Lock => archive.Lock;

    public MarkSets Marks => archive.Marks;

    public BatchOrigins Origins => archive.Origins;

    // Another Logger would take the abandoned messages of a diverged archive for history.
    public TopicCatalog? Status()
    {
        ArchiveFreshness freshness = judge();
        return archive.IsLoaded && freshness.State != ArchiveState.Diverged ? StatusOf(freshness) : null;
    }

    // Deleted topics are listed among the others, so that a Logger that follows this one learns their names.
    public TopicCatalog Catalog(TopicCatalogRequest request)
    {
        TopicCatalog catalog = StatusOf(judge());
        catalog.Unchanged = request.StatusOnly || request.KnownVersion == archive.Version;
        if (catalog.Unchanged)
            return catalog;
        catalog.LastId = archive.SourceLastId;
        catalog.IsArchive = true;
        foreach (TopicInfo topic in archive.Topics)
        {
            TopicInfo listed = topic.Clone();
            listed.Deleted = archive.IsEnded(topic);
            for (uint number = 0; number < topic.Settings.Partitions; number++)
                listed.Partitions.Add(RangeOf(new PartitionKey(topic.Files, number)));
            catalog.Topics.Add(listed);
        }
        catalog.Topics.Add(archive.Forgotten.All.Select(topic => topic.Clone()));
        return catalog;
    }

    public PartitionInfo? RangeOf(PartitionKey partition)
    {
        if (archive.Find(partition.Files, (int)partition.Number) is not { } found)
            return null;
        return new PartitionInfo
        {
            First = Math.Min(found.TrimmedUntil, found.Next),
            End = found.Next,
            TableFirst = found.TableFirst,
            Purged = found.Purged,
            Bytes = (ulong)found.Bytes,
        };
    }

    public int LengthOf(ExtentKey key) => archive.Find(key.Files, key.Partition)?.Find(key.First)?.Bytes ?? 0;

    public int Read(ExtentKey key, int position, Span<byte> into) =>
        ExtentReader.Read(archive.Storage, key, position, into);

    private TopicCatalog StatusOf(ArchiveFreshness freshness) => new()
    {
        Version = archive.Version,
        Unchanged = true,
        Index = archive.CopiedIndex,
        IsCutOff = freshness.State != ArchiveState.Current || freshness.IsFarBehind,
        ServedSlots = freshness.ServedSlots ?? ByteString.Empty,
        Streams = true,
        Copied = freshness.Copied,
        Uncopied = freshness.Uncopied,
    };
}
