using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// Where the HTTP and Kafka ports get messages: the cluster, or the files of a Logger. Thread-safe. A failure is a
/// <see cref="ChorusClientException"/>.
/// </summary>
internal interface ITopicPages
{
    /// <summary>How many partitions a request looks up at a time. Each may need a listing of a bucket.</summary>
    const int PartitionsAtOnce = 8;

    /// <summary>Whether a reader may know offsets that <see cref="FindAsync"/> does not show yet.</summary>
    bool MayLag => IsArchive;

    /// <summary>Whether it is a Logger, which has the messages as they were published, and compacts nothing.</summary>
    bool IsArchive => false;

    /// <summary>Whether it is a replica at which the start of a topic is the oldest message of the Loggers.</summary>
    bool ServesHistory => false;

    /// <summary>The messages that a ticket opens. They get no trimmed ones unless history is served.</summary>
    ITopicPages ForTickets => this;

    /// <summary>
    /// The id of a topic, and the first and end offset of each partition; null if there is none. The first may be too
    /// low, if only a Logger knows it.
    /// </summary>
    ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation);

    /// <summary>
    /// The same for a reader that relies on the ends, or on the absence of the topic. A Logger may wait for news from
    /// its cluster first, and says if it has none.
    /// </summary>
    /// <param name="topic">The name.</param>
    /// <param name="isPlausible">Whether a result fits what the reader knows. A Logger checks any other again.</param>
    /// <param name="cancellation">Ends the wait.</param>
    async ValueTask<TopicLookup> FindCurrentAsync(
        string topic, Func<TopicInfo?, bool> isPlausible, CancellationToken cancellation) =>
        new(await FindAsync(topic, cancellation).ConfigureAwait(false));

    /// <summary>Finds a time or now among the messages of a topic, which need not exist.</summary>
    /// <param name="topic">The name.</param>
    /// <param name="moment">Not an index.</param>
    /// <param name="isEnd">Whether the reader relies on getting every message before it.</param>
    /// <param name="cancellation">Ends the wait.</param>
    ValueTask<MessageCut> FindCutAsync(string topic, Moment moment, bool isEnd, CancellationToken cancellation) =>
        new(new MessageCut(moment.TimeMicros, moment.TimeMicros));

    /// <summary>Why a Logger may lack a topic, or its newest messages; null if there is no reason.</summary>
    ArchiveDoubt? DoubtAbout(string topic) => null;

    /// <summary>The exact first offset of a partition of a topic from <see cref="FindAsync"/>.</summary>
    ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation) =>
        new(topic.Partitions[partition].First);

    /// <summary>
    /// A topic from <see cref="FindAsync"/> for a reader that continues at its own offsets. Its partitions begin at 0
    /// if Loggers may have what the replicas have trimmed.
    /// </summary>
    TopicInfo WithTrimmedOffsets(TopicInfo topic) => topic;

    /// <summary>A reader for one partition of a topic.</summary>
    TieredPartition Open(string topic);
}
