using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>The messages that a Logger has archived: in the record with a name, or in all.</summary>
internal sealed class ArchivePages(LoggerView view, string? record = null) : ITopicPages, IDisposable
{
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

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) =>
        InTurnAsync(() => view.DescribeTopic(topic, record), cancellation);

    public ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation) =>
        InTurnAsync(() => view.FetchTopic(topic, fetch, record), cancellation);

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
