namespace Chorus.Common.Log;

/// <summary>Where a time of the clocks lies in a log.</summary>
/// <param name="Micros">The time that the log had then. The records before it were written before that moment.</param>
/// <param name="Doubt">Null if that is certain.</param>
internal sealed record ClockCut(long Micros, ClockDoubt? Doubt = null);

/// <summary>The clocks were set around a moment. That matters only if the log has records in the span.</summary>
/// <param name="FromMicros">The records from this time up to the cut may have been written after the moment.</param>
/// <param name="CertainUntilMicros">The times of the clocks up to this one are not concerned.</param>
/// <param name="CertainFromMicros">Neither are those from this one on.</param>
internal sealed record ClockDoubt(long FromMicros, long CertainUntilMicros, long CertainFromMicros);

/// <summary>
/// Converts a time of the voters' clocks to the time that the log had then, by the notes in the log. Every command that
/// takes a time gets its answer from here. See "Questions about a time" in <c>docs/design/time.md</c>.
/// </summary>
/// <remarks>
/// A cut depends only on the notes before it, so it stays the same as the log grows, and every server finds the same
/// one. Later notes can only make it uncertain.
/// </remarks>
internal sealed class ClockTimeline
{
    /// <summary>A note says nothing about records that are later by more, since it would have been repeated.</summary>
    public const long ValidMicros = 2 * TimeNote.IntervalMicros;

    // A search ends after so many bytes without trouble. One round of the leader can append 16 MiB between two notes.
    private const long QuietBytes = 32 << 20;

    // A run with one large record must not end a search, because no note can stand within it.
    private const int RunBytesMax = 1 << 20;

    // For so long before their clocks were set ahead, the machines may have run with their old time.
    private const long OldTimeMicrosMax = 3_600_000_000;

    private static readonly PlacedNote Beginning = new(0, 0, 0, TimeNote.Empty);

    private readonly List<PlacedNote> _notes = [Beginning];

    /// <summary>Collects the notes that concern a time.</summary>
    /// <param name="searches">
    /// The runs of the log in the order of their distance: backward and forward from the first record that bears that
    /// time, and backward from the end. The last search finds a clock that was set back over that time.
    /// </param>
    /// <param name="lastMicros">The time of the last record.</param>
    public ClockTimeline(IEnumerable<IEnumerable<NotedRun>> searches, long lastMicros)
    {
        IEnumerable<PlacedNote> notes = searches.SelectMany(Near).SelectMany(run => run.Notes);
        foreach (PlacedNote note in notes.DistinctBy(note => note.Index).OrderBy(note => note.Index))
        {
            if (note.Note.ClocksAheadMicros == 0)
                EndOutdatedNote(note.PreviousMicros);
            _notes.Add(note);
        }
        EndOutdatedNote(lastMicros);
    }

    /// <summary>The first note, if the log may begin within a difference. Earlier times cannot be converted then.
    /// </summary>
    /// <param name="cutMicros">The time of the first record, if earlier ones were removed.</param>
    public PlacedNote? FirstOfCutLog(long? cutMicros) => _notes switch
    {
        [_, { Note.Cause: NoteCause.Repeat } first, ..] => first,
        // The previous leader's notes would have come again, unless the log was cut shortly before its end.
        [_, { Note.Cause: NoteCause.Election } first, ..] when first.PreviousMicros - cutMicros <= ValidMicros => first,
        _ => null,
    };

    /// <summary>How far the clocks were ahead of a record, by the last note up to it.</summary>
    public static long AheadAt(PlacedNote? note, long timeMicros) =>
        note is null || timeMicros - note.TimeMicros > ValidMicros ? 0 : note.AheadAt(timeMicros);

    /// <summary>The runs of a search, up to where the clocks have agreed with the log for a while.</summary>
    public static IEnumerable<NotedRun> Near(IEnumerable<NotedRun> runs)
    {
        long quietBytes = 0;
        foreach (NotedRun run in runs)
        {
            yield return run;
            bool hasDifference = Array.Exists(run.Notes, note => note.Note.ClocksAheadMicros != 0);
            quietBytes = hasDifference ? 0 : quietBytes + Math.Min(run.SizeBytes, RunBytesMax);
            if (quietBytes >= QuietBytes)
                yield break;
        }
    }

    /// <summary>Finds a time. One that the log has not reached lies after its last record.</summary>
    public ClockCut Find(long clocksMicros)
    {
        ClockCut? cut = null;
        ClockDoubt? repeated = null;
        bool wasShown = false;
        long reachedMicros = 0;
        for (int i = 0; i < _notes.Count; i++)
        {
            long startMicros = _notes[i].ClocksAt(_notes[i].TimeMicros);
            // A new leader's note may differ from the previous one by the tolerance of both.
            if (cut is not null && startMicros < clocksMicros - (2 * TimeNote.ToleranceMicros))
            {
                if (wasShown)
                    repeated ??= new ClockDoubt(cut.Micros, startMicros, reachedMicros + 1);
                cut = null;
            }
            long endMicros = EndOf(i);
            if (cut is null && startMicros >= clocksMicros)
            {
                cut = new ClockCut(_notes[i].TimeMicros, DoubtAtStep(_notes[i], clocksMicros, reachedMicros));
                wasShown = false;
            }
            else if (cut is null && endMicros >= clocksMicros)
            {
                long micros = LogTimeOf(_notes[i], clocksMicros);
                cut = new ClockCut(micros, DoubtInJump(micros, clocksMicros));
                wasShown = cut.Doubt is null;
            }
            reachedMicros = Math.Max(reachedMicros, endMicros);
        }
        return repeated is null ? cut! : cut! with { Doubt = repeated };
    }

    // The earliest time of the log at which the clocks had reached a time. A search, so that it is exactly the inverse.
    private static long LogTimeOf(PlacedNote note, long clocksMicros)
    {
        if (note.Note.ClocksAheadMicros == 0)
            return clocksMicros;
        long from = note.TimeMicros;
        long until = Math.Max(from, clocksMicros) + Math.Abs(note.Note.ClocksAheadMicros);
        while (from < until)
        {
            long middle = from + ((until - from) / 2);
            if (note.ClocksAt(middle) < clocksMicros)
                from = middle + 1;
            else
                until = middle;
        }
        return from;
    }

    // The clocks have skipped the time. If the machines had resumed earlier with their old time, their last records
    // were written later than they say, by up to the step. A step between two leaders is taken for an outage.
    private static ClockDoubt? DoubtAtStep(PlacedNote note, long clocksMicros, long beforeStepMicros)
    {
        long afterStepMicros = note.ClocksAt(note.TimeMicros);
        long restMicros = afterStepMicros - clocksMicros;
        if (note.Note.Cause != NoteCause.Step || restMicros <= TimeNote.ToleranceMicros)
            return null;
        long fromMicros = note.TimeMicros - Math.Min(restMicros, OldTimeMicrosMax);
        return new ClockDoubt(fromMicros, beforeStepMicros, afterStepMicros);
    }

    // The same if the log's time has followed the step.
    private ClockDoubt? DoubtInJump(long logMicros, long clocksMicros)
    {
        long aheadMicros = clocksMicros - logMicros;
        foreach (TimeJump jump in _notes.SelectMany(note => note.Note.Jumps.All))
        {
            if (logMicros <= jump.FromMicros || logMicros >= jump.ToMicros)
                continue;
            long fromMicros = jump.FromMicros - Math.Min(jump.ToMicros - logMicros, OldTimeMicrosMax);
            return new ClockDoubt(fromMicros, jump.FromMicros + aheadMicros, jump.ToMicros + aheadMicros);
        }
        return null;
    }

    // The latest time that the clocks are known to have shown between a note and the next one. The log's time may have
    // jumped just before the next, or the clocks may have been set back, so only the last record is evidence then.
    private long EndOf(int place)
    {
        if (place == _notes.Count - 1)
            return long.MaxValue;
        PlacedNote note = _notes[place];
        PlacedNote next = _notes[place + 1];
        long untilNextMicros = Math.Min(note.ClocksAt(next.TimeMicros), next.ClocksAt(next.TimeMicros));
        return Math.Max(note.ClocksAt(next.PreviousMicros), untilNextMicros);
    }

    // Leaders before 0.13.0 have not noted the end of a difference. They only stopped repeating their note.
    private void EndOutdatedNote(long laterRecordMicros)
    {
        PlacedNote last = _notes[^1];
        long endMicros = last.TimeMicros + ValidMicros;
        if (last.Note.ClocksAheadMicros != 0 && laterRecordMicros > endMicros)
            _notes.Add(new PlacedNote(last.Index, endMicros, last.TimeMicros, TimeNote.Empty));
    }
}
