using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Fetches the messages of jobs. It keeps the last pages, because a fetch returns whole batches, and the next jobs are
/// mostly in the same ones. Thread-safe.
/// </summary>
internal sealed class JobPages(TopicRequests requests)
{
    private const int KeptBytesMax = 8 << 20;
    private const int KeptPagesMax = 512;
    private const int PageBytesMax = 256 << 10;
    private const int MessageOverheadBytes = 64;
    private const int FetchesMax = 3;

    // For a replica that has not applied the publish yet.
    private const uint WaitMs = 250;

    // Only an operator's trim passes a job, and that also finishes it.
    private static readonly ReadOptions Options = new() { OnGap = static _ => { } };

    private static readonly Comparer<StoredMessage> ByOffset =
        Comparer<StoredMessage>.Create(static (one, other) => one.Offset.CompareTo(other.Offset));

    private readonly Lock _lock = new();
    private readonly List<Page> _pages = [];
    private long _bytes;

    /// <summary>The message of a job; null if it is no longer kept.</summary>
    /// <param name="name">The name of its topic.</param>
    /// <param name="topic">The result of the step that has named the job.</param>
    /// <param name="job">The job.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="ChorusClientException">No server has delivered it.</exception>
    public async ValueTask<StoredMessage?> ReadAsync(
        string name, TopicResult topic, TakenJob job, CancellationToken cancellation)
    {
        JobReceipt place = job.Receipt;
        if (Find(name, topic.TopicId, place) is { } kept)
            return kept;
        long shareBytes = Math.Min(PageBytesMax, KeptBytesMax / 2 / topic.Partitions);
        // The neighbours of a retry are mostly finished, so it gets only its own batch.
        long pageBytes = job.Attempt > 1 && !topic.Fifo ? 1 : shareBytes;
        var fetch = new TopicFetch
        {
            TopicId = topic.TopicId,
            Partition = place.Partition,
            Offset = place.Offset,
            BytesMax = (uint)pageBytes,
            WaitMs = WaitMs,
        };
        var reader = new PartitionReader(name, new TopicSources(requests.Client, name), fetch, Options);
        for (int fetches = 0; fetches < FetchesMax; fetches++)
        {
            List<StoredMessage> messages;
            try
            {
                messages = await reader.ReadAsync(cancellation).ConfigureAwait(false);
            }
            catch (TopicException error) when (error.Error == TopicError.NoTopic)
            {
                // The topic may have got more partitions since the take.
                TopicInfo? found = await requests.PollAsync(name, cancellation).ConfigureAwait(false);
                if (found?.Boundaries.HasFormerId(fetch.TopicId) != true)
                    throw;
                fetch.TopicId = found.Id;
                continue;
            }
            if (reader.Gap is not null)
                return null;
            if (messages.Count == 0)
                continue;
            var page = new Page(name, messages, reader.PageBytes + (messages.Count * MessageOverheadBytes));
            Keep(topic.Fifo && page.Bytes > shareBytes ? Shorten(page, shareBytes) : page);
            return messages[0];
        }
        throw new TopicException(
            TopicError.Unavailable, $"topic {name} cannot be read: {reader.Failure ?? "the server lags"}");
    }

    // A FIFO queue goes round all its partitions. If their large batches were kept whole, each would be displaced
    // before its second message is needed. The messages are copied, because a slice would keep its batch in memory.
    private static Page Shorten(Page page, long bytesMax)
    {
        List<StoredMessage> first = [];
        int bytes = 0;
        foreach (StoredMessage message in page.Messages)
        {
            first.Add(message with { Bytes = message.Bytes.ToArray() });
            bytes += message.Bytes.Length + MessageOverheadBytes;
            if (bytes >= bytesMax)
                break;
        }
        return new Page(page.Topic, first, bytes);
    }

    private StoredMessage? Find(string name, ulong topicId, JobReceipt place)
    {
        lock (_lock)
        {
            for (int i = _pages.Count - 1; i >= 0; i--)
            {
                List<StoredMessage> messages = _pages[i].Messages;
                StoredMessage first = messages[0];
                if (first.Partition != place.Partition || first.TopicId != topicId || _pages[i].Topic != name)
                    continue;
                int at = messages.BinarySearch(first with { Offset = (long)place.Offset }, ByOffset);
                if (at >= 0)
                    return messages[at];
            }
            return null;
        }
    }

    private void Keep(Page page)
    {
        lock (_lock)
        {
            _pages.Add(page);
            _bytes += page.Bytes;
            while (_pages.Count > KeptPagesMax || (_bytes > KeptBytesMax && _pages.Count > 1))
            {
                _bytes -= _pages[0].Bytes;
                _pages.RemoveAt(0);
            }
        }
    }

    private sealed record Page(string Topic, List<StoredMessage> Messages, int Bytes);
}
