using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>A Logger's own recording, for its HTTP port. It asks no replica, so it works without its cluster.</summary>
internal sealed class RecordedPastServers(LoggerView view) : IPastServers
{
    // A question without an end is answered as of a moment that is at most this old.
    private static readonly TimeSpan AgeMax = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    public TimeProvider Time => TimeProvider.System;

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

    public async ValueTask<PastSources> OpenAsync(
        ShardGroup? group, byte[] key, Moment? until, CancellationToken cancellation)
    {
        for (long start = Stopwatch.GetTimestamp(); ; await Task.Delay(Pause, cancellation).ConfigureAwait(false))
        {
            RecordedLog? record = view.Records is [var only] ? only : null;
            // The age comes first: it holds only for an extent that is read after it.
            TimeSpan? age = record?.Past?.Age;
            LogExtent? extent = record?.View.Extent;
            if (record?.Past is { } past && extent is not null && Reaches(extent.Limit, age, until))
            {
                PastSource[] sources = [new("this Logger", (query, _) => AskAsync(past, query))];
                return new PastSources(extent.ClusterId, extent.Limit.Index.Value, sources, Time)
                {
                    Patience = Patience,
                    RefusesMoves = true,
                };
            }
            if (Stopwatch.GetElapsedTime(start) >= Patience)
                throw Behind(extent);
        }
    }

    private static bool Reaches(in RecordHeader last, TimeSpan? age, Moment? until) => until switch
    {
        null => age <= AgeMax,
        { Index: { } index } => last.Index.Value >= index,
        _ => last.TimeMicros >= until.TimeMicros || DateTimeOffset.UtcNow - age >= until.Time,
    };

    private static PastException Behind(LogExtent? extent) => extent is null
        ? new(PastError.Unavailable, "this Logger has no record yet", "Try again later, or ask a replica")
        : new(
            PastError.Unavailable,
            $"the record of this Logger ends at index {extent.Limit.Index}, {Moment.TextOf(extent.Limit.TimeMicros)}, "
                + "and it does not know what came later",
            "Let the question end at that index, or ask a replica");

    private static async ValueTask<ClientResult> AskAsync(RecordedPast past, byte[] query)
    {
        Response response = await past.AnswerAsync(query).ConfigureAwait(false);
        return new ClientResult(response.Code, response.Payload.Memory, 0, response.Message, response.Cure);
    }
}
