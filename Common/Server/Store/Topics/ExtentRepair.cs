using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>
/// Decides which extent is fetched next: those of a snapshot that waits to be installed, then those that the state
/// describes and this node lacks. What no source sends is rebuilt from the log, if that still has it.
/// </summary>
internal sealed class ExtentRepair(
    ReplicaOptions options, TopicState state, MessageStore store, ExtentFetch fetch,
    ExtentReplay? replay, Func<IEnumerable<string>> sources, IClock clock, ILogger logger)
{
    private const long RetryMicros = 500_000;
    private const long ComplainMicros = 60_000_000;
    private const int ComplaintsMax = 16;
    private const int SnapshotAttemptsMax = 8;

    // The same while a source is silent. It may have the file, and most attempts then fall into its pauses.
    private const int SilentAttemptsMax = 64;

    private readonly Queue<ExtentKey> _missing = new();
    private readonly List<Extent> _failed = [];
    private SnapshotNeeds? _needs;
    private long _retryAtMicros;
    private long _complainAtMicros;
    private int _repaired;
    private long _completed;
    private long _flushing;
    private long _flushed;
    private bool _isFetching;

    /// <summary>Files that were completed from other nodes since the start.</summary>
    public long FetchedTotal { get; private set; }

    /// <summary>Whether the last attempt has left files that neither a source nor the log could complete.</summary>
    public bool IsStuck { get; private set; }

    /// <summary>The extents that are not whole here.</summary>
    public IEnumerable<Extent> Lacked => state.Extents.Where(extent => store.HeldOf(extent.Key) < extent.Bytes);

    /// <summary>Whether all that was repaired is durable.</summary>
    public bool IsFlushed => _flushed == _completed;

    /// <summary>Fetches the extents of a snapshot, in place of those of an earlier one.</summary>
    /// <param name="extents">What the snapshot describes.</param>
    /// <param name="from">Transfer addresses to ask.</param>
    public SnapshotNeeds Prepare(IEnumerable<ExtentInfo> extents, IReadOnlyList<string> from)
    {
        fetch.ForgetExpected();
        _needs = new SnapshotNeeds(new(extents), from);
        long bytes = _needs.Extents.Sum(extent => Math.Max(0, extent.Bytes - store.HeldOf(ExtentKey.Of(extent))));
        if (bytes > 0)
            logger.FetchesMessages(options.Id, bytes);
        return _needs;
    }

    /// <summary>Whether a snapshot waits for its extents.</summary>
    public bool IsPreparing => _needs is not null;

    /// <summary>Once a round of the loop.</summary>
    /// <param name="applied">
    /// The last index applied; null while a start replays the log, when a missing file may only await its trim.
    /// </param>
    public void Work(LogIndex? applied)
    {
        fetch.Work();
        if (_needs is { IsCancelled: true })
            _needs = null;
        if (_isFetching || clock.MonotonicMicros < _retryAtMicros)
            return;
        if (_needs is { } needs)
            Continue(needs);
        else if (_missing.Count > 0)
            FetchNext();
        else if (store.MayLack && replay is not { IsActive: true })
            BeginRound(applied);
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
        Fetch(extent, needs.Extents.Skip(1), needs.Sources, (copy, hasRoom) =>
        {
            if (TryNoteWhole(copy, hasRoom, (int)extent.Bytes) || copy.WasTrimmed)
            {
                needs.Extents.Dequeue();
                needs.Attempts = 0;
                return;
            }
            _retryAtMicros = clock.MonotonicMicros + RetryMicros;
            if (++needs.Attempts >= (copy.Silent.Count > 0 ? SilentAttemptsMax : SnapshotAttemptsMax))
                (needs.Failure, needs.IsCancelled) = ($"no source has sent {store.PathOf(ExtentKey.Of(extent))}", true);
        });
    }

    private void BeginRound(LogIndex? applied)
    {
        fetch.ForgetExpected();
        if (_completed > _flushing)
        {
            long completed = _flushing = _completed;
            store.AfterFlush(() => _flushed = completed);
        }
        _failed.RemoveAll(extent => extent.IsRemoved);
        if (_failed.Count > 0)
        {
            GiveUp(applied);
            return;
        }
        foreach (Extent lacked in Lacked)
            _missing.Enqueue(lacked.Key);
        store.MayLack = _missing.Count > 0;
        if (store.MayLack)
            return;
        if (_repaired is > 0 and var count)
            store.AfterFlush(() => logger.ExtentsRepaired(options.Id, count));
        (_repaired, IsStuck) = (0, false);
    }

    private void GiveUp(LogIndex? applied)
    {
        IsStuck = applied is { } index && replay?.TryBegin(_failed, index) != true;
        if (IsStuck)
            Complain([.. _failed.Except(replay?.Replayable(_failed) ?? []).Take(ComplaintsMax)]);
        _failed.Clear();
        _retryAtMicros = clock.MonotonicMicros + RetryMicros;
    }

    private void FetchNext()
    {
        while (_missing.TryDequeue(out ExtentKey key))
        {
            if (state.Find(key) is not { } extent || store.HeldOf(key) >= extent.Bytes)
                continue;
            ExtentInfo wanted = extent.Describe();
            IEnumerable<ExtentInfo> following =
                _missing.Select(state.Find).OfType<Extent>().Select(next => next.Describe());
            // What is appended meanwhile goes to its place in the file, so the whole extent is held afterwards.
            Fetch(wanted, following, sources(), (copy, hasRoom) =>
            {
                if (TryNoteWhole(copy, hasRoom, extent.Bytes))
                {
                    _repaired += replay?.NoteWhole(key) == true || copy.WrittenBytes > 0 ? 1 : 0;
                    _completed++;
                }
                else if (hasRoom && !copy.WasTrimmed)
                    NoteFailed(extent, copy);
                else if (!hasRoom || _missing.Count == 0)
                    _retryAtMicros = clock.MonotonicMicros + RetryMicros;
            });
            return;
        }
    }

    // The callback gets false if the disk was full.
    private void Fetch(
        ExtentInfo extent, IEnumerable<ExtentInfo> following, IEnumerable<string> from, Action<ExtentCopy, bool> done)
    {
        string[] order = [.. from.Distinct().OrderBy(source => source != fetch.LastSource)];
        var whole = ExtentPrefix.Of(extent);
        var copy = new ExtentCopy(store.Writer, whole, order) { ReadsBack = true, EndsIfTrimmed = true };
        IEnumerable<WantedFile> expected = following.Prepend(extent).Select(ExtentPrefix.Of)
            .Select(file => new WantedFile(order[0], file.Key, store.HeldOf(file.Key), file.Bytes));
        void Verify()
        {
            store.Writer.Adopt(whole.Key);
            store.Writer.Places.PreferFile(whole);
            copy.Verify();
        }

        _isFetching = true;
        store.AfterWrite(() => fetch.Begin(copy, Verify, expected, hasRoom =>
        {
            _isFetching = false;
            done(copy, hasRoom);
        }));
    }

    private void NoteFailed(Extent extent, ExtentCopy copy)
    {
        _failed.Add(extent);
        if (!copy.WasForeign && !extent.IsRemoved)
            store.Incomplete.Add(extent.Key);
        else
            store.Incomplete.Remove(extent.Key);
        replay?.NoteValid(extent.Key, copy.WasForeign ? 0 : copy.Prefix.Bytes);
    }

    private bool TryNoteWhole(ExtentCopy copy, bool hasRoom, int bytes)
    {
        if (!hasRoom || !copy.IsWhole)
        {
            store.NoteWritten(copy.Prefix.Key);
            return false;
        }
        FetchedTotal += copy.WrittenBytes > 0 ? 1 : 0;
        store.NoteHeld(copy.Prefix.Key, bytes);
        return true;
    }

    private void Complain(Extent[] lost)
    {
        if (clock.MonotonicMicros < _complainAtMicros || lost.Length == 0)
            return;
        _complainAtMicros = clock.MonotonicMicros + ComplainMicros;
        foreach (Extent extent in lost)
        {
            (string topic, ulong from, ulong until) =
                state.PartitionOf(extent.Key)!.Locate(extent.Key.First, extent.End);
            logger.ExtentUnavailable(
                options.Id, from, until - 1, extent.Key.Partition, topic, store.PathOf(extent.Key), until);
        }
    }
}

/// <summary>The extents that must be here before a fetched snapshot is installed.</summary>
internal sealed class SnapshotNeeds(Queue<ExtentInfo> extents, IReadOnlyList<string> sources) : FileFetch
{
    /// <summary>Those that are still to be fetched.</summary>
    public Queue<ExtentInfo> Extents => extents;

    /// <summary>Transfer addresses to ask.</summary>
    public IReadOnlyList<string> Sources => sources;

    /// <summary>Rounds of all sources without progress.</summary>
    public int Attempts { get; set; }
}
