using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Log;

/// <summary>Why a leader says how far the clocks are from the log's time.</summary>
internal enum NoteCause
{
    /// <summary>The difference is not what the previous note predicts. Earlier releases name no other cause.</summary>
    Step = 0,

    /// <summary>It is what the previous note predicts.</summary>
    Repeat = 1,

    /// <summary>The leader is new, and does not know the previous note.</summary>
    Election = 2,
}

/// <summary>What a leader says about the log's time, in a record without an operation.</summary>
/// <remarks>An empty record is a note too: it says that the clocks agree with its time.</remarks>
/// <param name="LagSkippedAtMicros">See <see cref="LagSkip"/>; 0 if there was none.</param>
/// <param name="Jumps">The jumps that the leader knows of.</param>
/// <param name="ClocksAheadMicros">
/// How far the clocks of a majority are ahead of the record's time, within <see cref="ToleranceMicros"/>; negative if
/// they are behind it.
/// </param>
/// <param name="Cause">Is stored only with a difference.</param>
internal sealed record TimeNote(
    long LagSkippedAtMicros, PauseJumps Jumps, long ClocksAheadMicros, NoteCause Cause = NoteCause.Step)
{
    /// <summary>Up to this difference, the log's time counts as agreeing with the clocks.</summary>
    public const long ToleranceMicros = 1_000_000;

    /// <summary>While they disagree, the leader repeats the note after this time.</summary>
    public const long IntervalMicros = 60_000_000;

    /// <summary>It also does so after this many bytes of records, so that a reader need not search far.</summary>
    public const long IntervalBytes = 4 << 20;

    /// <summary>
    /// The log's time runs faster or slower than the clocks by one part in so many while it differs from them. Readers
    /// rely on that between two notes.
    /// </summary>
    public const int CorrectionPart = 4;

    public static TimeNote Empty { get; } = new(0, PauseJumps.None, 0);

    /// <summary>Whether it says more than that the time is right.</summary>
    public bool TellsOfTrouble => ClocksAheadMicros != 0 || Jumps.All.Count > 0;

    /// <summary>Reads a record; null if it is not a note.</summary>
    public static TimeNote? Read(RecordKind kind, ReadOnlySpan<byte> payload)
    {
        if (kind != RecordKind.NoOp)
            return null;
        if (payload.IsEmpty)
            return Empty;
        // The outcomes of commands are frequent, and are not parsed here. They begin with a lower field.
        var fields = new WireReader(payload);
        if (!fields.Read() || fields.Field < CommandOutcomes.LagSkippedAtMicrosFieldNumber)
            return null;
        if (CommandOutcomes.Parser.ParseOrNull(payload) is not { } note)
            return null;
        PauseJumps jumps = PauseJumps.Parse(note.PauseJumps.Span);
        return new TimeNote(note.LagSkippedAtMicros, jumps, note.ClocksAheadMicros, (NoteCause)note.NoteCause);
    }

    /// <summary>What is left of the difference after some of the log's time has passed.</summary>
    public long AheadAfter(long passedMicros) => ClocksAheadMicros >= 0
        ? Math.Max(0, ClocksAheadMicros - (Math.Max(0, passedMicros) / (CorrectionPart + 1)))
        : Math.Min(0, ClocksAheadMicros + (Math.Max(0, passedMicros) / (CorrectionPart - 1)));

    /// <summary>The payload of its record.</summary>
    public byte[] ToPayload() => new CommandOutcomes
    {
        LagSkippedAtMicros = LagSkippedAtMicros,
        PauseJumps = Jumps.ToByteString(),
        ClocksAheadMicros = ClocksAheadMicros,
        NoteCause = ClocksAheadMicros == 0 ? 0 : (uint)Cause,
    }.ToByteArray();
}
