using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Chooses the source of an archive's messages, and opens the stream there. Used by one thread.</summary>
/// <remarks>
/// A <em>search</em> asks one source after the other until one is of use, beginning with the member that the log comes
/// from. Without a stream it asks for the catalog, which is also how a source is polled after an error. With a
/// stream it asks only for the status, and only sources that would be better than the present one. See "Choosing a
/// source" in docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveChoice(
    ArchiveParts parts, ArchiveCatalogs catalogs, ArchiveStream stream, ArchiveMirror mirror, SourceFitness fitness)
{
    // Between searches while a stream is open, or while the cluster has no topics.
    private const long SearchMicros = 1_000_000;

    // Sources are polled often for this long after the log has grown.
    private const long ActiveMicros = 1_000_000;

    // Otherwise they are polled rarely: a log that stands still may have a gap.
    private const long IdleMicros = 5_000_000;

    // Polls are so many times as far apart as one takes, which limits their load however many readers wait.
    private const int PauseFactor = 5;
    private const long PauseMicrosMin = 10_000;
    private const long Never = long.MinValue / 2;

    private Search? _search;
    private string? _polled;
    private long _searchedAtMicros = Never;
    private long _pauseMicros = PauseMicrosMin;
    private long _tookMicros;

    // The end of the log, and when it last grew.
    private (LogIndex Index, long AtMicros) _grown;

    /// <summary>The transfer address of the last choice; null if no source has responded. Any thread.</summary>
    public string? Source => stream.Source ?? _polled;

    /// <summary>Whether it may open the stream.</summary>
    public bool MayStream { get; set; } = true;

    /// <summary>Nothing wakes this thread for a new record, so it looks often while readers wait for a poll.</summary>
    public long NextWorkMicros => IsAwaited ? NowMicros + PauseMicrosMin : long.MaxValue;

    private bool IsAwaited => _polled is not null && MayStream && parts.Signal() is { IsAwaited: true };

    private long NowMicros => parts.Clock.MonotonicMicros;

    /// <summary>Continues the search, or begins one if that is due.</summary>
    /// <param name="sources">What the recorder knows.</param>
    /// <param name="recorded">The last index of the Logger's log.</param>
    /// <returns>Whether it has taken a catalog.</returns>
    public bool Work(ArchiveSources sources, LogIndex recorded)
    {
        Observe(sources, recorded);
        if (_search is null && sources.Near.Length > 0 && IsDue(sources))
        {
            string? kept = IsStreamUsable() ? stream.Source : null;
            BeginSearch(sources.Near.TakeWhile(source => source != kept), isStatusOnly: stream.Source is not null);
        }
        bool hasCatalog = false;
        while (_search is { } search && search.Asked?.IsOver != false)
        {
            if (search.Asked?.Response is TopicCatalog catalog)
                Weigh(search, catalog);
            if (!search.Unasked.TryDequeue(out string? next))
            {
                hasCatalog = Conclude(search);
                continue;
            }
            TopicCatalogRequest request = catalogs.RequestFor(next);
            request.StatusOnly = search.IsStatusOnly;
            search.Asked = parts.Client.AskForCatalog(next, request);
            search.Source = next;
            search.AskedAtMicros = NowMicros;
        }
        return hasCatalog;
    }

    private void Observe(ArchiveSources sources, LogIndex recorded)
    {
        fitness.Observe(sources);
        if (recorded != _grown.Index)
            _grown = (recorded, NowMicros);
        if (sources.Near.Length > 0)
        {
            // The log has left a Logger, which may now follow this one. Both would take each other for up to date.
            if (stream.Source is { } source && !sources.Near.Contains(source) && !stream.IsInLongChunk)
                stream.Close();
            return;
        }
        // Its readers count it as cut off until it has asked again.
        _searchedAtMicros = Never;
        _polled = null;
        if (sources.IsOnlySilent)
            return;
        _search = null;
        stream.Close();
    }

    private bool IsDue(ArchiveSources sources)
    {
        long sinceMicros = NowMicros - _searchedAtMicros;
        // After a trial of the replicas, the rest of a long chunk would only cross the link beside the upstream's copy.
        bool mayReturn = sources.Upstream is not null && sources.Upstream != stream.Source;
        if (stream.Source is not null)
            return sinceMicros >= SearchMicros && (mayReturn || !stream.IsInLongChunk);
        // The stream has ended.
        if (_polled is null && stream.ClosedAtMicros >= _searchedAtMicros)
            return true;
        if (_searchedAtMicros - _grown.AtMicros >= ActiveMicros && mirror.Lag == 0)
            return sinceMicros >= IdleMicros;
        if (parts.Archive.LastId == 0)
            return sinceMicros >= SearchMicros;
        bool isHurried = IsAwaited && _grown.AtMicros > _searchedAtMicros;
        return sinceMicros >= Math.Max(_pauseMicros, isHurried ? 0 : parts.Pace.RoundMicros);
    }

    private void BeginSearch(IEnumerable<string> sources, bool isStatusOnly)
    {
        _search = new Search(new(sources), isStatusOnly);
        _searchedAtMicros = NowMicros;
    }

    // Falls back to the first source that responds. Even if that is cut off, it can serve the messages that it holds.
    private void Weigh(Search search, TopicCatalog catalog)
    {
        fitness.Note(search.Source, catalog);
        // A single slow poll has probably waited for a flush.
        long tookMicros = NowMicros - search.AskedAtMicros;
        _pauseMicros = Math.Clamp(PauseFactor * Math.Min(tookMicros, _tookMicros), PauseMicrosMin, IdleMicros);
        _tookMicros = tookMicros;
        search.Found ??= (search.Source, catalog);
        if (!fitness.IsUsable(search.Source, catalog.IsCutOff))
            return;
        search.Found = (search.Source, catalog);
        search.Unasked.Clear();
    }

    private bool Conclude(Search search)
    {
        _search = null;
        _polled = null;
        if (search.Found is not var (source, catalog) || source == stream.Source)
            return false;
        if (search.IsStatusOnly)
        {
            if (stream.Source is null || fitness.IsUsable(source, catalog.IsCutOff))
                BeginSearch([source], isStatusOnly: false);
            return false;
        }
        stream.Close();
        catalogs.Take(source, catalog);
        if (catalog.Streams && MayStream)
            stream.Open(source);
        _polled = stream.Source is null ? source : null;
        return true;
    }

    private bool IsStreamUsable() => stream.Source is { } source && fitness.IsUsable(source, catalogs.IsCutOff);

    private sealed record Search(Queue<string> Unasked, bool IsStatusOnly)
    {
        /// <summary>The last request, with its source and its time.</summary>
        public TopicExchange? Asked { get; set; }

        public string Source { get; set; } = "";

        public long AskedAtMicros { get; set; }

        /// <summary>The best response so far.</summary>
        public (string Source, TopicCatalog Catalog)? Found { get; set; }
    }
}
