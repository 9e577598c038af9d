namespace Chorus.Common.State;

/// <summary>What a leader needs to know of a state to keep it within a memory quota. Without it none applies.</summary>
internal interface IStateSize
{
    /// <summary>The memory that the state takes. Any thread.</summary>
    long UsedBytes { get; }

    /// <summary>The most that a valid command adds to <see cref="UsedBytes"/> in any state. Any thread.</summary>
    long GrowthBytesMax(ReadOnlySpan<byte> command);

    /// <summary>Whether a valid command may enlarge the current state. Only on the thread that applies.</summary>
    bool Grows(ReadOnlySpan<byte> command);

    /// <summary>How users can make room for a command that the quota has refused. Any thread.</summary>
    string HowToShrink(ReadOnlySpan<byte> refused) => "Delete data";
}
