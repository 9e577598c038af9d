using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Finds out from their catalogs whether the sources of an archive deliver. Used by one thread.</summary>
/// <remarks>
/// The messages come from the source of the log, and only the recorder decides whether an upstream that is behind is
/// left. This class covers what the recorder cannot see: a source that passes the log on, but not the messages. See
/// "An upstream that is behind" in docs/design/copying.md.
/// </remarks>
internal sealed class SourceFitness(ArchiveMirror mirror, IClock clock)
{
    // A source also counts as cut off during an election. Asking the others then would only wait for the dead leader.
    private const long ElectionMicrosMax = 3_000_000;

    // An upstream's archive must know of the records that this Logger has had for so long. Each Logger of a chain
    // passes that on within a second.
    private const long RecordedMicros = 10_000_000;

    // How long an upstream whose archive alone is behind may bring no message, and the period of its trend.
    private const long StallMicros = 5_000_000;
    private const long TrendMicros = 20_000_000;

    private readonly LagTrend _trend = new();
    private ArchiveSources _sources = ArchiveSources.None;
    private (string Source, long SinceMicros)? _cutOff;
    private UpstreamArchive _upstream;
    private ulong _upstreamIndex;
    private long _observedAtMicros = clock.MonotonicMicros;

    // A clock that stands still while the recorder waits for the upstream, since its archive is not to blame then.
    private long _blamedMicros;

    // What this archive had when the upstream last brought a message or was level, by that clock.
    private (ulong Copied, long AtMicros) _delivered;

    // The end of the log at the last sample and at the one before it.
    private (LogIndex Newer, LogIndex Older, long AtMicros) _recorded;

    private enum UpstreamArchive
    {
        /// <summary>It has what the cluster has.</summary>
        Level,

        /// <summary>It is behind, and is waited for.</summary>
        Behind,

        /// <summary>It has stalled or kept losing ground, and is passed over until it is level.</summary>
        Failing,
    }

    /// <summary>Takes what the recorder knows.</summary>
    public void Observe(ArchiveSources sources, LogIndex recorded)
    {
        long now = clock.MonotonicMicros;
        if (sources.Upstream is not null && sources.Upstream != _sources.Upstream)
        {
            _upstreamIndex = 0;
            BecomeLevel();
        }
        if (sources is { Upstream: not null, HearsReplica: true, IsUpstreamLogBehind: false })
            _blamedMicros += now - _observedAtMicros;
        _observedAtMicros = now;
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
            NoteUpstream(catalog);
    }

    /// <summary>Whether a source is the upstream, and is waited for although it is behind.</summary>
    public bool IsCatchingUp(string source) =>
        source == _sources.Upstream && _upstream == UpstreamArchive.Behind && _sources.HearsReplica;

    public bool IsUsable(string source, bool isCutOff)
    {
        if (source == _sources.Upstream)
            return _upstream != UpstreamArchive.Failing || !_sources.HearsReplica;
        bool mayBeElecting =
            _cutOff?.Source == source && clock.MonotonicMicros - _cutOff.Value.SinceMicros < ElectionMicrosMax;
        return !isCutOff || mayBeElecting;
    }

    private void NoteUpstream(TopicCatalog status)
    {
        // Two Loggers that copy from each other both believe that they are up to date. Only the index shows that.
        _upstreamIndex = Math.Max(_upstreamIndex, status.Index);
        bool isBehind = status.IsCutOff || _upstreamIndex < _recorded.Older.Value;
        if (!isBehind)
            BecomeLevel();
        else if (_upstream != UpstreamArchive.Failing)
            _upstream = IsFailing(status) ? UpstreamArchive.Failing : UpstreamArchive.Behind;
    }

    private bool IsFailing(TopicCatalog status)
    {
        if (mirror.Copied != _delivered.Copied)
            _delivered = (mirror.Copied, _blamedMicros);
        bool losesGround = _trend.KeepsGrowing(status.Uncopied, TrendMicros, _blamedMicros);
        return losesGround || _blamedMicros - _delivered.AtMicros >= StallMicros;
    }

    private void BecomeLevel()
    {
        _upstream = UpstreamArchive.Level;
        _delivered = (mirror.Copied, _blamedMicros);
        _trend.Reset();
    }
}
