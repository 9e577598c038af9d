using Chorus.Common.Storage;

namespace Chorus.Common.Store;

/// <summary>The sizes and times of compaction that no topic chooses.</summary>
internal sealed record CompactionOptions
{
    // What a key costs in the dictionary of a survey.
    private const int KeyBytes = 44;

    /// <summary>A block takes no further message beyond this length, before compression.</summary>
    public int BlockBytes { get; init; } = 256 << 10;

    /// <summary>How much the cleaner reads at once, while writes of messages and other reads wait.</summary>
    public int PageBytes { get; init; } = 1 << 20;

    /// <summary>Most keys that the cleaner has in memory. For more, it reads the partition several times.</summary>
    public int KeysMax { get; init; } = (int)(MemoryBudget.Share(32, 32 << 20) / KeyBytes);

    /// <summary>How long messages stay by default, so that readers and Loggers that keep up get all.</summary>
    public long LagMicros { get; init; } = 600_000_000;

    /// <summary>The least growth of a partition for which the cleaner looks at it.</summary>
    public long GrowthBytesMin { get; init; } = 1 << 20;

    /// <summary>On average, the looks for the number of new messages read no more of a partition than this.</summary>
    public long CountedBytesPerSecond { get; init; } = 1 << 20;

    /// <summary>It looks after this time in any case, since a few tombstones can delete much.</summary>
    public long PatienceMicros { get; init; } = 86_400_000_000;

    /// <summary>The pause between two searches for work.</summary>
    public long SearchMicros { get; init; } = 1_000_000;

    /// <summary>The least pause of a partition after a forced pass, or after one that has failed.</summary>
    public long PauseMicros { get; init; } = 5_000_000;

    /// <summary>On average, forced passes copy no more of a partition than this.</summary>
    public long ForcedBytesPerSecond { get; init; } = 16 << 10;

    /// <summary>On average, a partition has one forced pass in this time, because each gives Loggers a file.</summary>
    public long ForcedPassMicros => 60 * PauseMicros;

    /// <summary>How many forced passes may come sooner than that.</summary>
    public int ForcedPassesBurst { get; init; } = 60;

    /// <summary>How old the state may be from which a replica serves a compacted topic.</summary>
    public long FreshMicros { get; init; } = 20_000_000;

    /// <summary>Added to the time that tombstones stay, because of such replicas.</summary>
    public long TombstoneMarginMicros => 3 * FreshMicros;
}
