using Chorus.Common.Storage;

namespace Chorus.Common.Reading;

/// <summary>The limits of a port's dispatchers, and the clock and threads that the simulator replaces.</summary>
internal sealed record DispatchOptions
{
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Runs work on another thread, after the work that already waits.</summary>
    public Action<Action> Post { get; init; } =
        work => ThreadPool.UnsafeQueueUserWorkItem(static action => action(), work, preferLocal: false);

    /// <summary>Is charged for the windows.</summary>
    public MemoryBudget Budget { get; init; } = MemoryBudget.Process;

    /// <summary>The size of one topic's window. Beyond it, the oldest pages leave.</summary>
    public long WindowBytesMax { get; init; } = MemoryBudget.Share(64, 32 << 20);

    /// <summary>About how many messages of a window a subscriber examines before it needs a turn.</summary>
    public int StepMessages { get; init; } = 2_048;

    /// <summary>How many subscribers compare all keys of a <see cref="PageGroup"/> before one sorts them.</summary>
    public int ScansBeforeSort { get; init; } = 8;

    /// <summary>How many subscribers scan memory at a time, and how many of each topic fetch a page.</summary>
    public int Turns { get; init; } = Math.Clamp(Environment.ProcessorCount / 2, 1, 4);
}
