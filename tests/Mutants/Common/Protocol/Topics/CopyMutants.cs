namespace Chorus;

/// <summary>Deliberate breakages of the rules by which a Logger chooses and leaves its sources.</summary>
internal static class CopyMutants
{
    public static bool
        // The log comes from a replica as soon as the upstream is a second behind.
        LogLeavesLateUpstream = false,
        // The messages come from a replica as long as the upstream is far behind.
        MessagesLeaveLateUpstream = false,
        // An upstream that is heard is followed, however far behind it is.
        LateUpstreamKept = false,
        // A Logger returns only to an upstream that has caught up.
        OnlyLevelUpstreamRejoined = false,
        // An upstream is left although a long record is reaching it.
        ReceivingUpstreamLeft = false,
        // A Logger returns to an upstream that has only the records which this Logger has given it.
        FedUpstreamRejoined = false,
        // A Logger that hears its upstream takes itself to be in touch with the cluster.
        UpstreamsVouch = false,
        // An open stream stays where it is when the log moves to another source.
        MessagesStayBehindLog = false,
        // After a trial of the replicas, the stream stays there until a long chunk has ended.
        LongChunksOutlastTrials = false,
        // A replica is left because its heartbeats wait behind its records.
        QueuedFeedLeft = false,
        // Heartbeats that lack a record for five seconds prove that the cluster has lost it.
        HeartbeatsProveDivergence = false,
        // A replica's list of files counts although it has not applied the messages.
        UnappliedListsProveGaps = false,
        // Each new topic sends all topics.
        CatalogsSentWhole = false,
        // Whatever a reference points at is stored, with a checksum that fits it.
        ReferencesTrusted = false,
        // A Logger goes on asking for references however often they fail.
        FailedReferencesRepeated = false,
        // References may name records that the Logger has cut, or has never had.
        MissingRecordsReferredTo = false,
        // Messages wait for a log that stands still.
        StoppedLogAwaited = false,
        // The replicas hear that messages are copied before those are flushed.
        CopyReportedBeforeFlush = false,
        // The replicas hear that messages are copied which the Logger has gone on without.
        GapsReportedAsCopied = false,
        // A Logger takes the topics that its upstream lists as deleted for living ones.
        UpstreamDeletionsIgnored = false,
        // A Logger no longer lists a deleted topic once its limit has removed the files.
        ForgottenTopicsUnlisted = false,
        // A log that is complete and quiet counts as stopped while the archive writes a backlog.
        QuietLogCountsAsStopped = false,
        // A restore takes only the messages of living topics from the log.
        HeirLacksDeletedTopics = false,
        // The messages stay with an upstream whose log is level, although its archive stands still.
        StalledArchiveKept = false,
        // A source that has failed once is not tried again.
        SourcesNeverRetried = false;
}
