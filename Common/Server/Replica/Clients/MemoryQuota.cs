using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps writes out of the leader's log that would grow the state beyond the smallest quota among the voters. What is
/// in the log is always applied, so replicas with different quotas stay equal. Used by the loop's thread.
/// </summary>
/// <param name="node">The core.</param>
/// <param name="log">Its log.</param>
/// <param name="size">Measures the state.</param>
/// <param name="appliesInline">Whether the loop applies, and so may look at the state.</param>
/// <param name="voters">Knows the quotas.</param>
/// <param name="responder">Sends the refusals.</param>
/// <param name="counters">Counts them.</param>
/// <param name="logger">Where lines go.</param>
internal sealed class MemoryQuota(
    RaftNode node, RecordLog log, IStateSize size, bool appliesInline, VoterResources voters, Responder responder,
    ReplicaCounters counters, ILogger logger) : IAdmissionCheck
{
    // The most state that a byte of log can add: a transaction of the shortest keys.
    private const int GrowthPerLogByte = 32;

    private const long LineMicros = 60_000_000;

    // Writes that are in the log and not yet applied.
    private readonly Queue<(LogIndex Index, long Bytes)> _pending = new();
    private long _pendingBytes;
    private long _inheritedBytes;
    private LogIndex _inheritedUntil;
    private Term _term;
    private (long Bytes, NodeId Owner) _quota;
    private long _lineAtMicros;

    /// <summary>Once a round, before requests are taken.</summary>
    /// <param name="applied">Last index applied.</param>
    public void Work(LogIndex applied)
    {
        if (node.Role != Role.Leader)
            return;
        if (node.Term != _term)
        {
            (_term, _inheritedUntil, _pendingBytes) = (node.Term, log.LastIndex.Next, 0);
            _pending.Clear();
        }
        while (_pending.TryPeek(out var oldest) && oldest.Index <= applied)
            _pendingBytes -= _pending.Dequeue().Bytes;
        _inheritedBytes = GrowthPerLogByte * log.BytesBetween(applied.Next, _inheritedUntil);
        _quota = voters.SmallestQuota();
    }

    /// <summary>Counts a command as the next entry of the log, or else refuses it.</summary>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        long growth = size.GrowthBytesMax(command);
        if (growth == 0)
            return true;
        long used = size.UsedBytes;
        if (_quota.Bytes == 0 || used + _inheritedBytes + _pendingBytes + growth <= _quota.Bytes
            || (appliesInline && _inheritedBytes == 0 && !size.Grows(command)))
        {
            _pending.Enqueue((log.LastIndex.Next, growth));
            _pendingBytes += growth;
            return true;
        }
        // Entries that are not yet applied may take less than they are counted for, or free memory.
        if (_inheritedBytes > 0 || used + growth <= _quota.Bytes)
            responder.Fail(target, Code.Overloaded, "earlier writes may use up the memory quota", Responder.TryLater);
        else
            Refuse(target, command, used);
        return false;
    }

    private void Refuse(in ReplyTarget target, ReadOnlySpan<byte> command, long used)
    {
        counters.QuotaRefusals++;
        responder.Refuse(
            target, Code.Refused, RefusalReason.MemoryFull,
            $"the memory quota is reached: the state takes {used} bytes, and {_quota.Owner} allows {_quota.Bytes}; "
                + "nothing was written",
            $"{size.HowToShrink(command)}, or restart the replicas with more memory or a higher -maxmemory");
        if (responder.NowMicros < _lineAtMicros)
            return;
        _lineAtMicros = responder.NowMicros + LineMicros;
        logger.QuotaReached(node.Self, used, _quota.Owner, _quota.Bytes);
    }
}
