using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Web;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Lets a fetch of many partitions wait by asking where its topics end. A wait for each partition delivers sooner, but
/// costs a request a second for each, which keeps the servers busy while nothing is published.
/// </summary>
internal static class EndPolling
{
    // A topic is asked about ten times a second, so polling saves nothing with few partitions of each.
    private const int TopicPartitionsMin = 16;

    /// <summary>
    /// Whether a fetch should poll. That of a single topic never does. Nor does one at a source that may lag, which
    /// says so only in its pages.
    /// </summary>
    public static bool Suits(ITopicPages source, int topics, int partitions) =>
        !source.MayLag && partitions > TopicLimits.PartitionsMax && partitions >= topics * TopicPartitionsMin;

    /// <summary>
    /// Waits until a slot has news, which raises its end, or until a topic is gone or fails. The next fetch reports
    /// that, because the history then lacks the topic.
    /// </summary>
    public static async Task WaitAsync(
        SharedFetches fetches, FetchTopic[] topics, FetchHistory history, int waitMs, CancellationToken closed)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(closed);
        ended.CancelAfter(waitMs);
        FetchTopic[] asked = Array.FindAll(topics, topic => topic.Slots.Length > 0);
        // Each on its own, so that a group that is down does not hold up the topics of the others.
        Task<TopicInfo?>[] polls = Array.ConvertAll(asked, topic => PollAsync(fetches, topic, ended.Token));
        await Task.WhenAny(polls).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        foreach ((FetchTopic topic, TopicInfo? latest) in asked.Zip(await Task.WhenAll(polls).ConfigureAwait(false)))
        {
            (string, Guid) key = (topic.Name, topic.Uuid);
            if (latest is null)
                history.Topics.Remove(key);
            else if (!ReferenceEquals(latest, topic.Found.Info))
                history.Topics[key] = (topic.Found with { Info = latest.Clone() }, Environment.TickCount64);
        }
        closed.ThrowIfCancellationRequested();
    }

    // Returns the latest description of the topic; null if it is gone or fails.
    private static async Task<TopicInfo?> PollAsync(SharedFetches fetches, FetchTopic topic, CancellationToken ended)
    {
        TopicInfo known = topic.Found.Info!;
        TopicInfo? latest = known;
        try
        {
            while (Array.TrueForAll(topic.Slots, slot => slot.IsIdle))
            {
                latest = await fetches.FindSoonAsync(known.Name).WaitAsync(ended).ConfigureAwait(false);
                if (latest is null || latest.Id != known.Id)
                    return null;
                foreach ((PartitionInfo range, PartitionInfo newer) in known.Partitions.Zip(latest.Partitions))
                    range.End = Math.Max(range.End, newer.End);
            }
            return latest;
        }
        catch (OperationCanceledException) when (ended.IsCancellationRequested)
        {
            return latest;
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            return null;
        }
    }
}
