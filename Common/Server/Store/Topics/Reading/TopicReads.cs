using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>
/// Answers the fetches of clients and of this process: from the cache at once, from files one at a time, and at the end
/// when a batch is appended. A reader gets one response for each request, so one that stops reading costs nothing.
/// </summary>
internal sealed class TopicReads(
    ReplicaContext replica, TopicPort port, TopicState state, MessageStore store, TopicDisk disk, PageFinder finder)
{
    // Of the clients' fetches that are not answered yet. More are refused.
    private const int FetchesMax = 32_768;
    private const int PositionsMax = 1 << 20;

    // Of the pages of one round, so that thousands of readers do not delay the heartbeats. The others wait a round.
    private const int RoundBytesMax = 4 << 20;

    // Looking at a position takes about as long as copying so many bytes.
    private const int PositionBytes = 64;

    private readonly Queue<PendingFetch> _forDisk = new();
    private readonly Queue<ExtentKey> _damaged = new();
    private readonly ExtentReader _reader = new(port.Storage);
    private readonly ExtentReader _callersReader = new(port.Storage);
    private readonly PageBuilder _page = new();
    private readonly PageBuilder _diskPage = new();
    private bool _isReading;
    private int _roundBytes;
    private int _fetches;
    private int _positions;

    public FetchWaits Waits { get; } = new();

    public Guid ClusterId => replica.Options.ClusterId;

    /// <summary>Whether fetches could be answered at once.</summary>
    public bool HasWork => Waits.Ready.Count > 0;

    /// <inheritdoc cref="PageFinder.IsLagging"/>
    public bool IsLagging => finder.IsLagging;

    private long NowMicros => replica.Clock.MonotonicMicros;

    /// <summary>Takes the fetch of a client; <see cref="Work"/> answers it. Needs the lock of the state.</summary>
    public void Take(in ReplyTarget target, string topic, TopicFetch fetch)
    {
        if (_fetches >= FetchesMax || _positions >= PositionsMax)
        {
            replica.Responder.Fail(
                target, Code.Overloaded, $"{_fetches} fetches are waiting here", "Use another replica");
            return;
        }
        Waits.Ready.Enqueue(new PendingFetch(topic, fetch, NowMicros) { Target = target });
        _fetches++;
        _positions += 1 + fetch.MorePartitions.Count;
    }

    /// <summary>Takes a fetch from any thread, and returns its page if that is ready.</summary>
    /// <param name="topic">The name of the topic.</param>
    /// <param name="fetch">Must not change afterwards.</param>
    /// <param name="later">Otherwise gets the page, or null for <see cref="ReadFile"/>. It must not block.</param>
    public byte[]? Take(string topic, TopicFetch fetch, Action<byte[]?> later)
    {
        var pending = new PendingFetch(topic, fetch, NowMicros) { Answer = later };
        lock (state.Lock)
        {
            if (_roundBytes >= RoundBytesMax)
            {
                Waits.Ready.Enqueue(pending);
                port.WakeLoop?.Invoke();
            }
            else if (FindOrWait(pending, _page) is { } found)
            {
                if (found.File is null)
                    return Finish(_page, found).ToArray();
                later(null);
            }
            return null;
        }
    }

    /// <summary>Fills a page without the loop and without a wait. Blocks; for one thread at a time.</summary>
    public void ReadFile(string topic, TopicFetch fetch, PageBuilder page)
    {
        using IDisposable? watch = replica.Ports.Disks?.WatchThread();
        FoundPage found;
        do
        {
            lock (state.Lock)
            {
                found = finder.Find(topic, fetch, page);
                found.File?.Prepare(store);
            }
            found.File?.Run(_callersReader);
            if (found.File is { HasGivenUp: true })
                fetch = HintedKeys.RemoveFrom(fetch);
        }
        while (found.File is { } file && !TryAccept(file));
        page.Finish(found.Rest);
    }

    /// <summary>Once a round of the loop, after applying and with the lock.</summary>
    public bool Work(bool isLagging)
    {
        finder.IsLagging = isLagging;
        while (_damaged.TryDequeue(out ExtentKey file))
            store.NoteDamaged(file);
        Waits.Expire(NowMicros);
        bool worked = HasWork;
        for (_roundBytes = 0; _roundBytes < RoundBytesMax && Waits.Ready.TryDequeue(out PendingFetch? pending);)
            Serve(pending, _page);
        // An allowance of their own, or many readers of the cache would keep those of a backlog waiting for ever.
        int bytesMax = _roundBytes + RoundBytesMax;
        while (!_isReading && _roundBytes < bytesMax && _forDisk.TryDequeue(out PendingFetch? pending))
            Serve(pending, _diskPage);
        return worked;
    }

    private FoundPage? FindOrWait(PendingFetch pending, PageBuilder page)
    {
        FoundPage found = finder.Find(pending.Topic, pending.Fetch, page);
        _roundBytes += found.FurtherBytes + (PositionBytes * pending.Fetch.MorePartitions.Count);
        // The proof usually takes one round trip, so even a fetch that does not wait for messages waits for that.
        if (found.AwaitsProof && pending.EndMicros != 0)
            pending.EndMicros = Math.Max(pending.EndMicros, pending.TakenMicros + (port.Compaction.FreshMicros / 20));
        if (found.MissingBytes <= 0 || NowMicros >= pending.EndMicros)
            return found;
        _roundBytes += page.Payload.Length;
        pending.MissingBytes = found.MissingBytes;
        Waits.Add(pending, state.Find(pending.Topic)!);
        return null;
    }

    private void Serve(PendingFetch pending, PageBuilder page)
    {
        if (FindOrWait(pending, page) is not { } found)
            return;
        if (pending.Answer is { } answer)
            answer(found.File is null ? Finish(page, found).ToArray() : null);
        else if (found.File is not { } file)
            Reply(pending, Finish(page, found));
        else if (page != _diskPage)
            _forDisk.Enqueue(pending);
        else
        {
            _isReading = true;
            file.Prepare(store);
            disk.Run(() => file.Run(_reader), _ => EndRead(pending, found));
        }
    }

    private void EndRead(PendingFetch pending, FoundPage found)
    {
        _isReading = false;
        if (found.File!.HasGivenUp)
            pending.Fetch = HintedKeys.RemoveFrom(pending.Fetch);
        if (TryAccept(found.File))
            Reply(pending, Finish(_diskPage, found));
        else
            Waits.Ready.Enqueue(pending);
    }

    // Only the loop may hand work to the thread of the files, so it reports the damage.
    private bool TryAccept(FileRead file)
    {
        lock (state.Lock)
        {
            file.Damaged.ForEach(_damaged.Enqueue);
            return !file.IsOutdated(state);
        }
    }

    private ReadOnlySpan<byte> Finish(PageBuilder page, FoundPage found)
    {
        ReadOnlySpan<byte> payload = page.Finish(found.Rest);
        _roundBytes += payload.Length + 256;
        return payload;
    }

    private void Reply(PendingFetch pending, ReadOnlySpan<byte> payload)
    {
        _fetches--;
        _positions -= 1 + pending.Fetch.MorePartitions.Count;
        // The time of a request is not measured here: waiting is what the reader asked for.
        replica.Responder.Reply(pending.Target!.Value with { TakenAtMicros = 0 }, Code.Ok, payload, 0);
    }
}
