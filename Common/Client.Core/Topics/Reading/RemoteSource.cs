using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Reads a topic from the replica that answers a client's reads, with one request for each fetch.</summary>
internal sealed class RemoteSource(ICommandClient client, string topic, TimeProvider time) : IPageSource
{
    // How long a server before 0.7.0 is taken to stay that.
    private const long SplitMs = 30_000;

    private bool _takesMany;
    private long _splitsUntilMs = long.MinValue;

    private SplitSource Split => field ??= new SplitSource(ReadAsync, DescribeAsync, time) { IdlePauseMs = 250 };

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        bool namesMany = fetch.MorePartitions.Count > 0;
        if (namesMany && time.NowMs() < _splitsUntilMs)
            return await Split.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        // An older server would wait for the first partition alone.
        byte[] query = FetchedPage.Query(topic, namesMany && !_takesMany ? new(fetch) { WaitMs = 0 } : fetch);
        ClientResult result = await client.ReadAsync(query, cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        var read = ReadResult.Of(fetch, result);
        if (!namesMany || result.Code is not (Code.Ok or Code.BadRequest))
            return read;
        _takesMany = read.Page.Head.Position is not null;
        if (_takesMany)
            return read;
        _splitsUntilMs = time.NowMs() + SplitMs;
        return await Split.ReadAsync(fetch, cancellation).ConfigureAwait(false);
    }

    private async ValueTask<TopicInfo?> DescribeAsync() => TopicResponses
        .ListOf(await client.ReadAsync(TopicCommand.Query(topic, new TopicQuery())).ConfigureAwait(false))
        .FirstOrDefault();
}
