using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Reads a topic from the replica that answers a client's reads, with one request for each fetch.</summary>
internal sealed class RemoteSource(ICommandClient client, string topic) : IPageSource
{
    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        ClientResult result =
            await client.ReadAsync(FetchedPage.Query(topic, fetch), cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        return ReadResult.Of(fetch, result);
    }
}
