using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Settings of a hosted consumer.</summary>
public sealed record HostedConsumerOptions
{
    internal const int DefaultConcurrency = 8;

    private static readonly TimeSpan LeaseMax = TimeSpan.FromMilliseconds(TopicLimits.LeaseMsMax);

    /// <summary>
    /// Whether the consumer is a work queue: any number of processes take single messages, in no order, and one that
    /// fails or runs long holds up no other. Default false: each partition in order.
    /// </summary>
    public bool Shared { get; init; }

    /// <summary>
    /// With <see cref="Shared"/>: the work queue runs one job of each partition at a time, the oldest first. It is
    /// created that way, and the consumer fails if an existing queue does not keep order.
    /// </summary>
    public bool Fifo { get; init; }

    /// <summary>
    /// With <see cref="Shared"/>: the work queue runs one job of each key at a time, the oldest first, and other keys
    /// go on. It is created that way, and the consumer fails if an existing queue has another order or none.
    /// </summary>
    public bool OrderByKey { get; init; }

    /// <summary>How many messages of a shared consumer this process handles at once, up to 1,024. Default 8.</summary>
    public int? Concurrency { get; init; }

    /// <summary>
    /// How often the handler may fail before the message becomes a dead letter. By default an ordered consumer and a
    /// queue with order retry until the handler throws <see cref="RejectMessageException"/>. Other queues try 5 times.
    /// </summary>
    public int? Tries { get; init; }

    /// <summary>The pause after the first failure. It doubles with each, up to 64 times this. Default 1 s.</summary>
    public TimeSpan RetryDelay { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Keeps retrying a message for at least this long, up to 30 days, with as many tries as that takes. The pause then
    /// doubles up to a 24th of this, at most an hour, and has jitter. Default zero: only <see cref="Tries"/> counts.
    /// </summary>
    public TimeSpan RetryFor { get; init; }

    /// <summary>How long one call of the handler may take, up to a day. Default one minute.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>
    /// In a sharded store it needs the slot of the topic. Default: <c>{orders}.billing.dead</c> for the topic
    /// <c>orders</c> and the consumer <c>billing</c>; a topic that has a tag gets no braces.
    /// </summary>
    public string? DeadLetterTopic { get; init; }

    /// <inheritdoc cref="ConsumeOptions.Lease"/>
    public TimeSpan Lease { get; init; } = TimeSpan.FromSeconds(10);

    /// <inheritdoc cref="ConsumeOptions.BeginsAtEnd"/>
    public bool BeginsAtEnd { get; init; }

    /// <inheritdoc cref="ConsumeOptions.IncludesHistory"/>
    public bool IncludesHistory { get; init; }

    /// <summary>
    /// Called for messages that are no longer kept; the consumer continues after them. Null: it fails instead.
    /// </summary>
    public Action<TopicGapException>? OnGap { get; init; }

    /// <summary>The key of <c>AddKeyedChorusClient</c>; null for the cluster of <c>AddChorusClient</c>.</summary>
    public object? ClientKey { get; init; }

    internal void Validate()
    {
        if (IncludesHistory && Shared)
            throw new ArgumentException("IncludesHistory needs Shared = false, because only replicas keep jobs");
        if (Fifo && !Shared)
            throw new ArgumentException("Fifo needs Shared = true, because it is a setting of a work queue");
        if (OrderByKey && !Shared)
            throw new ArgumentException("OrderByKey needs Shared = true, because it is a setting of a work queue");
        if (OrderByKey && Fifo)
            throw new ArgumentException("a queue has one order; set only one of OrderByKey and Fifo");
        if (Concurrency is not null && !Shared)
            throw new ArgumentException("Concurrency needs Shared = true, because it gives up the order");
        ArgumentOutOfRangeException.ThrowIfLessThan(Concurrency ?? 1, 1, nameof(Concurrency));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Concurrency ?? 1, JobRules.CountMax, nameof(Concurrency));
        ArgumentOutOfRangeException.ThrowIfLessThan(Tries ?? 1, 1, nameof(Tries));
        ArgumentOutOfRangeException.ThrowIfLessThan(RetryDelay, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(RetryDelay, TimeSpan.FromHours(1));
        ArgumentOutOfRangeException.ThrowIfLessThan(RetryFor, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(RetryFor, RetrySchedule.SpanMax);
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(Timeout, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Timeout, TimeSpan.FromDays(1));
        ArgumentOutOfRangeException.ThrowIfLessThan(Lease, TimeSpan.FromMilliseconds(TopicLimits.LeaseMsMin));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Lease, LeaseMax);
    }
}
