namespace Chorus.Client.Commands;

/// <summary>
/// The lines of an input whose requests are under way together. They are finished in the order of the input, and each
/// one that is finished makes room for another. For one caller at a time.
/// </summary>
/// <param name="finish">Takes the result of a line whose request has ended. If it throws, the line stays.</param>
/// <param name="stop">Ends every wait.</param>
internal sealed class LineWindow<TLine>(Func<TLine, ValueTask> finish, CancellationToken stop)
    where TLine : class
{
    private const long BytesMax = 16 << 20;

    private readonly Queue<Entry> _entries = new();
    private readonly Dictionary<string, Entry> _lastOfKey = [];
    private long _bytes;

    public int LinesMax { get; init; } = 1_000;

    /// <summary>Is called before each wait, for example to print the results so far.</summary>
    public Action? BeforeWait { get; init; }

    /// <summary>The first line that is not finished; null if there is none.</summary>
    public TLine? Oldest => _entries.TryPeek(out Entry? oldest) ? oldest.Line : null;

    /// <summary>
    /// The last line for a key that is not finished; null if there is none. A fail-over can reorder requests that are
    /// under way, so the next one for that key must wait for it.
    /// </summary>
    public TLine? LastOf(string key) => _lastOfKey.GetValueOrDefault(key)?.Line;

    /// <summary>Adds a line that has begun. Call <see cref="MakeRoomAsync"/> before it begins.</summary>
    /// <param name="line">What is needed to finish it.</param>
    /// <param name="request">Ends when it can be finished.</param>
    /// <param name="bytes">The memory that it holds.</param>
    /// <param name="key">The key that it reads or writes, if any.</param>
    public void Add(TLine line, Task request, int bytes, string? key = null)
    {
        var entry = new Entry(line, request, bytes, key);
        _entries.Enqueue(entry);
        _bytes += bytes;
        if (key is not null)
            _lastOfKey[key] = entry;
    }

    /// <summary>Finishes the lines that have ended, and more until another one fits.</summary>
    /// <param name="key">A key whose lines are finished too.</param>
    public async ValueTask MakeRoomAsync(string? key = null)
    {
        while (_entries.TryPeek(out Entry? oldest)
            && (oldest.Request.IsCompleted || _entries.Count >= LinesMax || _bytes > BytesMax
                || (key is not null && _lastOfKey.ContainsKey(key))))
            await FinishOldestAsync().ConfigureAwait(false);
    }

    public async ValueTask FinishAllAsync()
    {
        while (_entries.Count > 0)
            await FinishOldestAsync().ConfigureAwait(false);
    }

    /// <summary>Finishes lines until more input has come, because its writer may wait for their results.</summary>
    public async ValueTask FinishUntilAsync(Task input)
    {
        while (!input.IsCompleted)
        {
            Task? request = _entries.TryPeek(out Entry? oldest) ? oldest.Request : null;
            if (request is { IsCompleted: true })
            {
                await FinishOldestAsync().ConfigureAwait(false);
                continue;
            }
            BeforeWait?.Invoke();
            if (request is null)
                return;
            await Task.WhenAny(request, input).ConfigureAwait(false);
        }
    }

    private async ValueTask FinishOldestAsync()
    {
        Entry oldest = _entries.Peek();
        if (!oldest.Request.IsCompleted)
        {
            BeforeWait?.Invoke();
            await oldest.Request.WaitAsync(stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!oldest.Request.IsCompleted)
                throw new OperationCanceledException(stop);
        }
        await finish(oldest.Line).ConfigureAwait(false);
        _entries.Dequeue();
        _bytes -= oldest.Bytes;
        if (oldest.Key is { } key && ReferenceEquals(_lastOfKey[key], oldest))
            _lastOfKey.Remove(key);
    }

    private sealed record Entry(TLine Line, Task Request, int Bytes, string? Key);
}
