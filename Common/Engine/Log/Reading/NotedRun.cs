using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>A <see cref="TimeNote"/> at its place in a log.</summary>
/// <param name="Index">The index of its record.</param>
/// <param name="TimeMicros">The time of that record.</param>
/// <param name="PreviousMicros">The time of the record before it.</param>
/// <param name="Note">What it says.</param>
internal sealed record PlacedNote(ulong Index, long TimeMicros, long PreviousMicros, TimeNote Note)
{
    /// <summary>How far the clocks were ahead of a later record, unless another note lies between the two.</summary>
    public long AheadAt(long timeMicros) => Note.AheadAfter(timeMicros - TimeMicros);

    /// <summary>The time of such a record by the clocks.</summary>
    public long ClocksAt(long timeMicros) => timeMicros + AheadAt(timeMicros);
}

/// <summary>The notes in a run of consecutive records.</summary>
/// <param name="SizeBytes">The length of the records.</param>
/// <param name="Notes">Oldest first. Of several in a row that tell of no trouble, only the first is kept.</param>
internal readonly record struct NotedRun(int SizeBytes, PlacedNote[] Notes)
{
    /// <summary>Finds the notes.</summary>
    /// <param name="records">Whole and verified.</param>
    /// <param name="first">The index of the first.</param>
    /// <param name="previousMicros">The time of the record before that.</param>
    public static NotedRun Of(ReadOnlySpan<byte> records, ulong first, long previousMicros)
    {
        List<PlacedNote>? notes = null;
        for (var walk = new RecordReader(records, new LogIndex(first), verify: false); walk.Read();)
        {
            Add(ref notes, walk.Header, walk.Payload, previousMicros);
            previousMicros = walk.Header.TimeMicros;
        }
        return new NotedRun(records.Length, notes?.ToArray() ?? []);
    }

    /// <summary>Takes the next record into account, for a caller that walks the run itself.</summary>
    public static void Add(
        ref List<PlacedNote>? notes, in RecordHeader header, ReadOnlySpan<byte> payload, long previousMicros)
    {
        if (TimeNote.Read(header.Kind, payload) is not { } note)
            return;
        notes ??= [];
        if (notes.Count == 0 || note.TellsOfTrouble || notes[^1].Note.TellsOfTrouble)
            notes.Add(new PlacedNote(header.Index.Value, header.TimeMicros, previousMicros, note));
    }
}
