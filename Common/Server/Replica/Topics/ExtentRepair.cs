using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Decides which extent is fetched or verified next: those of a snapshot that waits to be installed, then those that
/// the state describes and this node lacks, and otherwise each one now and then.
/// </summary>
internal sealed class ExtentRepair(
    ReplicaOptions options, TopicPort port, TopicState state, MessageStore store, ExtentFetch fetch,
    Func<IEnumerable<string>> sources, IClock clock, ILogger logger)
{
    private const long RetryMicros = 500_000;
    private const long ComplainMicros = 60_000_000;
    private const int SnapshotAttemptsMax = 8;

    private readonly Queue<ExtentKey> _missing = new();
    private readonly Queue<ExtentKey> _unscrubbed = new();
    private SnapshotNeeds? _needs;
    private long _retryAtMicros;
    private long _complainAtMicros;
    private long _scrubAtMicros = clock.MonotonicMicros + (40 * port.ScrubStepMicros);
    private int _repaired;

    /// <summary>Files that were completed from other nodes since the start.</summary>
    public long FetchedTotal { get; private set; }

    /// <summary>Fetches the extents of a snapshot, in place of those of an earlier one.</summary>
    /// <param name="extents">What the snapshot describes.</param>
    /// <param name="from">Transfer addresses to ask.</param>
    public SnapshotNeeds Prepare(IEnumerable<ExtentInfo> extents, IReadOnlyList<string> from)
    {
        _needs = new SnapshotNeeds(new(extents), from);
        long bytes = _needs.Extents.Sum(extent => Math.Max(0, extent.Bytes - store.HeldOf(ExtentKey.Of(extent))));
        if (bytes > 0)
            logger.FetchesMessages(options.Id, bytes);
        return _needs;
    }

    /// <summary>Whether a snapshot waits for its extents.</summary>
    public bool IsPreparing => _needs is not null;

    /// <summary>Once a round of the loop.</summary>
    public void Work()
    {
        fetch.Work();
        long now = clock.MonotonicMicros;
        if (_needs is { IsCancelled: true })
            _needs = null;
        if (fetch.IsActive || now < _retryAtMicros)
            return;
        if (_needs is { } needs)
            Continue(needs);
        else if (store.MayLack || _missing.Count > 0)
            Repair();
        if (!fetch.IsActive && now >= _scrubAtMicros)
            Scrub(now);
    }

    private void Continue(SnapshotNeeds needs)
    {
        while (needs.Extents.TryPeek(out ExtentInfo? held) && store.HeldOf(ExtentKey.Of(held)) >= held.Bytes)
            needs.Extents.Dequeue();
        if (!needs.Extents.TryPeek(out ExtentInfo? extent))
        {
            _needs = null;
            store.AfterFlush(() => needs.IsReady = true);
            return;
        }
        fetch.Begin(extent, needs.Sources, outcome =>
        {
            Note(extent, outcome, (int)extent.Bytes);
            if (outcome != FetchOutcome.Failed)
            {
                needs.Extents.Dequeue();
                needs.Attempts = 0;
                return;
            }
            _retryAtMicros = clock.MonotonicMicros + RetryMicros;
            if (++needs.Attempts == SnapshotAttemptsMax)
                (needs.Failure, needs.IsCancelled) = ($"no source has sent {store.PathOf(ExtentKey.Of(extent))}", true);
        });
    }

    private void Repair()
    {
        if (_missing.Count == 0)
        {
            foreach (Extent lacked in state.Extents.Where(extent => store.HeldOf(extent.Key) < extent.Bytes))
                _missing.Enqueue(lacked.Key);
            store.MayLack = _missing.Count > 0;
            // The list of held files names them already, so a start would trust a repair that a power loss has undone.
            if (!store.MayLack && _repaired is > 0 and var count)
                store.AfterFlush(() => logger.ExtentsRepaired(options.Id, count));
            _repaired = store.MayLack ? _repaired : 0;
        }
        while (_missing.TryDequeue(out ExtentKey key))
        {
            if (state.Find(key) is not { } extent || store.HeldOf(key) >= extent.Bytes)
                continue;
            ExtentInfo wanted = extent.Describe();
            // What is appended meanwhile goes to its place in the file, so the whole extent is held afterwards.
            fetch.Begin(wanted, sources(), outcome =>
            {
                Note(wanted, outcome, extent.Bytes);
                _repaired += outcome == FetchOutcome.Fetched ? 1 : 0;
                if (outcome == FetchOutcome.Failed)
                    Complain(extent);
                if (outcome is FetchOutcome.Failed or FetchOutcome.Trimmed && _missing.Count == 0)
                    _retryAtMicros = clock.MonotonicMicros + RetryMicros;
            });
            return;
        }
    }

    private void Scrub(long now)
    {
        if (_unscrubbed.Count == 0)
        {
            foreach (Extent listed in state.Extents)
                _unscrubbed.Enqueue(listed.Key);
        }
        Extent? extent = null;
        while (extent is null && _unscrubbed.TryDequeue(out ExtentKey key))
            extent = state.Find(key);
        _scrubAtMicros = now + (_unscrubbed.Count > 0 || extent is null ? port.ScrubStepMicros : port.ScrubPauseMicros);
        if (extent is null || store.HeldOf(extent.Key) < extent.Bytes)
            return;
        fetch.Begin(extent.Describe(), [], outcome =>
        {
            if (outcome == FetchOutcome.Failed)
                store.NoteDamaged(extent.Key);
        });
    }

    private void Note(ExtentInfo extent, FetchOutcome outcome, int bytes)
    {
        FetchedTotal += outcome == FetchOutcome.Fetched ? 1 : 0;
        var key = ExtentKey.Of(extent);
        // A file that was written while its extent was trimmed must go again.
        if (outcome is FetchOutcome.Verified or FetchOutcome.Fetched || state.IsTrimmed(key))
            store.NoteHeld(key, bytes);
    }

    private void Complain(Extent extent)
    {
        if (clock.MonotonicMicros < _complainAtMicros || extent.IsRemoved)
            return;
        _complainAtMicros = clock.MonotonicMicros + ComplainMicros;
        string topic = state.Topics.First(topic => topic.Files == extent.Key.Files).Name;
        logger.ExtentUnavailable(
            options.Id, extent.Key.First, extent.End - 1, extent.Key.Partition, topic, store.PathOf(extent.Key));
    }
}

/// <summary>The extents that must be here before a fetched snapshot is installed.</summary>
/// <param name="Extents">Those that are still to be fetched.</param>
/// <param name="Sources">Transfer addresses to ask.</param>
internal sealed record SnapshotNeeds(Queue<ExtentInfo> Extents, IReadOnlyList<string> Sources)
{
    /// <summary>Whether all are durable here.</summary>
    public bool IsReady { get; set; }

    /// <summary>Why they could not be fetched; null while they may be.</summary>
    public string? Failure { get; set; }

    /// <summary>Whether they are no longer fetched.</summary>
    public bool IsCancelled { get; set; }

    /// <summary>Rounds of all sources without progress.</summary>
    public int Attempts { get; set; }
}
