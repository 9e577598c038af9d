using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>The messages that a Logger has archived.</summary>
internal sealed class ArchivePages(LoggerView view) : ITopicPages, IDisposable
{
    // Reads block on the disk, so the others wait here and not on threads of the pool.
    private readonly SemaphoreSlim _turn = new(1);

    public bool MayLag => true;

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) =>
        InTurnAsync(() => view.DescribeTopic(topic), cancellation);

    public ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation) =>
        InTurnAsync(() => view.FetchTopic(topic, fetch), cancellation);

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
