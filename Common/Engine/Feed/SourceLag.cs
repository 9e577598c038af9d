using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>Decides whether the source that a subscriber follows is so far behind that it must be left.</summary>
/// <remarks>
/// A source looks behind if it lacks what others had a second ago. That alone is no reason to leave it. The followed
/// source also looks so when its records queue on a thin link, because its heartbeats wait behind them while those of
/// the others do not. Another source would send the same records over the same link again. So a source that delivers
/// is left only if it answers that it is behind, or if the lag keeps growing. A named upstream is judged by an
/// <see cref="UpstreamWatch"/>. Any other preferred source is left as soon as it looks behind.
/// </remarks>
internal sealed class SourceLag(CommitProbe probe, FollowerCounters counters)
{
    private const long TrendMicros = 20_000_000;

    // An eighth of the log that replicas keep by default.
    private const double UrgentBytes = 128 << 20;

    private readonly UpstreamWatch _upstream = new();
    private readonly LagTrend _trend = new();

    // What the followed source must have had at a time, unless it is behind.
    private (LogIndex Index, long SinceMicros)? _doubt;
    private LogIndex _position;

    /// <summary>Another source is followed from now on.</summary>
    public void Reset()
    {
        _doubt = null;
        _trend.Reset();
    }

    /// <param name="chosen">The followed source.</param>
    /// <param name="isDelivering">Whether records have come from it lately, or a part of one.</param>
    /// <param name="position">Last index that the subscriber has.</param>
    /// <param name="reference">What other sources had a while ago.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    public bool ShouldLeave(FeedSource chosen, bool isDelivering, LogIndex position, LogIndex reference, long nowMicros)
    {
        if (chosen.IsUpstream)
            return _upstream.ShouldLeave(ProgressOf(chosen, position, reference), nowMicros);
        if (chosen.Commit >= reference)
        {
            Reset();
            return false;
        }
        if (!isDelivering || chosen.Who.IsPreferred)
            return true;
        _doubt ??= (reference, nowMicros);
        if (chosen.Answer is { } answer && answer.AskedAtMicros >= _doubt.Value.SinceMicros)
        {
            if (answer.LastIndex < _doubt.Value.Index)
                return true;
            _doubt = (reference, nowMicros);
        }
        probe.Ask(chosen, nowMicros);
        // The lag also grows while one long record arrives. Leaving before its end would throw the first part away.
        bool hasAdvanced = position != _position;
        _position = position;
        return _trend.KeepsGrowing(reference - chosen.Commit, TrendMicros, nowMicros) && hasAdvanced;
    }

    /// <summary>Whether to go back from the followed source to the named upstream.</summary>
    public bool ShouldReturn(
        FeedSource upstream, FeedSource chosen, LogIndex position, LogIndex reference, long nowMicros)
    {
        UpstreamProgress progress = ProgressOf(upstream, position, reference);
        if (progress.Lag > 0)
        {
            probe.Ask(chosen, nowMicros);
            probe.Ask(upstream, nowMicros);
        }
        // With a single replica, no heartbeat shows how long its own feed has become.
        LogIndex end = LogIndex.Max(reference, chosen.Answer?.LastIndex ?? default);
        return _upstream.ShouldReturn(progress with { OwnLag = Distance(position, end) }, nowMicros);
    }

    private static ulong Distance(LogIndex from, LogIndex until) => until > from ? until - from : 0;

    private UpstreamProgress ProgressOf(FeedSource upstream, LogIndex position, LogIndex reference)
    {
        ulong lag = Distance(upstream.Commit, reference);
        double recordBytes = (double)counters.Bytes / Math.Max(1, counters.Records);
        return new UpstreamProgress
        {
            Position = upstream.Commit.Value,
            Lag = lag,
            OwnPosition = position.Value,
            OwnLag = Distance(position, reference),
            HasNews = upstream.Commit > position,
            ReceivedAtMicros = upstream.Commit == position ? upstream.Answer?.ReceivedAtMicros : null,
            IsUrgent = lag * recordBytes > UrgentBytes,
        };
    }
}
