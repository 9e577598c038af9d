using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>The commands and queries behind a Produce, with their results as Kafka's errors. Thread-safe.</summary>
/// <param name="client">The way to the store.</param>
/// <param name="budget">Counts the commands that are under way.</param>
/// <param name="time">The clock.</param>
internal sealed class AppendStore(ICommandClient client, MemoryBudget budget, TimeProvider time)
{
    /// <summary>The result of a batch whose producer has stored one of a later epoch.</summary>
    public static readonly Appended StaleEpoch =
        new(new(KafkaError.InvalidProducerEpoch, "the producer has a newer epoch"));

    // A change of settings at another replica takes effect here within this time, unless lookups are slow.
    private static readonly TimeSpan RulesLifetime = TimeSpan.FromSeconds(1);
    private const int RulesMax = 16_384;

    private readonly ConcurrentDictionary<string, (ProduceRules Rules, long Timestamp)> _rules = [];
    private long _changes;

    // Clients report the batch as failed, and go on in a new epoch. UNKNOWN_PRODUCER_ID would stop librdkafka for good
    // if it has retried the batch, and Java's producer would repeat the batch unnoticed.
    private static KafkaError CannotGoOn => KafkaError.InvalidProducerEpoch;

    /// <summary>Whether there is memory to keep batches beside the commands that copy them.</summary>
    public bool HasSpareMemory => budget.UsedBytes <= budget.BytesMax / 2;

    /// <summary>What a producer is told of a verdict.</summary>
    public static Appended ResultOf(KafkaBatchResult result) => result.Verdict switch
    {
        Verdict.Appended or Verdict.Repeated => new(default, (long)result.Offset),
        Verdict.StaleEpoch => StaleEpoch,
        Verdict.OutOfOrder => new(new(KafkaError.OutOfOrderSequenceNumber, "an earlier batch is not stored")),
        Verdict.Forgotten => CrowdedOut(
            CannotGoOn,
            "the producer was forgotten to make room for others, and this batch is old enough to be a repeat; start "
                + "fewer short-lived idempotent producers"),
        Verdict.Full => new(new(
            KafkaError.KafkaStorageError,
            "the topic is full of messages that are not consumed yet; run its consumers, or raise its size")),
        _ => CrowdedOut(KafkaError.NotEnoughReplicas, "too many idempotent producers have begun within ten minutes"),
    };

    /// <summary>What the settings of a topic demand of its batches; or null, and why they are not known.</summary>
    public async ValueTask<(ProduceRules? Rules, KafkaOutcome Failure)> RulesOfAsync(string topic)
    {
        if (KnownRulesOf(topic) is { } known)
            return (known, default);
        long now = time.GetTimestamp();
        long changes = Interlocked.Read(ref _changes);
        (TopicInfo? info, KafkaOutcome failure) = await FindAsync(topic, new TopicQuery()).ConfigureAwait(false);
        if (info is null)
            return (null, failure);
        if (_rules.Count >= RulesMax)
            _rules.Clear();
        var rules = new ProduceRules(info.Settings, time);
        // If a slow result were too old on arrival, every append would ask again, and so keep the store slow.
        long halfLifetime = (long)(RulesLifetime.TotalSeconds / 2 * time.TimestampFrequency);
        _rules[topic] = (rules, Math.Max(now, time.GetTimestamp() - halfLifetime));
        // The lookup may have been answered before a change.
        if (Interlocked.Read(ref _changes) != changes)
            _rules.TryRemove(topic, out _);
        return (rules, default);
    }

    /// <summary>The same without asking the store; null if that would be needed.</summary>
    public ProduceRules? KnownRulesOf(string topic) =>
        _rules.TryGetValue(topic, out var known) && time.GetElapsedTime(known.Timestamp) < RulesLifetime
            ? known.Rules
            : null;

    /// <summary>The settings of a topic have changed.</summary>
    public void ForgetRules(string topic)
    {
        Interlocked.Increment(ref _changes);
        _rules.TryRemove(topic, out _);
    }

    /// <summary>How a batch fits the earlier ones of its producer; or null, and why that is not known.</summary>
    public async Task<(KafkaBatchResult? Result, KafkaOutcome Failure)> CheckAsync(Lane lane, ProducedBatch batch)
    {
        var query = new TopicQuery { Check = new() { Partition = (uint)lane.Partition, Batch = batch.Header } };
        (TopicInfo? info, KafkaOutcome failure) = await FindAsync(lane.Topic, query).ConfigureAwait(false);
        if (info is null)
            return (null, failure);
        // A missing partition has no answer. Then the command decides.
        KafkaBatchResult result = info.Checked ?? new KafkaBatchResult();
        if (result.Verdict == Verdict.Forgotten && !MayBeLateRetry(batch))
            result.Verdict = Verdict.HistoryLost;
        return (result, default);
    }

    /// <summary>Sends batches in one command.</summary>
    /// <param name="kind">APPEND or RESUME.</param>
    /// <param name="lane">The partition.</param>
    /// <param name="batches">In their order.</param>
    /// <param name="keepsMessages">If not, they are disposed of as soon as the command has a copy.</param>
    /// <param name="topicId">Unless it is 0, a topic with another id counts as unknown.</param>
    public async Task<Appended[]> AppendAsync(
        Kind kind, Lane lane, ProducedBatch[] batches, bool keepsMessages, ulong topicId = 0)
    {
        CancellationToken abandoned = batches.All(one => one.Abandoned.CanBeCanceled) ? batches[0].Abandoned : default;
        if (abandoned.IsCancellationRequested)
            return Array.ConvertAll(batches, _ => new Appended(new(KafkaError.RequestTimedOut, "the client has gone")));
        var step = new TopicStep
        {
            Kind = kind == Kind.Append ? KindToAppend(batches) : kind,
            Topic = lane.Topic,
            TopicId = topicId,
            Partition = (uint)lane.Partition,
            Batches = { batches.Select(one => one.Header) },
        };
        using var command = new PooledBuffer(budget);
        TopicCommand.BeginWrite(command, step, batches.Sum(one => one.Messages.Length));
        foreach (PooledBuffer messages in batches.Select(one => one.Messages))
        {
            messages.Written.Span.CopyTo(command.Append(messages.Length));
            if (!keepsMessages)
                messages.Dispose();
        }
        ClientResult result = await client.WriteAsync(command.Written, abandoned).ConfigureAwait(false);
        if (!result.IsOk)
        {
            var failure = new Appended(FailureOf(result));
            return Array.ConvertAll(batches, _ => failure);
        }
        TopicResult applied = TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0];
        return [.. applied.Batches.Select(batch => ResultOf(batch) with { TopicId = applied.TopicId })];
    }

    /// <summary>A producer id for the port's own use, from the group that has a topic; 0 if the store fails.</summary>
    public async Task<ulong> NewProducerAsync(Lane lane)
    {
        var step = new TopicStep { Kind = Kind.NewProducer, Topic = lane.Topic };
        ClientResult result = await client.WriteAsync(TopicCommand.Write(step)).ConfigureAwait(false);
        return result.IsOk ? TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0].Producer : 0;
    }

    // The oldest kind of step that can hold them.
    private static Kind KindToAppend(ProducedBatch[] batches)
    {
        BatchExcess excess = batches[0].Excess;
        if (excess.HasFlag(BatchExcess.LargeMessage))
            return Kind.AppendLarge;
        return excess == BatchExcess.Divided || batches.Any(one => CompressedBatch.Begins(one.Messages.Written.Span))
            ? Kind.AppendCompressed
            : Kind.Append;
    }

    private static Appended CrowdedOut(KafkaError error, string message) =>
        new(new(error, message)) { IsCrowdedOut = true };

    /// <summary>Only error 7 leaves open whether the batch is stored. Clients retry after each error.</summary>
    public static KafkaOutcome FailureOf(in ClientResult result) => result.Code switch
    {
        // An APPEND has no other condition.
        Code.ConditionFailed =>
            new(KafkaError.UnknownTopicOrPartition, TopicReply.Parser.ParseFrom(result.Payload.Span).Message),
        Code.NotLeader => new(KafkaError.NotLeaderOrFollower, result.Message),
        Code.DiskFull => new(KafkaError.KafkaStorageError, result.Message),
        // The batch is valid, so these refusals pass, like that of a restored group before its rebind.
        Code.Overloaded or Code.Refused or Code.BadRequest or Code.TooLarge =>
            new(KafkaError.NotEnoughReplicas, result.Message),
        _ => new(KafkaError.RequestTimedOut, result.Message),
    };

    private bool MayBeLateRetry(ProducedBatch batch)
    {
        long nowMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        long newestMs = 0;
        foreach (ReadOnlyMemory<byte> part in batch.Expand())
        {
            for (var messages = new WireReader(part.Span); messages.Read();)
                newestMs = Math.Max(newestMs, MessageBatch.TimeMsOf(messages.Bytes, recordMicros: 0));
        }
        return KafkaProducers.MayBeLateRetry(batch.Header.Producer, Math.Min(newestMs, nowMs) * 1_000, nowMs * 1_000);
    }

    private async Task<(TopicInfo? Info, KafkaOutcome Failure)> FindAsync(string topic, TopicQuery query)
    {
        ClientResult result = await client.ReadAsync(TopicCommand.Query(topic, query)).ConfigureAwait(false);
        if (!result.IsOk)
            return (null, new(KafkaError.NotLeaderOrFollower, result.Message));
        return TopicList.Parser.ParseFrom(result.Payload.Span).Topics is [{ } info]
            ? (info, default)
            : (null, new(KafkaError.UnknownTopicOrPartition, $"there is no topic {topic}"));
    }
}
