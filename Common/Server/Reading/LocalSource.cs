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
        var answered = new TaskCompletionSource<byte[]?>();
        if (reads.Take(topic, own, later => Post(() => answered.SetResult(later))) is { } payload)
            return ReadResult.Of(fetch, new FetchedPage(payload));
        try
        {
            // The loop, the disk's turn and the read each get their time, so a long queue wastes no read.
            var patience = TimeSpan.FromMilliseconds(fetch.WaitMs + (3 * PatienceMs));
            FetchedPage page = await ReceiveAsync(own, answered.Task, cancellation)
                .WaitAsync(patience, time, cancellation).ConfigureAwait(false);
            return ReadResult.Of(fetch, page);
        }
        catch (TimeoutException)
        {
            string silent = answered.Task.IsCompleted ? "the disk of this server" : "the server";
            return ReadResult.Silence(fetch).WaitFor(WaitCause.Silent, $"{silent} does not respond");
        }
    }

    // It never reads on the caller's thread, so the caller can give up on a file that hangs.
    private async Task<FetchedPage> ReceiveAsync(TopicFetch fetch, Task<byte[]?> answer, CancellationToken cancellation)
    {
        var patience = TimeSpan.FromMilliseconds(fetch.WaitMs + PatienceMs);
        byte[]? payload =
            await answer.WaitAsync(patience, time, cancellation).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        if (payload is not null)
            return new FetchedPage(payload);
        if (!await diskTurn.WaitAsync(PatienceMs, cancellation).ConfigureAwait(false))
            throw new TimeoutException();
        try
        {
            PageBuilder page = SparePages.TryDequeue(out PageBuilder? spare) ? spare : new PageBuilder();
            reads.ReadFile(topic, fetch, page);
            if (page.Payload.Length >= LentBytesMin)
                return new FetchedPage(page.Payload) { Release = () => Keep(page) };
            payload = page.Payload.ToArray();
            Keep(page);
            return new FetchedPage(payload);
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
