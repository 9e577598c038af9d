using System.Collections.Concurrent;
using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// The messages that a Logger has archived: in the record with a name, or in all. While the Logger hears its cluster, a
/// partition ends where the cluster's does, and its readers wait for what is not copied yet.
/// </summary>
internal sealed class ArchivePages(LoggerView view, string? record = null) : ITopicPages
{
    private const string NotListed = "the Logger has not listed its bucket yet";

    // At the limit all are forgotten. Readers that are under way keep theirs.
    private const int SourcesMax = 16_384;

    // Shorter than the five seconds after which Kafka's tools give up a lookup.
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(4);

    // The Logger's source may itself be this far behind the server from which a reader knows an offset or a topic.
    private static readonly TimeSpan SourceLag = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LookupPause = TimeSpan.FromMilliseconds(100);

    // One for each topic that has been read, so that its readers share its descriptions.
    private readonly ConcurrentDictionary<string, ArchiveSource> _sources = [];

    public bool IsArchive => true;

    /// <summary>Whether a topic that is not found is really not here.</summary>
    public bool IsLoaded => view.Archives(record).Any() && view.Archives(record).All(topics => topics.IsLoaded);

    private bool HasBucket => view.Archives(record).Any(topics => topics.HasOldMessages);

    /// <summary>The newest topic of each name, as far as it is copied.</summary>
    public TopicInfo[] List() =>
    [
        .. view.Archives(record).SelectMany(topics => topics.List()).OrderByDescending(topic => topic.Id)
            .DistinctBy(topic => topic.Name).OrderBy(topic => topic.Name, StringComparer.Ordinal),
    ];

    /// <summary>A topic as far as it is copied; null if there is none.</summary>
    public TopicInfo? Describe(string topic)
    {
        bool awaitsListing = view.Archives(record).Any(topics => topics.AwaitsListing);
        if (view.DescribeTopic(topic, record) is not { } info)
            return awaitsListing ? throw TopicException.Unavailable(NotListed) : null;
        // Another Logger may have uploaded earlier messages since the last listing.
        foreach (PartitionInfo range in info.Partitions)
            range.First = HasBucket ? 0 : Math.Min(range.First, LatestStartOf(info, range));
        return info;
    }

    /// <summary>A topic as readers see it at this moment.</summary>
    public TopicLookup LookUp(string topic)
    {
        // The doubt comes first. Otherwise the first catalog could arrive after the description, and vouch for it.
        ArchiveDoubt? doubt = DoubtAbout(topic);
        if (Describe(topic) is not { } info)
            return new TopicLookup(null, doubt);
        if (doubt == ArchiveDoubt.Diverged)
            throw doubt.ToException();
        if (doubt is not null)
            return new TopicLookup(info, doubt);
        foreach (PartitionInfo range in info.Partitions)
            range.End += range.Uncopied;
        return new TopicLookup(info);
    }

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) => new(LookUp(topic).Topic);

    public async ValueTask<TopicLookup> FindCurrentAsync(
        string topic, Func<TopicInfo?, bool> isPlausible, CancellationToken cancellation)
    {
        long start = Stopwatch.GetTimestamp();
        // This ends, because an archive that hears nothing for some seconds is cut off.
        while (true)
        {
            TimeSpan waited = Stopwatch.GetElapsedTime(start);
            bool isConfirmed = waited > SourceLag && HasHeardWithin(topic, waited - SourceLag);
            TopicLookup found = LookUp(topic);
            bool isFinal = found.Doubt is null
                ? isConfirmed || isPlausible(found.Topic)
                : !found.Doubt.IsSettling || waited >= SettleTime;
            if (isFinal)
                return found;
            await view.ArchiveChanges.NextChange(topic).WaitAsync(LookupPause, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
        }
    }

    public async ValueTask<MessageCut> FindCutAsync(
        string topic, Moment moment, bool isEnd, CancellationToken cancellation)
    {
        DateTimeOffset time = moment.Time ?? DateTimeOffset.UtcNow;
        // A Logger that does not have the topic says so later, with its doubts.
        ArchiveReads? archive = HolderOf(topic);
        if (view.Records.FirstOrDefault(one => archive is null || one.Topics == archive) is not { } holder)
            throw ArchiveDoubt.Starting.ToException();
        MessageCut cut;
        try
        {
            PastSources log = await RecordedPastServers.OpenAsync(holder, cancellation).ConfigureAwait(false);
            cut = await new MomentResolver(log, cancellation).FindCutAsync(moment).ConfigureAwait(false);
        }
        catch (PastException error) when (error.Error == PastError.NotKept)
        {
            cut = MomentResolver.CutBeforeLog(moment, error);
        }
        catch (PastException error) when (error.Error == PastError.Unavailable && !isEnd)
        {
            // It serves its history without its cluster, and each page says what it may lack.
            return new MessageCut(moment.TimeMicros, moment.TimeMicros);
        }
        if (isEnd && archive is not null)
            await AwaitMessagesAsync(archive, topic, time, cancellation).ConfigureAwait(false);
        return cut;
    }

    public ArchiveDoubt? DoubtAbout(string topic)
    {
        if (HolderOf(topic) is { } holder)
            return DoubtOf(holder, topic);
        ArchiveDoubt? doubt = DoubtAboutList();
        // A topic whose shard is recorded here will appear as soon as it is created, so a reader may wait for it.
        if (doubt == ArchiveDoubt.OtherShards && view.Archives(record).Any(one => one.Freshness().MayHold(topic)))
            return null;
        return doubt;
    }

    /// <summary>Why the cluster or store may have topics that are not listed here; null if it has none.</summary>
    public ArchiveDoubt? DoubtAboutList()
    {
        ArchiveReads[] archives = [.. view.Archives(record)];
        if (archives.Length == 0)
            return ArchiveDoubt.Starting with { IsSettling = true };
        if (archives.Select(archive => DoubtOf(archive, null)).FirstOrDefault(one => one is not null) is { } doubt)
            return doubt;
        bool lacksShard = archives.SelectMany(archive => archive.Shards.Others)
            .Except(archives.Select(archive => archive.Shards.Own)).Any();
        return lacksShard ? ArchiveDoubt.OtherShards : null;
    }

    public async ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation)
    {
        ulong latest = LatestStartOf(topic, topic.Partitions[partition]);
        if (!HasBucket || latest == 0)
            return topic.Partitions[partition].First;
        ReadResult gap = await Open(topic.Name).FindFirstAsync(topic.Id, partition, cancellation).ConfigureAwait(false);
        return Math.Min(latest, gap.GapEnd ?? throw TopicException.Unavailable(NotListed));
    }

    public TieredPartition Open(string topic) => new(_sources.GetValueOrDefault(topic) ?? AddSource(topic));

    // Any message of a compacted topic may be the newest of its key, so its readers must meet a gap if the archive
    // begins later than the replicas do.
    private static ulong LatestStartOf(TopicInfo topic, PartitionInfo range) =>
        topic.Compacted ? range.TableFirst : ulong.MaxValue;

    private static ArchiveDoubt? DoubtOf(ArchiveReads archive, string? topic)
    {
        ArchiveFreshness freshness = archive.Freshness();
        if (freshness.State == ArchiveState.Current)
            return null;
        if (freshness.State == ArchiveState.Diverged)
            return ArchiveDoubt.Diverged;
        bool hasAllItKnows = topic is null || archive.Describe(topic)?.Partitions.All(one => one.Uncopied == 0) == true;
        long? ageMicros = hasAllItKnows ? freshness.SilenceMicros ?? freshness.AgeMicros : freshness.AgeMicros;
        ArchiveDoubt doubt = freshness.State == ArchiveState.Starting ? ArchiveDoubt.Starting : ArchiveDoubt.CutOff;
        return doubt with
        {
            Age = ageMicros is { } micros ? TimeSpan.FromMicroseconds(micros) : null,
            IsSettling = freshness.IsSettling,
        };
    }

    // Messages come apart from the log. Once the archive has heard the ends of the topic some time after a moment, its
    // readers wait for all messages before that.
    private static async Task AwaitMessagesAsync(
        ArchiveReads archive, string topic, DateTimeOffset time, CancellationToken cancellation)
    {
        long start = Stopwatch.GetTimestamp();
        TimeSpan ago = TimeSpan.FromTicks(Math.Max(0, (DateTimeOffset.UtcNow - time).Ticks));
        // This ends, because an archive that hears nothing for some seconds is cut off.
        while (true)
        {
            ArchiveDoubt? doubt = DoubtOf(archive, topic);
            TimeSpan silence = TimeSpan.FromMicroseconds(archive.Freshness().SilenceMicros ?? 0);
            TimeSpan waited = Stopwatch.GetElapsedTime(start);
            if ((doubt is null ? silence : doubt.Age) < ago + waited - SourceLag)
                return;
            if (doubt is not null && (!doubt.IsSettling || waited >= SettleTime))
                throw doubt.ToException();
            await Task.Delay(LookupPause, cancellation).ConfigureAwait(false);
        }
    }

    private ArchiveSource AddSource(string topic)
    {
        if (_sources.Count >= SourcesMax)
            _sources.Clear();
        return _sources.GetOrAdd(topic, new ArchiveSource(view, record, topic));
    }

    private ArchiveReads? HolderOf(string topic) => view.Archives(record)
        .Select(archive => (Archive: archive, Id: archive.IdOf(topic, 0))).Where(found => found.Id != 0)
        .OrderByDescending(found => found.Id).FirstOrDefault().Archive;

    private bool HasHeardWithin(string topic, TimeSpan time)
    {
        IEnumerable<ArchiveReads> archives = HolderOf(topic) is { } own ? [own] : view.Archives(record);
        return archives.All(archive => (archive.Freshness().SilenceMicros ?? 0) < time.TotalMicroseconds);
    }
}
