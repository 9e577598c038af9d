namespace Chorus.Common.Client;

/// <summary>Where reading begins.</summary>
public sealed record TopicPosition
{
    private TopicPosition()
    {
    }

    /// <summary>The oldest message that a replica or a Logger has. Reading waits for a silent Logger.</summary>
    public static TopicPosition Beginning { get; } = new() { IsBeginning = true };

    /// <summary>The next message that is published.</summary>
    public static TopicPosition End { get; } = new();

    internal bool IsBeginning { get; init; }

    internal long? Offset { get; private init; }

    /// <summary>The time that the caller has named, until <see cref="TopicReading"/> converts it.</summary>
    internal Moment? Since { get; init; }

    internal long NotBeforeMicros { get; init; }

    internal ulong TopicId { get; private init; }

    internal IReadOnlyList<long>? Offsets { get; private init; }

    internal int? LastCount { get; private init; }

    /// <summary>
    /// Before the newest messages that fit the keys and patterns of the reader, counted over all partitions that it
    /// reads. Only <see cref="TopicClient.ReadAsync"/> takes this position.
    /// </summary>
    /// <param name="count">How many; at least 1. If fewer are kept, the reader gets those.</param>
    public static TopicPosition Last(int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(count);
        return new TopicPosition { LastCount = count };
    }

    /// <summary>An offset, in each partition that is read. It is a gap if the message is no longer kept.</summary>
    public static TopicPosition At(long offset)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        return new TopicPosition { Offset = offset };
    }

    /// <summary>A stored position. Reading fails if the topic was deleted or restored since.</summary>
    /// <param name="topicId">The id of the topic.</param>
    /// <param name="offsets">For each partition, the next message to read. Those added since begin at 0.</param>
    public static TopicPosition At(ulong topicId, IReadOnlyList<long> offsets) => offsets.Any(offset => offset < 0)
        ? throw new ArgumentOutOfRangeException(nameof(offsets), "an offset must not be negative")
        : new TopicPosition { TopicId = topicId, Offsets = [.. offsets] };

    /// <summary>The oldest message that is kept and was published at or after a time.</summary>
    /// <remarks>A call with a time that has not come throws a <see cref="PastException"/>.</remarks>
    public static TopicPosition At(DateTimeOffset time) => At(Moment.FromDateTimeOffset(time));

    internal static TopicPosition At(Moment time) =>
        time == Moment.Now ? End : new TopicPosition { IsBeginning = true, Since = time };
}

/// <summary>What a reader or consumer does when messages cannot be delivered.</summary>
public abstract record DeliveryOptions
{
    private protected DeliveryOptions()
    {
    }

    /// <summary>Called for messages that are no longer kept; reading continues after them. Null: it throws.</summary>
    public Action<TopicGapException>? OnGap { get; init; }

    /// <summary>
    /// Called for every 20 seconds in which no server delivers, and if none is there at the start; reading keeps
    /// trying. Null: it throws instead.
    /// </summary>
    public Action<TopicException>? OnUnavailable { get; init; }

    /// <summary>Ends when the messages are delivered that the topic had at the start. Default false.</summary>
    public bool StopAtEnd { get; init; }

    /// <summary>Hears of optional history that is left out, if there is no <see cref="OnGap"/>.</summary>
    internal Action<TopicGapException>? OnSkipped { get; init; }

    /// <summary>Called once if the topic does not exist yet, before the wait for it.</summary>
    internal Action? OnMissing { get; init; }

    /// <summary>Called with the cause once a partition has waited two seconds for a server.</summary>
    internal Action<string>? OnWait { get; init; }

    /// <summary>Whether <see cref="OnUnavailable"/> also covers the start. A command ends then instead.</summary>
    internal bool WaitsForCluster { get; init; }

    /// <summary>How long no server may deliver.</summary>
    internal TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(20);
}

/// <summary>How a topic is read.</summary>
public sealed record ReadOptions : DeliveryOptions
{
    /// <summary>The only partition to read; null for all.</summary>
    public int? Partition { get; init; }

    /// <summary>
    /// Patterns for the whole key, in which <c>*</c> matches any bytes and <c>\</c> escapes. If this or
    /// <see cref="Keys"/> is set, a message must fit one of their 1 to 64 entries, which have up to 4 KiB together.
    /// Servers filter a backlog by the text before the first <c>*</c>; the client filters the rest.
    /// </summary>
    public IReadOnlyList<string>? Match { get; init; }

    /// <summary>Exact keys, in which no character has a special meaning. See <see cref="Match"/>.</summary>
    public IReadOnlyList<string>? Keys { get; init; }

    /// <summary>
    /// Whether <see cref="TopicPosition.Last"/> does without the trimmed messages once no Logger has served them for
    /// five seconds. It then calls <see cref="DeliveryOptions.OnGap"/>, if that is set, and does not throw. Other
    /// positions refuse this option. Default false: the reader waits, and gets no new messages meanwhile.
    /// </summary>
    public bool IsHistoryOptional { get; init; }

    /// <summary>
    /// Ends the reading before the first message of this time or a later one, and at the end of the topic. It must not
    /// lie in the future. Default null: no limit.
    /// </summary>
    public DateTimeOffset? To { get; init; }

    /// <exception cref="KeyFilterException">The keys or patterns are not valid.</exception>
    internal KeyFilter? ToFilter() => Keys is null && Match is null ? null : KeyFilter.Of(Keys ?? [], Match ?? []);
}

/// <summary>How a topic is consumed.</summary>
public sealed record ConsumeOptions : DeliveryOptions
{
    /// <summary>
    /// Whether a new consumer begins at the end, instead of at the oldest message of the replicas. Default false.
    /// </summary>
    public bool BeginsAtEnd { get; init; }

    /// <summary>
    /// Whether a new consumer also gets the trimmed messages that a Logger has. <see cref="BeginsAtEnd"/> takes
    /// precedence. Default false: if the replicas run with <c>-history</c>, the log then says how many it omits.
    /// </summary>
    public bool IncludesHistory { get; init; }

    /// <summary>How long after a crash this member keeps its partitions: 100 ms to an hour. Default 10 s.</summary>
    public TimeSpan Lease { get; init; } = TimeSpan.FromSeconds(10);
}
