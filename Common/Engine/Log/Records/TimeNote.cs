using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Log;

/// <summary>What a leader says about the log's time, in a record without an operation.</summary>
/// <param name="LagSkippedAtMicros">See <see cref="LagSkip"/>; 0 if there was none.</param>
/// <param name="Jumps">The jumps that the leader knows of.</param>
/// <param name="ClocksAheadMicros">
/// How far the clocks of a majority are ahead of the record's time: negative if they are behind it, and 0 for up to
/// <see cref="ToleranceMicros"/>.
/// </param>
internal sealed record TimeNote(long LagSkippedAtMicros, PauseJumps Jumps, long ClocksAheadMicros)
{
    /// <summary>Up to this difference, the log's time counts as agreeing with the clocks.</summary>
    public const long ToleranceMicros = 1_000_000;

    /// <summary>While they disagree, every record has a note within this distance.</summary>
    public const long IntervalMicros = 60_000_000;

    /// <summary>Reads a record; null if it is not a note.</summary>
    public static TimeNote? Read(RecordKind kind, ReadOnlySpan<byte> payload)
    {
        if (kind != RecordKind.NoOp)
            return null;
        // The outcomes of commands are frequent, and are not parsed here. They begin with a lower field.
        var fields = new WireReader(payload);
        if (!fields.Read() || fields.Field < CommandOutcomes.LagSkippedAtMicrosFieldNumber)
            return null;
        return CommandOutcomes.Parser.ParseOrNull(payload) is { } note
            ? new TimeNote(note.LagSkippedAtMicros, PauseJumps.Parse(note.PauseJumps.Span), note.ClocksAheadMicros)
            : null;
    }

    /// <summary>The payload of its record.</summary>
    public byte[] ToPayload() => new CommandOutcomes
    {
        LagSkippedAtMicros = LagSkippedAtMicros,
        PauseJumps = Jumps.ToByteString(),
        ClocksAheadMicros = ClocksAheadMicros,
    }.ToByteArray();
}
