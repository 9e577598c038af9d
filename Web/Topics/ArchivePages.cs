using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>The messages that a Logger has archived: in the record with a name, or in all.</summary>
internal sealed class ArchivePages(LoggerView view, string? record = null) : ITopicPages, IDisposable
{
    // How long a reader waits for messages that are being downloaded, before it gets an error and asks again.
    private const int DownloadMs = 3_000;

    // Reads block on the disk, so the others wait here and not on threads of the pool.
    private readonly SemaphoreSlim _turn = new(1);

    public bool MayLag => true;

    /// <summary>Whether a topic that is not found is really not here.</summary>
    public bool IsLoaded => view.Archives(record).Any() && view.Archives(record).All(topics => topics.IsLoaded);

    /// <summary>The newest topic of each name.</summary>
    public ValueTask<TopicInfo[]> ListAsync(CancellationToken cancellation) => InTurnAsync(
        () => view.Archives(record).SelectMany(topics => topics.List()).OrderByDescending(topic => topic.Id)
            .DistinctBy(topic => topic.Name).OrderBy(topic => topic.Name, StringComparer.Ordinal).ToArray(),
        cancellation);

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        bool awaitsListing = view.Archives(record).Any(topics => topics.AwaitsListing);
        return await InTurnAsync(() => view.DescribeTopic(topic, record), cancellation).ConfigureAwait(false)
            ?? (awaitsListing ? throw TopicProblems.Unavailable("the Logger has not listed its bucket yet") : null);
    }

    public async ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation)
    {
        long untilMs = Environment.TickCount64 + DownloadMs;
        while (true)
        {
            List<Task> downloads = [];
            FetchedPage page = await InTurnAsync(() => view.FetchTopic(topic, fetch, record, downloads), cancellation)
                .ConfigureAwait(false);
            long leftMs = untilMs - Environment.TickCount64;
            if (downloads.Count == 0 || leftMs <= 0)
                return page;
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
