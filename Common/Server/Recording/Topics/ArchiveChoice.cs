using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Chooses the source of an archive's messages, and opens the stream there. Used by one thread; blocks.
/// </summary>
/// <remarks>
/// The first choice is the member that the log comes from. Another one is taken only while that does not respond or is
/// of no use. A replica is of no use while it is cut off. A named upstream is also called cut off while it catches up
/// after an outage, and leaving it then would jam the link, so an <see cref="UpstreamWatch"/> decides about that. See
/// "Choosing a source" in docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveChoice
{
    // A source also counts as cut off during an election. Asking the others then would only wait for the dead leader.
    private const long ElectionMicrosMax = 3_000_000;

    // A stream from another source than the preferred one, or from one that is cut off, is reconsidered this often.
    private const long ChoiceMicros = 1_000_000;

    // A long round asks for the catalog again after this time, or its readers would count the archive as cut off.
    private const long RefreshMicros = 4_000_000;

    // An upstream's archive must know of the records that this Logger has had for so long. Each Logger of a chain
    // passes that on within a second, or within seven if it is of 0.10.0.
    private const long RecordedMicros = 10_000_000;

    private readonly TopicArchive _archive;
    private readonly ExtentCopier _copier;
    private readonly ArchiveCatalogs _catalogs;
    private readonly ArchiveStream? _stream;
    private readonly IClock _clock;
    private readonly UpstreamWatch _watch = new();
    private long _askedAtMicros = long.MinValue / 2;
    private (string Source, long SinceMicros)? _cutOff;
    private (ulong Copied, ulong Lag) _own;
    private string? _upstream;
    private bool _hearsReplica;
    private bool _hasLeftUpstream;
    private bool _isUpstreamBehind;
    private ulong _upstreamIndex;

    // The end of the log at the last sample and at the one before it.
    private (LogIndex Newer, LogIndex Older, long AtMicros) _recorded;

    public ArchiveChoice(
        TopicArchive archive, ExtentCopier copier, ArchiveCatalogs catalogs, ArchiveStream? stream, IClock clock)
    {
        _archive = archive;
        _copier = copier;
        _catalogs = catalogs;
        _stream = stream;
        _clock = clock;
        catalogs.Taken = Note;
    }

    /// <summary>The transfer address of the last choice; null if no source has responded. Any thread.</summary>
    public string? Source { get; private set; }

    /// <summary>Takes what the recorder knows.</summary>
    /// <param name="upstream">The transfer address of the named upstream, if the log comes from that.</param>
    /// <param name="hearsReplica">Whether there is anybody to turn to instead.</param>
    /// <param name="recorded">The last index of the Logger's log.</param>
    public void Prefer(string? upstream, bool hearsReplica, LogIndex recorded)
    {
        long now = _clock.MonotonicMicros;
        if (upstream != _upstream)
        {
            _upstream = upstream;
            _hasLeftUpstream = _isUpstreamBehind = false;
            _upstreamIndex = 0;
            _watch.Forget();
        }
        _hearsReplica = hearsReplica;
        if (now - _recorded.AtMicros >= RecordedMicros)
            _recorded = (recorded, _recorded.Newer, now);
    }

    /// <summary>Whether a source is the upstream, and is waited for although it is behind.</summary>
    public bool IsCatchingUp(string source) =>
        source == _upstream && _isUpstreamBehind && _hearsReplica && !_hasLeftUpstream;

    /// <summary>Returns the source whose catalog the archive has now; null if none responds.</summary>
    /// <param name="sources">Transfer addresses, the preferred first.</param>
    /// <param name="mayStream">Whether it may open the stream.</param>
    /// <param name="copied">See <see cref="ArchiveMirror.Copied"/>.</param>
    /// <param name="lag">See <see cref="ArchiveMirror.Lag"/>.</param>
    public string? Choose(IReadOnlyList<string> sources, bool mayStream, ulong copied, ulong lag)
    {
        _own = (copied, lag);
        if (_stream?.Source is not { } current)
            return Source = Take(Find(sources, statusOnly: false), mayStream);
        Source = current;
        bool isUsable = sources.Contains(current) && IsUsable(current, _catalogs.IsCutOff);
        if (isUsable)
            sources = [.. sources.TakeWhile(source => source != current)];
        if (sources.Count == 0 || _clock.MonotonicMicros - _askedAtMicros < ChoiceMicros || _stream.IsInLongChunk)
            return current;
        // The stream runs during each request, and may end meanwhile.
        if (Find(sources, statusOnly: true) is not var (better, status) || better == current
            || (isUsable && !IsUsable(better, status.IsCutOff)))
            return _stream.Source;
        return Source = Take(Find([better], statusOnly: false), mayStream) ?? _stream.Source;
    }

    /// <summary>Asks a source for its catalog again, if a round without a stream takes long.</summary>
    public void Refresh(string source)
    {
        if (_stream?.Source is null && _clock.MonotonicMicros - _askedAtMicros >= RefreshMicros)
            Take(Find([source], statusOnly: false), mayStream: false);
    }

    private bool IsUsable(string source, bool isCutOff)
    {
        if (source == _upstream)
            return !_hasLeftUpstream;
        bool mayBeElecting =
            _cutOff?.Source == source && _clock.MonotonicMicros - _cutOff.Value.SinceMicros < ElectionMicrosMax;
        return !isCutOff || mayBeElecting;
    }

    // If no source that responds is of use, the first one still has what it has.
    private (string Source, TopicCatalog Catalog)? Find(IReadOnlyList<string> sources, bool statusOnly)
    {
        (string Source, TopicCatalog Catalog)? found = null;
        foreach (string source in sources)
        {
            TopicCatalogRequest request = _catalogs.RequestFor(source);
            request.StatusOnly = statusOnly;
            if (_copier.AskForCatalog(source, request) is not { } catalog)
                continue;
            if (source == Source)
                Note(source, catalog);
            else if (source == _upstream)
                JudgeUpstream(catalog);
            found ??= (source, catalog);
            if (!IsUsable(source, catalog.IsCutOff))
                continue;
            found = (source, catalog);
            break;
        }
        _askedAtMicros = _clock.MonotonicMicros;
        return found;
    }

    private string? Take((string Source, TopicCatalog Catalog)? found, bool mayStream)
    {
        if (found is not var (source, catalog))
            return null;
        _stream?.Close();
        _catalogs.Take(source, catalog);
        _archive.SaveTopics();
        if (catalog.Streams && mayStream)
            _stream?.Open(source);
        return source;
    }

    // The present source has sent a catalog, or its status.
    private void Note(string source, TopicCatalog catalog)
    {
        if (!catalog.IsCutOff)
            _cutOff = null;
        else if (_cutOff?.Source != source)
            _cutOff = (source, _clock.MonotonicMicros);
        if (source == _upstream)
            JudgeUpstream(catalog);
    }

    private void JudgeUpstream(TopicCatalog status)
    {
        // Two Loggers that copy from each other both believe that they are up to date. Only the index shows that.
        _upstreamIndex = Math.Max(_upstreamIndex, status.Index);
        _isUpstreamBehind = status.IsCutOff || _upstreamIndex < _recorded.Older.Value;
        var progress = new UpstreamProgress
        {
            Position = status.Copied,
            Lag = _isUpstreamBehind && _hearsReplica ? Math.Max(1, status.Uncopied) : 0,
            OwnPosition = _own.Copied,
            OwnLag = _own.Lag,
        };
        long now = _clock.MonotonicMicros;
        _hasLeftUpstream = _hasLeftUpstream ? !_watch.ShouldReturn(progress, now) : _watch.ShouldLeave(progress, now);
    }
}
