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
        // The messages leave the upstream whenever the log does, even for a moment.
        MessagesJoinTrials = false,
        // An upstream that does not call itself cut off is up to date.
        UpstreamIndexIgnored = false,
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
        // A source that has failed once is not tried again.
        SourcesNeverRetried = false;
}
