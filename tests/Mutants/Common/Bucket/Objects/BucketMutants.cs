namespace Chorus;

/// <summary>Deliberate breakages of the rules of the bucket, which the simulator must find.</summary>
internal static class BucketMutants
{
    public static bool
        // An object counts as stored when its put has returned.
        PutsTrusted = false,
        // The local log is cut without regard to the bucket.
        LogCutBeforeUpload = false,
        // Message files are removed without regard to the bucket.
        MessagesRemovedBeforeUpload = false,
        // A Logger continues the log in the bucket without comparing it with its own.
        HistoriesNotCompared = false,
        // After a gap in the log, a Logger serves the messages in the bucket without comparing them.
        MessagesNotCompared = false,
        // A Logger uploads a message file that contradicts an object in the bucket.
        UploadsNotCompared = false,
        // A bucket that is ahead of the Logger counts as up to date.
        AheadMeansUploaded = false,
        // A base is written although some of its messages are lost.
        BasesWithoutMessages = false,
        // A base counts although objects that it needs are missing.
        IncompleteBasesCount = false,
        // After a gap, the next base comes at the usual time.
        NoBaseAfterGap = false,
        // A restore continues after a hole in the log.
        HolesCrossed = false,
        // A Logger uploads log that retention has deleted.
        PrunedLogUploaded = false,
        // A Logger uploads messages that retention has deleted.
        PrunedMessagesUploaded = false,
        // Retention deletes all parts of snapshots that no base lists, also those of an upload under way.
        UnlistedPartsPruned = false,
        // A Logger lists its bucket only when it starts.
        NeverAudited = false,
        // Audits list objects, and never read them.
        NeverReadBack = false,
        // An object that is known to be damaged counts for a restore.
        DamagedObjectsCount = false,
        // An audit does not check the objects that the log's uploader has listed and not reached yet.
        OldListingsTrusted = false,
        // All uploaded log counts as restorable, with or without a base.
        LogMeansRestorable = false,
        // A restore does not rebuild the messages that only the log has.
        LogMessagesDropped = false,
        // Retention deletes messages without recording where their partition starts.
        StartsNotStored = false,
        // Retention deletes old messages that a base still needs.
        NeededMessagesPruned = false;
}
