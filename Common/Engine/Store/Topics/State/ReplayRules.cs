using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// All differences between command versions in what <c>Apply</c> does with the same command. A stored log must replay
/// to the state that it first led to, so the older behavior stays for the commands before a switch.
/// </summary>
/// <remarks>
/// Only <c>Engine/Store</c> reads these flags, and each guards one condition. <c>ReplayTests</c> inverts them one by
/// one, and expects a stored log to replay differently.
/// </remarks>
/// <param name="version">The command version that the log has adopted so far.</param>
internal readonly struct ReplayRules(byte version)
{
    /// <summary>
    /// The oldest extent of each partition does not count against the size limit, so that <c>Apply</c> never removes
    /// too much. Leaders trim the excess.
    /// </summary>
    public bool KeepsOldestExtents { get; init; } = version >= CommandVersions.Retention;

    /// <summary>An extent closes when it reaches its partition's share of the size limit.</summary>
    public bool ExtentsFitSizeLimit { get; init; } = version >= CommandVersions.Retention;

    /// <summary>An extent records the highest time of its messages.</summary>
    public bool ExtentsRecordTimes { get; init; } = version >= CommandVersions.Retention;

    /// <summary>The removal of an extent by size makes all older messages due, however large the extents are.</summary>
    public bool LargeRemovalsMakeOlderDue { get; init; } = version >= CommandVersions.Retention;

    /// <summary>Those older messages stay due after a SET.</summary>
    public bool OlderStayDueAfterSet { get; init; } = version >= CommandVersions.Retention;

    /// <summary>A new topic stores batches as their producer has compressed them.</summary>
    public bool NewTopicsKeepCompression { get; init; } = version >= CommandVersions.Settings;

    /// <summary>Every step may carry a message of more than <see cref="TopicLimits.BatchBytesMax"/>.</summary>
    public bool AllowsLargeMessages { get; init; } = version >= CommandVersions.LargeMessages;

    /// <summary>A change of settings fails if the topic no longer has those that it expects.</summary>
    public bool ChecksExpectedSettings { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>A step fails if the topic is no longer as its user has seen it.</summary>
    public bool ChecksSeenState { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>A new consumer records the time of its creation.</summary>
    public bool ConsumersRecordCreation { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>A queue records which jobs are retries, so that they take turns with new jobs.</summary>
    public bool RetriesTakeTurns { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>A job whose lease keeps lapsing waits before its next attempt.</summary>
    public bool DelaysLapsedJobs { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>A job loses no attempt if its worker has said that it is stopping.</summary>
    public bool ExcusesStoppingWorkers { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>An ordered consumer counts the members whose lease ends at the same message.</summary>
    public bool CountsMemberCrashes { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>A transaction that commits an offset of a full topic may also publish to that topic.</summary>
    public bool CommitsPublishToFullTopics { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>The refusal of a full topic names the consumer that keeps it full.</summary>
    public bool FullTopicsNameConsumer { get; init; } = version >= CommandVersions.Jobs;

    /// <summary>Kafka's commit for a deleted topic does not reach a new topic of the same name.</summary>
    public bool RefusesCommitsOfDeletedTopics { get; init; } = version >= CommandVersions.Jobs;

    /// <summary><c>Apply</c> leaves the size limits of compacted topics to the leader.</summary>
    public bool LimitsAwaitPasses { get; init; } = version >= CommandVersions.LimitsAwaitPasses;

    /// <summary>A job that has failed keeps its last error.</summary>
    public bool JobsKeepErrors { get; init; } = version >= CommandVersions.JobErrors;

    /// <summary>A job of a queue with order counts the leases that lapse in a row.</summary>
    public bool FifoJobsCountCrashes { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>A job that was given back untried does not use up the turn of the retries.</summary>
    public bool UntriedJobsKeepTurn { get; init; } = version >= CommandVersions.JobErrors;

    /// <summary>The refusal of a full topic of dead letters has the whole commands that make room.</summary>
    public bool DeadLetterCuresNameConsumer { get; init; } = version >= CommandVersions.ReopenedJobs;

    /// <summary><c>Apply</c> limits the batches of a Kafka transaction, and leaves its bytes to the leader.</summary>
    public bool LimitsTransactionsByBatches { get; init; } = version >= CommandVersions.LargeTransactions;

    /// <summary>A staged batch keeps its fingerprint, so that a repeat with other messages is refused.</summary>
    public bool KeepsFingerprints { get; init; } = version >= CommandVersions.LargeTransactions;

    /// <summary>The response to a STAGE has the control index of its transactional id.</summary>
    public bool StagesReportControlIndex { get; init; } = version >= CommandVersions.LargeTransactions;

    /// <summary>The abort of a transaction without offsets leaves the index of its offsets as it is.</summary>
    public bool AbortsKeepOffsetsIndex { get; init; } = version >= CommandVersions.LargeTransactions;

    /// <summary>A full table of transactional ids first evicts those of an application that has many.</summary>
    public bool EvictsLongSeriesFirst { get; init; } = version >= CommandVersions.LargeTransactions;

    /// <summary>A new topic has no limit that removes messages, unless its creator names one.</summary>
    public bool NewTopicsKeepAll { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>The default size goes with the setting "until consumed", under which it has only refused.</summary>
    public bool DefaultSizeOnlyRefuses { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>Every new topic assigns keys to partitions as Kafka's Java producer does.</summary>
    public bool NewTopicsUseMurmur2 { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>No number of newer producers displaces one. The leader limits them by the memory quota.</summary>
    public bool KeepsAllProducers { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>A topic that gets more partitions records a boundary, and keeps what it knows of producers.</summary>
    public bool GrowthRecordsBoundary { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>A compacted topic that has messages gets no more partitions.</summary>
    public bool CompactionStopsGrowth { get; init; } = version >= CommandVersions.SafeDefaults;

    /// <summary>A partition keeps a hash beside the numbers of a producer, and so refuses other content.</summary>
    public bool RemembersContents { get; init; } = version >= CommandVersions.CheckedRepeats;

    /// <summary>The store keeps the content of each idempotency key, and so refuses another.</summary>
    public bool RemembersRequestNames { get; init; } = version >= CommandVersions.CheckedRepeats;

    /// <summary>A partition keeps the offset of a TRIM that purges.</summary>
    public bool RemembersPurges { get; init; } = version >= CommandVersions.Purges;

    /// <summary>The keys of a queue take turns, their backlogs are parked, and memory limits their open jobs.</summary>
    public bool KeysTakeTurns { get; init; } = version >= CommandVersions.KeyTurns;
}
