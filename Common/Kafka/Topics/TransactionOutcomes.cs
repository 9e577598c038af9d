using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>What transactional producers are told. docs/design/transactions.md gives the reason for each error.
/// </summary>
internal static class TransactionOutcomes
{
    public static readonly KafkaOutcome Sharded = new(
        KafkaError.TransactionalIdAuthorizationFailed,
        "a sharded store has no Kafka transactions; remove transactional.id, or use a cluster that is not sharded");

    public static KafkaOutcome Of(string id, TransactionReply reply) => reply.Verdict switch
    {
        Verdict.Ok => default,
        Verdict.Stale => new(KafkaError.ConcurrentTransactions),
        Verdict.Sharded => Sharded,
        Verdict.OffsetsRefused => new((KafkaError)reply.GroupError),
        Verdict.UnknownId => About(
            id, KafkaError.InvalidProducerIdMapping,
            "the cluster was restored, or has dropped the idle id; abort, or start a new producer"),
        Verdict.Fenced => About(
            id, KafkaError.ProducerFenced, "a newer producer has taken the id; give each running producer its own"),
        Verdict.TimedOut => About(
            id, KafkaError.ProducerFenced,
            "the transaction has timed out; start a new producer, and commit sooner or raise transaction.timeout.ms"),
        Verdict.NotOpen => About(id, KafkaError.InvalidTxnState, "no transaction is open"),
        Verdict.OutOfOrder => About(
            id, KafkaError.OutOfOrderSequenceNumber, "the batch does not follow the one before; abort"),
        Verdict.TooLarge => About(
            id, KafkaError.PolicyViolation, $"{TransactionRules.TooLargeText}; abort, and commit more often"),
        Verdict.TooManyBatches => About(
            id, KafkaError.PolicyViolation,
            $"{TransactionRules.TooManyBatchesText}; abort, and commit more often or raise linger.ms"),
        Verdict.RepeatDiffers => About(
            id, KafkaError.PolicyViolation,
            "a batch was sent again with other messages, as kafkajs does with those that have no key; abort, and give "
            + "each message a key or a partition"),
        Verdict.ExceedsTopic => About(
            id, KafkaError.PolicyViolation,
            "the transaction is larger than a topic's size limit, which would remove a part of it at once; abort, and "
            + "commit more often or raise the limit"),
        Verdict.TopicFull => About(
            id, KafkaError.PolicyViolation,
            "a topic is full of messages that are not consumed yet; run its consumers, or raise its size"),
        _ => About(
            id, KafkaError.PolicyViolation,
            $"a cluster can have {TransactionRules.IdsMax} open transactions, whose producers use "
            + $"{TransactionRules.SequencesMax} partitions in all; use fewer producers"),
    };

    /// <summary>Whether the leader has refused a command for a reason that no retry ends.</summary>
    public static bool IsLasting(in ClientResult result) => result.Code is Code.BadRequest or Code.TooLarge
        || RefusalReason.IsMemoryFull(result.Code, result.Payload.Span);

    /// <summary>The leader's refusal, as an error at which clients abort.</summary>
    public static KafkaOutcome RefusalOf(string id, in ClientResult result) =>
        About(id, KafkaError.PolicyViolation, $"{result.Message}. {result.Cure}");

    /// <summary>The same outcome for a request that predates PRODUCER_FENCED.</summary>
    public static KafkaOutcome WithOldFencing(KafkaOutcome outcome) =>
        outcome.Error == KafkaError.ProducerFenced ? outcome with { Error = KafkaError.InvalidProducerEpoch } : outcome;

    /// <summary>The error with which a client hears that a batch or offsets of its transaction are refused.</summary>
    /// <remarks>
    /// Kafka Streams shuts down at POLICY_VIOLATION. At the error of a timeout it starts a new producer instead, and
    /// does the work again. Other clients must not get that one: it ends a producer of librdkafka, which could have
    /// aborted and gone on.
    /// </remarks>
    public static KafkaError ForClient(string clientId, KafkaError error) =>
        error == KafkaError.PolicyViolation && IsStreams(clientId) ? KafkaError.InvalidProducerEpoch : error;

    /// <summary>Kafka Streams puts the name of its thread into the client id of every producer.</summary>
    public static bool IsStreams(string clientId) => clientId.Contains("-StreamThread-", StringComparison.Ordinal);

    /// <summary>An error whose cause names the id.</summary>
    public static KafkaOutcome About(string id, KafkaError error, string text) =>
        new(error, $"transactional id {TransactionRules.Show(id)}: {text}");
}
