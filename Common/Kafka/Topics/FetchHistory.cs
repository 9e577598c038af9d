using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;

namespace Chorus.Kafka.Topics;

/// <summary>What the fetches of a connection leave for the next one.</summary>
internal sealed class FetchHistory(RecentTopics recent)
{
    private static readonly TimeSpan AheadTime = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<(string, uint), Ahead> _ahead = [];

    /// <summary>The topics of the last fetch.</summary>
    public Dictionary<(string, Guid), FetchTopic> Topics { get; } = [];

    /// <summary>Shared with the other connections.</summary>
    public RecentTopics Recent => recent;

    /// <summary>Since when the waits for a topic have met a source that is silent or behind.</summary>
    public Dictionary<string, long> StalledSinceMs { get; } = [];

    public FetchPositions Positions { get; } = new();

    public uint Turn { get; set; }

    /// <summary>Whether the client is known to have a long backlog.</summary>
    public bool IsReadingAhead => !_ahead.IsEmpty;

    /// <summary>Reads a page while the client works on the one before. It is kept for a second.</summary>
    public async Task ReadAheadAsync(string topic, TopicFetch fetch, Func<Task<ReadResult>> read, MemoryBudget budget)
    {
        if (budget.UsedBytes + fetch.BytesMax > budget.BytesMax / 2)
            return;
        budget.Take(fetch.BytesMax);
        Ahead ahead = _ahead[(topic, fetch.Partition)] = new(fetch, read(), new());
        await ((Task)ahead.Page).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Task.WhenAny(ahead.Taken.Task, Task.Delay(AheadTime)).ConfigureAwait(false);
        _ahead.TryRemove(new((topic, fetch.Partition), ahead));
        budget.Release(fetch.BytesMax);
    }

    /// <summary>The page that was read ahead for a fetch; null if there is none.</summary>
    public Task<ReadResult>? TakeAhead(string topic, TopicFetch fetch)
    {
        if (!_ahead.TryRemove((topic, fetch.Partition), out Ahead? ahead))
            return null;
        ahead.Taken.SetResult();
        return (ahead.Fetch.TopicId, ahead.Fetch.Offset) == (fetch.TopicId, fetch.Offset) ? ahead.Page : null;
    }

    private sealed record Ahead(TopicFetch Fetch, Task<ReadResult> Page, TaskCompletionSource Taken);
}
