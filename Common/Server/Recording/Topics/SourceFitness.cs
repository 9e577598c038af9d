using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Notices that the source of the log does not pass the messages on. Used by one thread.</summary>
/// <remarks>
/// Only the recorder decides which member is followed, and the messages come from that one. This class covers what the
/// recorder cannot see, such as an upstream that cannot write its folder of messages. It takes the source's own word
/// for being behind. See "An upstream that is behind" in docs/design/copying.md.
/// </remarks>
internal sealed class SourceFitness(TopicArchive archive, IClock clock)
{
    // How long a source that is behind may bring no message. That outlasts an election, which cuts all replicas off.
    private const long StallMicros = 5_000_000;
    private const long TrendMicros = 20_000_000;

    private readonly LagTrend _trend = new();
    private ArchiveSources _sources = ArchiveSources.None;
    private string? _followed;
    private Delivery _state;
    private long _observedAtMicros = clock.MonotonicMicros;

    // A clock that stands still while the recorder waits for the upstream, since its archive is not to blame then.
    private long _blamedMicros;

    // What this archive had when the source last brought a message or was level, by that clock.
    private (ulong EndsTotal, long AtMicros) _delivered;

    private enum Delivery
    {
        /// <summary>The source has what the cluster has.</summary>
        Level,

        /// <summary>It is behind, and is waited for.</summary>
        Behind,

        /// <summary>It has stalled or kept losing ground, and is passed over until it is level.</summary>
        Failing,
    }

    /// <summary>Takes what the recorder knows.</summary>
    public void Observe(ArchiveSources sources)
    {
        long now = clock.MonotonicMicros;
        if (sources.Upstream is null || sources is { HearsReplica: true, IsUpstreamLogBehind: false })
            _blamedMicros += now - _observedAtMicros;
        _observedAtMicros = now;
        _sources = sources;
        if (sources.Near is not [var followed, ..] || followed == _followed)
            return;
        _followed = followed;
        _state = Delivery.Level;
    }

    /// <summary>A source has sent a catalog, or its status.</summary>
    public void Note(string source, TopicCatalog status)
    {
        if (source != _followed)
            return;
        if (!status.IsCutOff)
            _state = Delivery.Level;
        else if (_state == Delivery.Level)
            BecomeBehind();
        else if (_state == Delivery.Behind && IsFailing(status))
            _state = Delivery.Failing;
    }

    /// <summary>Whether a source is the upstream, and is waited for although it is behind.</summary>
    public bool IsCatchingUp(string source) =>
        source == _sources.Upstream && _state == Delivery.Behind && _sources.HearsReplica;

    public bool IsUsable(string source, bool isCutOff) => source == _followed ? _state != Delivery.Failing : !isCutOff;

    private void BecomeBehind()
    {
        Check.That(_state == Delivery.Level, "a source that has failed gets no new wait before it is level");
        _state = Delivery.Behind;
        _delivered = (archive.EndsTotal, _blamedMicros);
        _trend.Reset();
    }

    private bool IsFailing(TopicCatalog status)
    {
        Check.That(_state == Delivery.Behind, "only while a source is waited for do new messages come from it");
        if (archive.EndsTotal != _delivered.EndsTotal)
            _delivered = (archive.EndsTotal, _blamedMicros);
        bool losesGround = _trend.KeepsGrowing(status.Uncopied, TrendMicros, _blamedMicros);
        return losesGround || _blamedMicros - _delivered.AtMicros >= StallMicros;
    }
}
