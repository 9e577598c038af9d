using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Raft;

namespace Chorus.Common.Client;

/// <summary>
/// Hears the heartbeats of all feeds of a <see cref="KeyWatch"/>, to tell whether its own feed is current. Owned by one
/// thread.
/// </summary>
internal sealed class FeedSurvey : IDisposable
{
    private const long WorkMicros = 50_000;
    private const long SilenceMicros = 1_000_000;
    private const long OtherClusterMicros = 2_000_000;

    private readonly Guid _clusterId;
    private readonly ZmqFeedInlet _inlet;
    private readonly SystemClock _clock = new();
    private readonly Outage _outage = new();
    private readonly Dictionary<string, Heard> _feeds = [];
    private long _workMicros;
    private long _advancedMicros = long.MinValue / 2;
    private LogIndex _commit;
    private (long Micros, LogIndex Newer, LogIndex Older) _sample;

    public FeedSurvey(ZmqContext context, Guid clusterId, IEnumerable<string> feeds)
    {
        (_clusterId, _inlet) = (clusterId, new ZmqFeedInlet(context));
        foreach (string feed in feeds)
        {
            _feeds[feed] = new Heard(default, long.MinValue / 2);
            _inlet.Follow(feed, FeedInterest.Heartbeats);
        }
    }

    /// <summary>Takes the heartbeats that have arrived.</summary>
    public void Work()
    {
        long now = _clock.MonotonicMicros;
        if (now < _workMicros)
            return;
        _workMicros = now + WorkMicros;
        while (_inlet.TryReceive(out FeedMessage message))
        {
            if (!FeedHeader.TryDecode(message.Header, out FeedHeader header))
                continue;
            _feeds[message.Source] = new Heard(header, now);
            if (header.ClusterId == _clusterId && header.Commit > _commit)
                (_commit, _advancedMicros) = (header.Commit, now);
        }
        if (now - _sample.Micros >= SilenceMicros)
            _sample = (now, _commit, _sample.Newer);
        _outage.Note(Examine(now), now);
    }

    /// <summary>Whether a feed lacks what another one had a second ago, and that other one is still heard.</summary>
    public bool IsBehind(string feed) => _feeds[feed].Header.Commit < _sample.Older
        && Recent(_clock.MonotonicMicros).Any(
            header => header.ClusterId == _clusterId && header.Commit >= _sample.Older);

    /// <summary>The outage, if it has lasted so long.</summary>
    /// <exception cref="WrongClusterException">The feeds belong to another cluster.</exception>
    public ChangesUnavailableException? Judge(TimeSpan after)
    {
        if (_outage.Obstacle is not { } obstacle)
            return null;
        bool isDue = _outage.Micros >= after.TotalMicroseconds;
        if (obstacle.IsOtherLog && _outage.KindMicros >= OtherClusterMicros
            && (isDue || Recent(_clock.MonotonicMicros).Count() == _feeds.Count))
            throw new WrongClusterException(_clusterId, obstacle.Why);
        return isDue ? _outage.Reported ??= new ChangesUnavailableException(obstacle.Why, obstacle.Cure) : null;
    }

    public void Dispose() => _inlet.Dispose();

    private IEnumerable<FeedHeader> Recent(long nowMicros) =>
        _feeds.Values.Where(heard => nowMicros - heard.Micros <= SilenceMicros).Select(heard => heard.Header);

    private Obstacle? Examine(long nowMicros)
    {
        FeedHeader[] recent = [.. Recent(nowMicros)];
        if (nowMicros - _advancedMicros <= SilenceMicros
            || recent.Any(header => header.ClusterId == _clusterId && header.Role == FeedRole.Leader))
            return null;
        string feeds = string.Join(", ", _feeds.Keys);
        if (recent.Length == 0)
            return new Obstacle($"nothing is received from {feeds}", SubscriptionDiagnosis.UnreachableCure);
        if (recent.All(header => header.ClusterId != _clusterId))
        {
            return new Obstacle(
                $"the feeds publish cluster {recent[0].ClusterId}, not {_clusterId}: the cluster was restored or "
                    + "replaced, or the addresses are wrong",
                WrongClusterException.Cure)
            { IsOtherLog = true };
        }
        return new Obstacle(
            $"no leader is reachable through {feeds}, so changes may be missing",
            "Check that a majority of the replicas is running, and that the feeds of all of them are named and "
                + "reachable");
    }

    private readonly record struct Heard(FeedHeader Header, long Micros);
}
