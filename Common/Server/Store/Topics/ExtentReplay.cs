using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>Writes extents again from the node's own log, when no other node has sent them.</summary>
/// <remarks>
/// The log does not say whether a publish took effect, or which offsets it got. So it is applied to a second state,
/// from a snapshot before those messages, while the replica goes on serving.
/// </remarks>
internal sealed class ExtentReplay(
    ReplicaOptions options, ReplaySource source, MessageStore store, TopicDisk disk, IClock clock, ILogger logger)
    : IMessageSink
{
    private const long StepBytes = 256 << 10;

    // After a replay that lacked memory or disk space.
    private const long PauseMicros = 30_000_000;

    // Restoring a snapshot takes long, and must not hold up the messages.
    private readonly TopicDisk _restoring = new(source.Snapshots.Executor);
    private readonly HashSet<ExtentKey> _tried = [];
    private readonly Dictionary<ExtentKey, int> _validBytes = [];
    private readonly ArrayBufferWriter<byte> _buffer = new();
    private HashSet<ExtentKey> _wanted = [];
    private ReplicatedState? _copy;
    private LogIndex _next;
    private LogIndex _last;
    private long _lastMicros;
    private long _notBeforeMicros;
    private bool _awaitsRecords;

    /// <summary>Whether a replay is under way. It needs the snapshots and the log to stay.</summary>
    public bool IsActive => _wanted.Count > 0;

    /// <summary>Once a round of the loop.</summary>
    public bool Work()
    {
        if (_awaitsRecords)
            Continue();
        return _restoring.Work();
    }

    /// <summary>An extent is whole again.</summary>
    /// <returns>Whether a replay has written it.</returns>
    public bool NoteWhole(ExtentKey key)
    {
        _validBytes.Remove(key);
        return _tried.Remove(key);
    }

    /// <summary>A file that has changed, as by a copy from a backup, is worth another replay.</summary>
    public void NoteValid(ExtentKey key, int bytes)
    {
        if (_validBytes.GetValueOrDefault(key) != bytes)
            _tried.Remove(key);
        _validBytes[key] = bytes;
    }

    /// <summary>Those extents that the log may have, and for which no replay has run to its end.</summary>
    public IEnumerable<Extent> Replayable(IEnumerable<Extent> lacked) => Starts() is [.., var oldest]
        ? lacked.Where(extent => !_tried.Contains(extent.Key) && extent.LastMicros >= TimeOf(oldest))
        : [];

    /// <summary>Begins a replay for the extents that are <see cref="Replayable"/>.</summary>
    /// <param name="lacked">All extents that no source has sent.</param>
    /// <param name="applied">The last index applied.</param>
    public bool TryBegin(List<Extent> lacked, LogIndex applied)
    {
        _tried.IntersectWith(lacked.Select(extent => extent.Key));
        Extent[] wanted = [.. Replayable(lacked)];
        if (wanted.Length == 0 || clock.MonotonicMicros < _notBeforeMicros)
            return false;
        List<SnapshotInfo?> starts = Starts();
        long firstMicros = wanted.Min(extent => extent.FirstMicros);
        SnapshotInfo? start = starts.FirstOrDefault(one => TimeOf(one) < firstMicros, starts[^1]);
        (_wanted, _lastMicros) = ([.. wanted.Select(extent => extent.Key)], wanted.Max(extent => extent.LastMicros));
        (_next, _last) = ((start?.Index ?? LogIndex.Zero).Next, applied);
        _tried.UnionWith(_wanted);
        logger.ReplaysLog(options.Id, _wanted.Count, _next);
        if (Fits(start?.LengthBytes ?? 0))
            _restoring.Run(() => _copy = Restore(start), _ => Continue());
        return IsActive;
    }

    /// <inheritdoc/>
    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        if (!_wanted.Contains(key))
            return;
        _buffer.ResetWrittenCount();
        _buffer.Write(header);
        _buffer.Write(messages);
        store.Writer.Write(key, position, _buffer.WrittenSpan);
    }

    /// <inheritdoc/>
    public void Remove(Extent extent, LogIndex index)
    {
    }

    // The newest first; null is the state before the first entry.
    private List<SnapshotInfo?> Starts()
    {
        List<SnapshotInfo?> starts = [.. source.Snapshots.Store.Kept.Where(one => one.Index >= source.Log.Base.Index)];
        if (source.Log.Base.Index == LogIndex.Zero)
            starts.Add(null);
        return starts;
    }

    private static long TimeOf(SnapshotInfo? start) => start?.Header.Last.TimeMicros ?? long.MinValue;

    private ReplicatedState? Restore(SnapshotInfo? start)
    {
        try
        {
            if (source.MakeState(start is null) is not { } machine)
                return null;
            RestoredState? restored =
                start is null ? null : StateRestoring.Restore(machine, source.Snapshots.Store, start);
            machine.Find<TopicMachine>()!.State.Sink = this;
            return new ReplicatedState(machine, null, restored);
        }
        catch (Exception error) when (error is LogCorruptionException or IOException)
        {
            logger.ReplayFailed(options.Id, error.Message);
            return null;
        }
    }

    private void Continue()
    {
        RecordLog log = source.Log;
        _awaitsRecords = false;
        if (_copy is not { } copy || _next > _last || _next < log.FirstIndex || log.TimeAt(_next) > _lastMicros)
            End();
        else if (!log.TryLoad(_next))
            _awaitsRecords = true;
        else if (Fits(copy.Machine.Find<IStateSize>()?.UsedBytes ?? 0))
        {
            LogIndex from = _next;
            byte[] records = log.Read(from, log.Fit(from, _last.Next, StepBytes, out _), out _).ToArray();
            LogIndex next = from;
            disk.Run(() => { next = Apply(copy, records, from); }, hasRoom =>
            {
                _next = next;
                (hasRoom ? Continue : (Action)Postpone)();
            });
        }
    }

    private void Postpone()
    {
        _tried.ExceptWith(_wanted);
        _notBeforeMicros = clock.MonotonicMicros + PauseMicros;
        End();
    }

    // Returns the next index. Records that fire timers write far more than their own size, and end the step early.
    private static LogIndex Apply(ReplicatedState copy, byte[] records, LogIndex from)
    {
        var answers = new ArrayBufferWriter<byte>();
        TopicMachine topics = copy.Machine.Find<TopicMachine>()!;
        long expandedBytesMax = topics.ExpandedBytes + StepBytes;
        var reader = new RecordReader(records, from, verify: false);
        for (; topics.ExpandedBytes < expandedBytesMax && reader.Read(); from = from.Next)
        {
            copy.Apply(reader.Header, reader.Payload, answers);
            answers.ResetWrittenCount();
        }
        return from;
    }

    // Postpones the replay if the memory quota has no room for the second state.
    private bool Fits(long copyBytes)
    {
        long neededBytes = copyBytes + (source.Size?.UsedBytes ?? 0);
        if (options.MemoryQuotaBytes == 0 || neededBytes <= options.MemoryQuotaBytes)
            return true;
        logger.ReplayNeedsMemory(options.Id, options.MemoryQuotaBytes);
        Postpone();
        return false;
    }

    private void End()
    {
        foreach (ExtentKey key in _wanted)
            store.NoteWritten(key);
        (_wanted, _copy) = ([], null);
    }
}

/// <summary>What a replica can replay.</summary>
/// <param name="Log">Its log.</param>
/// <param name="Snapshots">Its snapshots.</param>
/// <param name="Size">The memory of its state; null if that is not measured.</param>
/// <param name="MakeState">See <see cref="TopicPort.MakeState"/>.</param>
internal sealed record ReplaySource(
    RecordLog Log, SnapshotPort Snapshots, IStateSize? Size, Func<bool, IStateMachine?> MakeState);
