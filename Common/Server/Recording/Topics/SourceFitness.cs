using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Judges from their catalogs whether the sources of an archive are of use. Used by one thread.</summary>
/// <remarks>
/// A replica is of no use while it is cut off. A named upstream is also called cut off while it catches up after an
/// outage, and leaving it then would jam the link, so an <see cref="UpstreamWatch"/> decides about that. See "An
/// upstream that is behind" in docs/design/copying.md.
/// </remarks>
internal sealed class SourceFitness(ArchiveMirror mirror, IClock clock)
{
    // A source also counts as cut off during an election. Asking the others then would only wait for the dead leader.
    private const long ElectionMicrosMax = 3_000_000;

    // An upstream's archive must know of the records that this Logger has had for so long. Each Logger of a chain
    // passes that on within a second.
    private const long RecordedMicros = 10_000_000;

    private readonly UpstreamWatch _watch = new();
    private ArchiveSources _sources = ArchiveSources.None;
    private (string Source, long SinceMicros)? _cutOff;
    private bool _hasLeftUpstream;
    private bool _isUpstreamBehind;
    private ulong _upstreamIndex;

    // The end of the log at the last sample and at the one before it.
    private (LogIndex Newer, LogIndex Older, long AtMicros) _recorded;

    /// <summary>Takes what the recorder knows.</summary>
    public void Observe(ArchiveSources sources, LogIndex recorded)
    {
        long now = clock.MonotonicMicros;
        if (sources.Upstream is not null && sources.Upstream != _sources.Upstream)
        {
            _hasLeftUpstream = _isUpstreamBehind = false;
            _upstreamIndex = 0;
            _watch.Forget();
        }
        _sources = sources;
        if (now - _recorded.AtMicros >= RecordedMicros)
            _recorded = (recorded, _recorded.Newer, now);
    }

    /// <summary>A source has sent a catalog, or its status.</summary>
    public void Note(string source, TopicCatalog catalog, bool isChosen)
    {
        if (isChosen && !catalog.IsCutOff)
            _cutOff = null;
        else if (isChosen && _cutOff?.Source != source)
            _cutOff = (source, clock.MonotonicMicros);
        if (source == _sources.Upstream)
            JudgeUpstream(catalog);
    }

    /// <summary>Whether a source is the upstream, and is waited for although it is behind.</summary>
    public bool IsCatchingUp(string source) =>
        source == _sources.Upstream && _isUpstreamBehind && _sources.HearsReplica && !_hasLeftUpstream;

    public bool IsUsable(string source, bool isCutOff)
    {
        if (source == _sources.Upstream)
            return !_hasLeftUpstream;
        bool mayBeElecting =
            _cutOff?.Source == source && clock.MonotonicMicros - _cutOff.Value.SinceMicros < ElectionMicrosMax;
        return !isCutOff || mayBeElecting;
    }

    private void JudgeUpstream(TopicCatalog status)
    {
        // Two Loggers that copy from each other both believe that they are up to date. Only the index shows that.
        _upstreamIndex = Math.Max(_upstreamIndex, status.Index);
        _isUpstreamBehind = status.IsCutOff || _upstreamIndex < _recorded.Older.Value;
        // Messages wait for their records. While those lag, another source would only take the link from them.
        bool hasAlternative = _sources.HearsReplica && (_hasLeftUpstream || !_sources.IsLogBehind);
        var progress = new UpstreamProgress
        {
            Position = status.Copied,
            Lag = _isUpstreamBehind && hasAlternative ? Math.Max(1, status.Uncopied) : 0,
            OwnPosition = mirror.Copied,
            OwnLag = (ulong)mirror.Lag,
        };
        long now = clock.MonotonicMicros;
        _hasLeftUpstream = _hasLeftUpstream ? !_watch.ShouldReturn(progress, now) : _watch.ShouldLeave(progress, now);
    }
}
