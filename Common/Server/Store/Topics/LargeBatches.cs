using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>Decides which batches stay in the log's segments instead of being written a second time.</summary>
/// <remarks>
/// A replica may apply a record before its own log has flushed it. The batch then waits in the cache, and so do those
/// behind it, since each extent is written in order.
/// </remarks>
internal sealed class LargeBatches(ReplicaContext replica, TopicPort port, MessageStore store)
{
    // After so many of the usual delays, a stalled log no longer holds up the message files.
    private const int DelaysMax = 20;

    private readonly RecordLog _log = replica.Log;
    private readonly ulong _lastAtStart = replica.Log.LastIndex.Value;
    private (ulong Index, long SinceMicros)? _stall;

    /// <summary>Whether a batch of some length is a candidate. Called while it is applied.</summary>
    public bool IsLarge(int bytes) => bytes >= port.LargeBatchBytes && replica.Options.IsDurable;

    /// <summary>Borrows the messages of a candidate from the log's memory, if that is where they are applied from.
    /// </summary>
    /// <remarks>An applier with a thread of its own must not call the log, and works on a copy anyway.</remarks>
    public LogLoan? TryBorrow(BatchSource source, ReadOnlySpan<byte> messages) =>
        source.IsKnown && replica.Applier is InlineApplier ? _log.TryLend(source.Index, messages) : null;

    /// <summary>Whether a batch should wait for the flush of its record.</summary>
    public bool AwaitsLog(BatchSource source)
    {
        if (!source.IsKnown || source.Index <= _log.DurableIndex || !IsAllowed(source)
            || store.Writer.Places.HasLinkFailed)
            return false;
        long now = replica.Clock.MonotonicMicros;
        if (_stall?.Index != _log.DurableIndex.Value)
            _stall = (_log.DurableIndex.Value, now);
        return now - _stall.Value.SinceMicros < DelaysMax * port.WriteMicros;
    }

    /// <summary>Adds to a piece where the log has it, if it may stay there.</summary>
    public BatchCache.Piece Locate(BatchCache.Piece piece) =>
        piece.Block.Source is { IsKnown: true } source && IsAllowed(source) && _log.FindEnd(source.Index) is { } end
            ? piece with { InLog = end with { Position = end.Position - source.BytesToEnd } }
            : piece;

    // A sole voter needs the second copy to repair damage. A tight disk gets no new links, but a start replays more
    // than such a disk has room for, including batches of topics that a later record deletes.
    private bool IsAllowed(BatchSource source) => replica.Node.Configuration.Voters.Count > 1
        && (store.Reclaimer.AllowsMore(store.FreeBytes) || source.Index.Value <= _lastAtStart);
}
