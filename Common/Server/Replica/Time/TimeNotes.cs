using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Writes the leader's <see cref="TimeNote"/>s. Used by the loop's thread.</summary>
/// <remarks>
/// One is due after the log's time has jumped, because followers take their time from records, and the cluster may be
/// idle. Each leader also repeats the last <see cref="LagSkip"/> once: the first record of it may have been truncated,
/// or a Logger may have begun after it.
/// <para>
/// <see cref="ClockTimeline"/> converts times by the notes. So one is also due when the difference from the clocks is
/// not what the last one predicts, and at intervals while there is any. Readers take every empty record for a note, so
/// all of them must get their payload here.
/// </para>
/// </remarks>
internal sealed class TimeNotes(RaftNode node, RecordLog log, LogClock time, Proposals proposals)
{
    private (Term Term, long SkippedAtMicros) _announced;

    // The last note of this node, which predicts something only in its own term.
    private (Term Term, long TimeMicros, TimeNote Note) _last = (Term.Zero, 0, TimeNote.Empty);

    // The bytes of the records since then, counted while there is a difference, up to this index.
    private long _bytesSince;
    private LogIndex _counted;

    /// <summary>The time of the clocks that readers get for a record of this leader, from its last note on.</summary>
    public long ClocksAt(long timeMicros) => timeMicros + _last.Note.AheadAfter(timeMicros - _last.TimeMicros);

    /// <summary>Once a round, before the commands.</summary>
    public void Work()
    {
        if (node.Role != Role.Leader || !node.TransferTarget.IsNone)
            return;
        long nowMicros = time.NowMicros;
        long skippedAtMicros = log.LagSkippedAtMicros;
        bool hasNewSkip = skippedAtMicros > 0 && _announced != (node.Term, skippedAtMicros);
        if (!hasNewSkip && !time.HasUnrecordedJump && !IsMispredicted(nowMicros) && !IsRepeatDue(nowMicros))
            return;
        TimeNote note = NoteAt(nowMicros) with { LagSkippedAtMicros = skippedAtMicros, Jumps = log.Jumps };
        byte[] payload = note.ToPayload();
        if (!log.HasRoom(RecordHeader.SizeBytes + payload.Length))
            return;
        Remember(nowMicros, note);
        proposals.Append(RecordKind.NoOp, nowMicros, payload);
        time.HasUnrecordedJump = false;
        _announced = (node.Term, skippedAtMicros);
    }

    /// <summary>Appends an empty record. This node leads, and hands nothing over.</summary>
    public void AppendEmpty()
    {
        long nowMicros = time.NowMicros;
        proposals.Append(RecordKind.NoOp, nowMicros, TakePayload(nowMicros));
    }

    /// <summary>The payload of an empty record, which the caller appends at once.</summary>
    public byte[] TakePayload(long nowMicros)
    {
        TimeNote note = NoteAt(nowMicros);
        Remember(nowMicros, note);
        return note.ClocksAheadMicros == 0 ? [] : note.ToPayload();
    }

    // A note repeats the prediction while that is good enough, so that the converted times do not jitter.
    private TimeNote NoteAt(long nowMicros)
    {
        bool isNewLeader = _last.Term != node.Term;
        if (!isNewLeader && !IsMispredicted(nowMicros))
            return new TimeNote(0, PauseJumps.None, ClocksAt(nowMicros) - nowMicros, NoteCause.Repeat);
        long aheadMicros = time.ClocksAheadMicros ?? 0;
        return Math.Abs(aheadMicros) <= TimeNote.ToleranceMicros
            ? TimeNote.Empty
            : new TimeNote(0, PauseJumps.None, aheadMicros, isNewLeader ? NoteCause.Election : NoteCause.Step);
    }

    private bool IsMispredicted(long nowMicros) =>
        time.ClocksAheadMicros is { } aheadMicros
        && Math.Abs(nowMicros + aheadMicros - ClocksAt(nowMicros)) > TimeNote.ToleranceMicros;

    private bool IsRepeatDue(long nowMicros)
    {
        if (_last.Note.ClocksAheadMicros == 0)
            return false;
        if (_counted < log.LastIndex)
        {
            _bytesSince += log.BytesBetween(_counted.Next, log.LastIndex.Next);
            _counted = log.LastIndex;
        }
        return nowMicros - _last.TimeMicros >= TimeNote.IntervalMicros || _bytesSince >= TimeNote.IntervalBytes;
    }

    private void Remember(long nowMicros, TimeNote note)
    {
        _last = (node.Term, nowMicros, note);
        _bytesSince = 0;
        _counted = log.LastIndex;
    }
}
