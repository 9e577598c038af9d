namespace Chorus.Common.Shards;

/// <summary>Sizes and pauses of moves.</summary>
internal sealed record ShardMoverOptions
{
    /// <summary>Most slots of a move.</summary>
    public int SlotsMax { get; init; } = 64;

    /// <summary>
    /// Most memory of a move; a single slot may have more. If the exporting replica fails while the slots are frozen,
    /// their clients wait until this much is copied again.
    /// </summary>
    public ulong BytesMax { get; init; } = 32 << 20;

    /// <summary>Most bytes of a piece; a single entry may have more.</summary>
    public uint PieceBytesMax { get; init; } = 256 << 10;

    /// <summary>A move is decided when the target lacks no more than this.</summary>
    public ulong BehindBytesMax { get; init; } = 256 << 10;

    /// <summary>The pause after a piece, as a multiple of the time that the piece took.</summary>
    public int PausePerPiece { get; init; } = 1;

    /// <summary>Most difference between the clocks of two groups that exchange slots.</summary>
    public long ClockSkewMsMax { get; init; } = ShardClocks.SkewMsMax;

    /// <summary>Pause between two looks at a map that wants no move.</summary>
    public long IdleMs { get; init; } = 200;

    /// <summary>Pause before a move that failed is tried again. Other moves go first.</summary>
    public long RetryMs { get; init; } = 1_000;

    /// <summary>Pause between two checks of a group's members.</summary>
    public long MembersMs { get; init; } = 3_000;
}
