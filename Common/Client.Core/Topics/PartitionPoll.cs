namespace Chorus.Common.Client;

/// <summary>
/// Keeps one fetch under way for each of some partitions, and hands out the pages as they arrive. The next page of a
/// partition is fetched while its last one is used: a reader that stops holds two pages of each, beside
/// <see cref="PagesAhead"/>.
/// </summary>
internal sealed class PartitionPoll(CancellationToken cancellation) : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
    private readonly List<(PartitionReader Reader, Task<List<StoredMessage>> Page)> _polls = [];

    /// <summary>The number of partitions.</summary>
    public int Count => _polls.Count;

    /// <summary>Begins to fetch the next page of a partition.</summary>
    public void Add(PartitionReader reader) => _polls.Add((reader, reader.ReadAsync(_stop.Token)));

    /// <summary>Gives up on the partitions that meet a condition.</summary>
    public void Remove(Func<PartitionReader, bool> isGone)
    {
        foreach ((PartitionReader _, Task page) in _polls.Where(poll => isGone(poll.Reader)))
            _ = page.ContinueWith(static ended => ended.Exception, TaskScheduler.Default);
        _polls.RemoveAll(poll => isGone(poll.Reader));
    }

    /// <summary>Takes the partition whose page has waited longest; the caller adds it again to go on.</summary>
    /// <param name="interruption">Ends the wait with null.</param>
    public async ValueTask<(PartitionReader Reader, List<StoredMessage> Page)?> NextAsync(Task? interruption = null)
    {
        if (!_polls.Exists(poll => poll.Page.IsCompleted))
        {
            IEnumerable<Task> pages = _polls.Select(poll => poll.Page);
            await Task.WhenAny(interruption is null ? pages : pages.Append(interruption)).WaitAsync(cancellation)
                .ConfigureAwait(false);
        }
        if (_polls.FindIndex(poll => poll.Page.IsCompleted) is not (>= 0 and var at))
            return null;
        (PartitionReader reader, Task<List<StoredMessage>> page) = _polls[at];
        _polls.RemoveAt(at);
        return (reader, await page.ConfigureAwait(false));
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        Remove(_ => true);
    }
}
