using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Keeps what the catalogs of an archive's sources say. Used by one thread.</summary>
internal sealed class ArchiveCatalogs(string name, TopicArchive archive, IClock clock, ILogger logger)
{
    private const long Never = long.MinValue;

    private long _heardAtMicros = Never;
    private (string Source, ulong Version) _known = ("", 0);

    /// <summary>Hears of each catalog, with its source.</summary>
    public Action<string, TopicCatalog>? Taken { get; set; }

    /// <summary>When a catalog last came, except from a cut-off source, on the monotonic clock. Any thread.</summary>
    public long? HeardAtMicros => _heardAtMicros == Never ? null : _heardAtMicros;

    /// <summary>See <see cref="TopicCatalog.ServedSlots"/>; empty if the source has not said. Any thread.</summary>
    public ByteString ServedSlots { get; private set; } = ByteString.Empty;

    /// <summary>The archive knows of all trims and deletions up to this index.</summary>
    public ulong Index { get; private set; }

    /// <summary>Whether the last catalog has come from a source that was cut off.</summary>
    public bool IsCutOff { get; private set; }

    /// <summary>How often since the start a topic may have been deleted with messages that nobody can count.</summary>
    public long MissedTopicsTotal { get; private set; }

    /// <summary>The request for the catalog of a source.</summary>
    public TopicCatalogRequest RequestFor(string source) => new()
    {
        KnownVersion = _known.Source == source ? _known.Version : 0,
        DeletedAfter = archive.DeletedAfter,
    };

    /// <summary>Takes a catalog, from a response or from the stream.</summary>
    /// <param name="source">Its sender.</param>
    /// <param name="catalog">Lists all topics, unless it is marked as unchanged.</param>
    /// <param name="isRecent">False if the source may have more topics or messages by now than it shows.</param>
    public void Take(string source, TopicCatalog catalog, bool isRecent = true)
    {
        if (!catalog.Unchanged)
        {
            // Another Logger goes on listing deleted topics, and counts its own losses.
            foreach (string what in catalog.IsArchive ? [] : Unexplained(catalog))
            {
                MissedTopicsTotal++;
                logger.ArchiveMissesTopic(name, what);
            }
            archive.Take(catalog);
            _known = (source, catalog.Version);
        }
        ServedSlots = catalog.ServedSlots;
        Index = Math.Max(Index, catalog.Index);
        Taken?.Invoke(source, catalog);
        IsCutOff = catalog.IsCutOff;
        if (!catalog.IsCutOff && isRecent)
            NoteHeard();
    }

    /// <summary>The archive knows all topics and their ends at this moment.</summary>
    public void NoteHeard() => _heardAtMicros = clock.MonotonicMicros;

    // The deletions that have happened, or may have, and that a new catalog does not describe.
    private IEnumerable<string> Unexplained(TopicCatalog catalog)
    {
        TopicInfo[] listed = [.. catalog.Topics, .. catalog.Deletions?.Topics ?? []];
        HashSet<ulong> named = [.. listed.SelectMany(topic => (ulong[])[topic.Files, topic.Id])];
        HashSet<ulong> nameless = [.. catalog.Deleted.Select(last => last.Files).Where(id => !named.Contains(id))];
        foreach (TopicInfo topic in archive.Topics.Where(topic => topic.Files <= catalog.LastId
            && !Companions.IsName(topic.Name)
            && !named.Contains(topic.Files) && (catalog.Deletions is not null || !nameless.Contains(topic.Files))
            && archive.Find(topic.Files, 0) is { IsDeleted: false } first
            && (first.OwedFrom is not null || topic.Files > archive.SinceId)))
            yield return $"the last messages of the deleted topic {topic.Name}";
        ulong newest = catalog.Deletions?.ForgottenId
            ?? nameless.Append(named.Contains(catalog.LastId) ? 0 : catalog.LastId).Max();
        if (newest > Math.Max(archive.LastId, archive.SinceId))
            yield return "a topic that was created and deleted since it last asked";
    }
}
