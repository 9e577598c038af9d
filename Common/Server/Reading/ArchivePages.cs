using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>The messages that a Logger has archived: in the record with a name, or in all.</summary>
internal sealed class ArchivePages(LoggerView view, string? record = null) : ITopicPages, IDisposable
{
    // How long a reader waits for messages that are being downloaded, before it gets an error and asks again.
    private const int DownloadMs = 3_000;
    private const string NotListed = "the Logger has not listed its bucket yet";

    // Reads block on the disk, so the others wait here and not on threads of the pool.
    private readonly SemaphoreSlim _turn = new(1);

    // One for each topic that has been read, so that its readers share its descriptions.
    private readonly ConcurrentDictionary<string, SplitSource> _sources = [];

    public bool IsArchive => true;

    /// <summary>Whether a topic that is not found is really not here.</summary>
    public bool IsLoaded => view.Archives(record).Any() && view.Archives(record).All(topics => topics.IsLoaded);

    private bool HasBucket => view.Archives(record).Any(topics => topics.HasOldMessages);

    /// <summary>The newest topic of each name.</summary>
    public ValueTask<TopicInfo[]> ListAsync(CancellationToken cancellation) => InTurnAsync(
        () => view.Archives(record).SelectMany(topics => topics.List()).OrderByDescending(topic => topic.Id)
            .DistinctBy(topic => topic.Name).OrderBy(topic => topic.Name, StringComparer.Ordinal).ToArray(),
        cancellation);

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        bool awaitsListing = view.Archives(record).Any(topics => topics.AwaitsListing);
        TopicInfo? info =
            await InTurnAsync(() => view.DescribeTopic(topic, record), cancellation).ConfigureAwait(false);
        if (info is null)
            return awaitsListing ? throw TopicException.Unavailable(NotListed) : null;
        // Another Logger may have uploaded earlier messages since the last listing.
        foreach (PartitionInfo range in info.Partitions)
            range.First = HasBucket ? 0 : Math.Min(range.First, LatestStartOf(info, range));
        return info;
    }

    public async ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation)
    {
        ulong latest = LatestStartOf(topic, topic.Partitions[partition]);
        if (!HasBucket || latest == 0)
            return topic.Partitions[partition].First;
        ReadResult gap = await Open(topic.Name).FindFirstAsync(topic.Id, partition, cancellation).ConfigureAwait(false);
        return Math.Min(latest, gap.GapEnd ?? throw TopicException.Unavailable(NotListed));
    }

    public TieredPartition Open(string topic) => new(_sources.GetOrAdd(topic, _ => new SplitSource(
        (fetch, token) => FetchAsync(topic, fetch, token), () => FindAsync(topic, default), TimeProvider.System)
    {
        NextChange = view.ArchiveChanges.NextChange,
    }));

    // Any message of a compacted topic may be the newest of its key, so its readers must meet a gap if the archive
    // begins later than the replicas do.
    private static ulong LatestStartOf(TopicInfo topic, PartitionInfo range) =>
        topic.Compacted ? range.TableFirst : ulong.MaxValue;

    private async ValueTask<ReadResult> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation)
    {
        long untilMs = Environment.TickCount64 + DownloadMs;
        while (true)
        {
            List<Task> downloads = [];
            FetchedPage page = await InTurnAsync(() => view.FetchTopic(topic, fetch, record, downloads), cancellation)
                .ConfigureAwait(false);
            long leftMs = untilMs - Environment.TickCount64;
            if (downloads.Count == 0 || leftMs <= 0)
                return ReadResult.Of(fetch, page);
            await downloads[0].WaitAsync(TimeSpan.FromMilliseconds(leftMs), cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    public void Dispose() => _turn.Dispose();

    private async ValueTask<T> InTurnAsync<T>(Func<T> read, CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            return read();
        }
        finally
        {
            _turn.Release();
        }
    }
}
