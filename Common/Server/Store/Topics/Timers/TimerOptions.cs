namespace Chorus.Common.Store;

/// <summary>How a leader fires timers. What exceeds the limits of a round waits for the next one.</summary>
internal sealed record TimerOptions
{
    /// <summary>The least time between two rounds, which leaves the loop to other writes during a backlog.</summary>
    public long RoundMicros { get; init; } = 10_000;

    /// <summary>Most timers of a round. So many take the loop a little over a millisecond.</summary>
    public int RoundCountMax { get; init; } = 240;

    /// <summary>The size of the messages of a round. Each of its topics may exceed that by one message.</summary>
    public int RoundBytes { get; init; } = 1 << 20;

    /// <summary>Most topics of a round.</summary>
    public int RoundTopicsMax { get; init; } = 48;

    /// <summary>Looks up a time zone of this machine; null if it has none of that name.</summary>
    public Func<string, TimeZoneInfo?> FindZone { get; init; } = CronTimes.FindSystemZone;
}
