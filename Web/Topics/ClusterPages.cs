using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>The messages of this replica; in a sharded store, also those of the other groups.</summary>
internal sealed class ClusterPages(TopicRequests requests) : ITopicPages
{
    public bool MayLag => false;

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) =>
        requests.FindAsync(topic, false, cancellation);

    public async ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation)
    {
        ClientResult result =
            await requests.Client.ReadAsync(FetchedPage.Query(topic, fetch), cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        return result.IsOk ? new FetchedPage(result.Payload) : throw new ClientException(result);
    }
}
