using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Appends a <see cref="TimeNote"/> when one is due, on the leader. Used by the loop's thread.</summary>
/// <remarks>
/// One is due after the log's time has jumped, because followers take their time from records, and the cluster may be
/// idle. Each leader also repeats the last <see cref="LagSkip"/> once: the first record of it may have been truncated,
/// or a Logger may have begun after it.
/// <para>
/// A difference between the log's time and the clocks is noted for restores to a time: when it arises or grows, and
/// then behind a record that has no recent note. So the log of an idle cluster does not grow while a lag closes.
/// </para>
/// </remarks>
internal sealed class TimeNotes(ReplicaContext replica)
{
    private (Term Term, long SkippedAtMicros) _announced;
    private long _notedAtMicros;
    private long _knownAheadMicros;

    /// <summary>Once a round, before the commands.</summary>
    public void Work()
    {
        RaftNode node = replica.Node;
        if (node.Role != Role.Leader || !node.TransferTarget.IsNone)
            return;
        long aheadMicros = replica.Time.ClocksAheadMicros;
        if (Math.Abs(aheadMicros) <= TimeNote.ToleranceMicros)
            aheadMicros = 0;
        // A difference that closes needs no note, but the next one is measured from what is left of it.
        _knownAheadMicros = Math.Clamp(_knownAheadMicros, Math.Min(0, aheadMicros), Math.Max(0, aheadMicros));

        long skippedAtMicros = replica.Log.LagSkippedAtMicros;
        bool hasNewSkip = skippedAtMicros > 0 && _announced != (node.Term, skippedAtMicros);
        if (!hasNewSkip && !replica.Time.HasUnrecordedJump && !NeedsNote(aheadMicros))
            return;
        byte[] payload = new TimeNote(skippedAtMicros, replica.Log.Jumps, aheadMicros).ToPayload();
        if (!replica.Log.HasRoom(RecordHeader.SizeBytes + payload.Length))
            return;
        _notedAtMicros = replica.Time.NowMicros;
        replica.Proposals.Append(RecordKind.NoOp, _notedAtMicros, payload);
        replica.Time.HasUnrecordedJump = false;
        _announced = (node.Term, skippedAtMicros);
        _knownAheadMicros = aheadMicros;
    }

    private bool NeedsNote(long aheadMicros)
    {
        if (aheadMicros == 0)
            return false;
        return _announced.Term != replica.Node.Term
            || Math.Abs(aheadMicros - _knownAheadMicros) > TimeNote.ToleranceMicros
            || replica.Log.LastTimeMicros - _notedAtMicros >= TimeNote.IntervalMicros;
    }
}
