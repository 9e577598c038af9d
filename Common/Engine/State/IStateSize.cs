namespace Chorus.Common.State;

/// <summary>A state machine that may be able to tell how much memory its state takes.</summary>
internal interface IMeasuredState
{
    /// <summary>Measures the state; null if it cannot be measured, and then no memory quota applies.</summary>
    IStateSize? Size { get; }
}

/// <summary>What a leader needs to know of a state to keep it within a memory quota.</summary>
internal interface IStateSize
{
    /// <summary>The memory that the state takes. Any thread.</summary>
    long UsedBytes { get; }

    /// <summary>The most that a valid command adds to <see cref="UsedBytes"/> in any state. Any thread.</summary>
    long GrowthBytesMax(ReadOnlySpan<byte> command);

    /// <summary>Whether a valid command may enlarge the current state. Only on the thread that applies.</summary>
    bool Grows(ReadOnlySpan<byte> command);
}
