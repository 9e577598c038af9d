namespace Chorus.Common.Protocol;

/// <summary>
/// Deliberate breakages of the rules for what Kafka's clients hold while the cluster changes, which the simulator must
/// find.
/// </summary>
internal static class KafkaClientMutants
{
#if CHORUS_SIMULATION
#pragma warning disable CA2211, CS0649 // switches that the simulator sets between runs
    public static bool
#else
    public const bool
#endif
        // A port sends a batch that follows none of its connection without asking the store.
        BatchesUnchecked = false,
        // A batch whose history is lost goes on at its first attempt.
        FirstAttemptsResume = false,
        // A batch behind one that has failed is out of order.
        FollowersOutOfOrder = false,
        // A connection waits for the retry of a batch that another connection has stored meanwhile.
        FailuresAwaitedForEver = false,
        // A port never sends RESUME.
        ProducersNeverResume = false,
        // A producer may skip sequences after a restore, but not after a late batch in a topic that was created again.
        OnlyRestoresLeaveGaps = false,
        // The repeat of a batch of a deleted topic is out of order once the next batch is in the new topic.
        DeletedBatchesOutOfOrder = false,
        // The repeat of a producer's first batch is not checked.
        FirstBatchesUnchecked = false,
        // A displaced producer's batch fails, although it is too young to be a repeat.
        YoungBatchesRefused = false,
        // Its batch goes on, although it may be a repeat.
        LateRetriesResume = false,
        // A batch that cannot go on gets UNKNOWN_PRODUCER_ID.
        RefusalsStopProducers = false,
        // A restore keeps the producers although the cluster cannot use RESUME.
        RestoresKeepProducers = false,
        // A restore forgets the producers although it can.
        RestoresForgetProducers = false;
}
