using System.Collections.Concurrent;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Groups;

/// <summary>
/// What a port has lately seen of topics, so that its members do not each look them up at every heartbeat. It may be
/// outdated, and only tells them when to look for themselves. Thread-safe.
/// </summary>
internal sealed class TopicDirectory(IKafkaGroupStore store)
{
    private const long TopicMicrosMax = 1_000_000;
    private const long ListingMicrosMax = 2_000_000;
    private const long ListingPollMs = 10;

    // A pattern may have been slow only because this process was paused.
    private const long RefusalMicrosMax = 60_000_000;

    // At these limits, all are forgotten.
    private const int TopicsMax = 65_536;
    private const int PatternsMax = 256;

    private readonly ConcurrentDictionary<string, Dated<KafkaTopic?>> _topics = [];
    private readonly ConcurrentDictionary<string, Dated<TopicPattern>> _patterns = [];
    private volatile Dated<Dictionary<string, KafkaTopic>> _listing = new([], AtMicros: 0);
    private bool _isListing;

    /// <summary>Compiles a pattern.</summary>
    public TopicPattern PatternOf(string text)
    {
        if (_patterns.TryGetValue(text, out Dated<TopicPattern>? known)
            && (known.Value.Problem is null || IsFresh(known, RefusalMicrosMax)))
            return known.Value;
        if (_patterns.Count >= PatternsMax)
            _patterns.Clear();
        var pattern = new TopicPattern(text);
        _patterns[text] = new(pattern, store.NowMicros);
        return pattern;
    }

    /// <summary>A topic, without partitions if it does not exist; null if that is unknown.</summary>
    public async Task<KafkaTopic?> FindAsync(string name, CancellationToken stop)
    {
        if (name.Length > TopicLimits.NameLengthMax)
            return null;
        if (_topics.TryGetValue(name, out Dated<KafkaTopic?>? known) && IsFresh(known, TopicMicrosMax))
            return known.Value;
        if (known is null && _topics.Count >= TopicsMax)
            _topics.Clear();
        // Meanwhile the other members go on with what was known.
        _topics[name] = new(known?.Value, store.NowMicros);
        (TopicInfo? topic, KafkaGroupError error) =
            await store.FindTopicAsync(name, group: "", ReadMode.Stale, stop).ConfigureAwait(false);
        KafkaTopic? found = null;
        if (error == KafkaGroupError.None)
            found = topic is null ? new KafkaTopic { Name = name } : JoinedTopics.EntryOf(topic);
        _topics[name] = new(found, store.NowMicros);
        return found;
    }

    /// <summary>The topics of all clusters that answer, by name. The caller must not change them.</summary>
    public async ValueTask<Dictionary<string, KafkaTopic>> ListAsync(CancellationToken stop)
    {
        while (!IsFresh(_listing, ListingMicrosMax))
        {
            if (Interlocked.Exchange(ref _isListing, true))
            {
                await store.DelayAsync(ListingPollMs, stop).ConfigureAwait(false);
                continue;
            }
            try
            {
                IReadOnlyList<TopicInfo> topics = await store.ListTopicsAsync(stop).ConfigureAwait(false);
                IEnumerable<KafkaTopic> entries = topics.DistinctBy(topic => topic.Name).Select(JoinedTopics.EntryOf);
                _listing = new(entries.ToDictionary(topic => topic.Name), store.NowMicros);
            }
            finally
            {
                Volatile.Write(ref _isListing, false);
            }
        }
        return _listing.Value;
    }

    // The wall clock may step in either direction.
    private bool IsFresh<T>(Dated<T> known, long microsMax) => Math.Abs(store.NowMicros - known.AtMicros) < microsMax;

    private sealed record Dated<T>(T Value, long AtMicros);
}
