namespace Chorus;

/// <summary>
/// Deliberate breakages of the rules for what Kafka's clients hold while the cluster changes, which the simulator must
/// find.
/// </summary>
internal static class KafkaClientMutants
{
    public static bool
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
        // The repeat of a batch before all that the partition remembers is out of order.
        OldRepeatsOutOfOrder = false,
        // The repeat of a producer's first batch is not checked.
        FirstBatchesUnchecked = false,
        // A displaced producer's batch fails, although it is too young to be a repeat.
        YoungBatchesRefused = false,
        // Its batch goes on, although it may be a repeat.
        LateRetriesResume = false,
        // A batch that cannot go on gets UNKNOWN_PRODUCER_ID.
        RefusalsStopProducers = false,
        // Each commit has the fence of its own check, however long its request has waited.
        FencesFollowChecks = false,
        // A member's new connection takes its fence without writing first.
        IdleLogsRepeatFences = false,
        // A commit sets an offset back although its client has closed the connection.
        AbandonedCommitsStored = false,
        // A connection that its client has closed takes its fence from a late check.
        AbandonedFencesRise = false,
        // A door notices that a client has gone only when it has read all its requests.
        UnreadRequestsHideCloses = false,
        // A connection goes on after a commit whose outcome is unknown.
        ConnectionsOutliveFailures = false,
        // A member keeps its positions when its topic is created again.
        MembersOutliveTopics = false,
        // A commit for a deleted topic is stored in its successor, although command version 6 is on.
        CommitsReachSuccessors = false,
        // A consumer with an earlier leader epoch is served.
        EarlierEpochsServed = false,
        // The epoch of a deleted topic ends only where the present one begins.
        EpochsOutliveTopics = false,
        // An epoch before a restore ends only where the topic has last got more partitions.
        GrowthHidesRestores = false;
}
