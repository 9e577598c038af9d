using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Lets the readers of a topic's partitions share one waiting fetch. A partition joins it after a whole wait without
/// messages, and leaves it with the next message: a server cannot change a fetch that waits, so a busy partition would
/// end the wait of all others each time. Thread-safe.
/// </summary>
internal sealed class IdlePartitions(IPageSource source, TimeProvider time) : IPageSource
{
    private readonly Dictionary<uint, TopicFetch> _idle = [];

    // Those that were idle when the shared fetch began.
    private Dictionary<uint, TopicFetch> _covered = [];
    private Task<ReadResult>? _shared;

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        long untilMs = time.NowMs() + fetch.WaitMs;
        while (Join(fetch) is { } shared)
        {
            ReadResult all = await shared.WaitAsync(cancellation).ConfigureAwait(false);
            if (all.All.FirstOrDefault(one => one.Partition == fetch.Partition) is { } own)
                return own;
            if (all.Outcome is ReadOutcome.AtEnd or ReadOutcome.TopicGone || all.Cause == WaitCause.Silent)
                return all with { Partition = fetch.Partition, Offset = fetch.Offset, Next = fetch.Offset, End = 0 };
            if (time.NowMs() >= untilMs)
                return new ReadResult(ReadOutcome.AtEnd, fetch.Partition, fetch.Offset);
        }
        ReadResult alone = await source.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        if (fetch.WaitMs > 0 && alone.Outcome == ReadOutcome.AtEnd)
        {
            lock (_idle)
                _idle[fetch.Partition] = fetch.Clone();
        }
        return alone;
    }

    // Null if the reader must ask alone.
    private Task<ReadResult>? Join(TopicFetch fetch)
    {
        lock (_idle)
        {
            if (_shared is { IsCompleted: true })
            {
                IEnumerable<ReadResult> results = _shared.IsCompletedSuccessfully ? _shared.Result.All : [];
                foreach (ReadResult news in results.Where(one => one.Outcome != ReadOutcome.AtEnd))
                    _idle.Remove(news.Partition);
                _shared = null;
            }
            if (_shared is null && fetch.Equals(_idle.GetValueOrDefault(fetch.Partition)))
            {
                _covered = _idle.Where(entry => entry.Value.TopicId == fetch.TopicId).ToDictionary();
                TopicFetch all = fetch.At([.. _covered.Values.Select(one => (one.Partition, one.Offset))]);
                _shared = source.ReadAsync(all, CancellationToken.None).AsTask();
            }
            return fetch.Equals(_covered.GetValueOrDefault(fetch.Partition)) ? _shared : null;
        }
    }
}
