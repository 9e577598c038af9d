using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// A Logger's own recording, for its HTTP port. It asks the leader only about moments that the recording has not
/// passed, so it answers for the others without its cluster.
/// </summary>
internal sealed class RecordedPastServers(LoggerView view) : IPastServers
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    /// <summary>Opens one recording. It waits a moment for one that is starting.</summary>
    public static ValueTask<PastSources> OpenAsync(RecordedLog record, CancellationToken cancellation) =>
        OpenAsync(() => record, cancellation);

    public ValueTask<PastStore> FindStoreAsync(CancellationToken cancellation)
    {
        if (view.HasSeveralStores && view.Records.Count > 1)
        {
            throw new PastException(
                PastError.InvalidMoment, "this address serves several clusters",
                "Start the Logger with an address for each cluster, as in -http :18003,:18004, or ask a replica");
        }
        return view.Records.Count > 1 || view.Records.Any(record => record.Topics?.Shards.Others.Count > 0)
            ? throw PastSources.OneGroupOnly()
            : default;
    }

    public ValueTask<PastSources> OpenAsync(ShardGroup? group, byte[] key, CancellationToken cancellation) =>
        OpenAsync(() => view.Records is [var only] ? only : null, cancellation);

    private static async ValueTask<PastSources> OpenAsync(Func<RecordedLog?> find, CancellationToken cancellation)
    {
        for (long start = Stopwatch.GetTimestamp(); ; await Task.Delay(Pause, cancellation).ConfigureAwait(false))
        {
            if (find() is { Past: { } past, View.Extent: { } extent })
            {
                PastSource[] sources = [new("this Logger", (query, _) => AskAsync(past, query))];
                return new PastSources(extent.ClusterId, extent.Limit.Index.Value, sources, TimeProvider.System)
                {
                    Patience = Patience,
                    RefusesMoves = true,
                    IsEndCurrent = false,
                    AskEnd = past.AskEndAsync,
                };
            }
            if (Stopwatch.GetElapsedTime(start) >= Patience)
            {
                throw new PastException(
                    PastError.Unavailable, "this Logger has no record yet", "Try again later, or ask a replica");
            }
        }
    }

    private static async ValueTask<ClientResult> AskAsync(RecordedPast past, byte[] query)
    {
        Response response = await past.AnswerAsync(query).ConfigureAwait(false);
        return new ClientResult(response.Code, response.Payload.Memory, 0, response.Message, response.Cure);
    }
}
