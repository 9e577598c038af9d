using System.Collections.Concurrent;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>
/// What the fetches of a port have lately looked up, so that one lookup of a topic serves all its idle consumers.
/// Thread-safe.
/// </summary>
internal sealed class RecentTopics
{
    // Deleted topics would stay for ever, so all are forgotten from time to time.
    private const long ForgetMs = 60_000;

    private readonly ConcurrentDictionary<(string Name, ulong Id), FoundTopic> _topics = [];
    private long _forgottenAtMs;

    /// <summary>The latest lookup of a topic that the caller has found before, and thus has the rights for.</summary>
    public FoundTopic LatestOf(TopicInfo known)
    {
        FoundTopic latest = _topics.GetValueOrDefault((known.Name, known.Id));
        // The caller's waits may have brought newer ends, and its client must not see those go back.
        for (int i = 0; i < latest.Info?.Partitions.Count; i++)
            FetchSlot.RaiseEnd(latest.Info.Partitions[i], known.Partitions[i].End);
        return latest;
    }

    public void Note(FoundTopic found)
    {
        if (found.AtMs - _forgottenAtMs >= ForgetMs)
        {
            _forgottenAtMs = found.AtMs;
            _topics.Clear();
        }
        if (found.Info is { } topic)
            _topics[(topic.Name, topic.Id)] = found;
    }
}
