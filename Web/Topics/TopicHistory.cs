using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>A replica's way to the trimmed messages of one topic, and where they begin. Thread-safe.</summary>
internal sealed class TopicHistory(ulong id, LoggerReads loggers)
{
    private readonly BucketWait _bucket = new(() => Environment.TickCount64);

    /// <summary>The id of the topic.</summary>
    public ulong Id => id;

    /// <summary>As <see cref="LoggerReads.FindFirstAsync"/>, but it waits briefly for a listing.</summary>
    public ValueTask<LoggerAnswer> FindFirstAsync(uint partition, ulong trimmedUntil, CancellationToken cancellation)
    {
        var fetch = new TopicFetch { TopicId = id, Partition = partition };
        return _bucket.AskAsync(() => loggers.FindFirstAsync(fetch, trimmedUntil, cancellation), cancellation);
    }

    /// <summary>As <see cref="LoggerReads.FetchAsync"/>, but it waits briefly for a download.</summary>
    public async ValueTask<LoggerAnswer> FetchAsync(
        TopicFetch fetch, ulong trimmedUntil, CancellationToken cancellation)
    {
        if (await loggers.BeginsAtReplicasAsync(fetch, trimmedUntil, cancellation).ConfigureAwait(false))
            return new LoggerAnswer { GoneUntil = trimmedUntil };
        return await _bucket.AskAsync(() => loggers.FetchAsync(fetch, trimmedUntil, cancellation), cancellation)
            .ConfigureAwait(false);
    }
}
