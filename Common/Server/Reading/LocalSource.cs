using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Store;

namespace Chorus.Common.Reading;

/// <summary>Reads a topic of the replica in this process by a call. Files are read on the thread pool.</summary>
/// <remarks>All sources of a replica share the disk's turn, so that a slow disk blocks only one thread.</remarks>
internal sealed class LocalSource(TopicReads reads, string topic, SemaphoreSlim diskTurn, TimeProvider time)
    : IPageSource
{
    // For a loop that has ended, and for a disk that hangs. Then the replica counts as silent.
    private const int PatienceMs = 5_000;
    private const int SparePagesMax = 4;

    // A smaller page is copied, because its reader may never release it, and would hold a buffer of any size.
    private const int LentBytesMin = 512 << 10;

    private static readonly ConcurrentQueue<PageBuilder> SparePages = new();

    /// <summary>Continues a reader on another thread than the loop's, or than that of one that reads ahead.</summary>
    public Action<Action> Post { get; init; } = work => Task.Run(work);

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        var own = new TopicFetch(fetch) { TakesCompressed = true };
        if (TopicMutants.LocalReadsIgnoreIds)
            own.TopicId = 0;
        var answered = new TaskCompletionSource<byte[]?>();
        byte[]? payload = reads.Take(topic, own, later => Post(() => answered.SetResult(later)));
        try
        {
            var patience = TimeSpan.FromMilliseconds(fetch.WaitMs + PatienceMs);
            payload ??= await answered.Task.WaitAsync(patience, time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        }
        catch (TimeoutException)
        {
            return ReadResult.Silence(fetch);
        }
        if (payload is not null)
            return ReadResult.Of(fetch, new FetchedPage(payload));
        if (!await diskTurn.WaitAsync(PatienceMs, cancellation).ConfigureAwait(false))
            return ReadResult.Silence(fetch).WaitFor(WaitCause.Silent, "the disk of this server does not respond");
        try
        {
            PageBuilder page = SparePages.TryDequeue(out PageBuilder? spare) ? spare : new PageBuilder();
            reads.ReadFile(topic, own, page);
            if (page.Payload.Length >= LentBytesMin)
                return ReadResult.Of(fetch, new FetchedPage(page.Payload) { Release = () => Keep(page) });
            payload = page.Payload.ToArray();
            Keep(page);
            return ReadResult.Of(fetch, new FetchedPage(payload));
        }
        finally
        {
            diskTurn.Release();
        }
    }

    private static void Keep(PageBuilder page)
    {
        if (SparePages.Count < SparePagesMax)
            SparePages.Enqueue(page);
    }
}
