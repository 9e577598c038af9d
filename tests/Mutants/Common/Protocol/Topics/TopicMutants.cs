namespace Chorus;

/// <summary>Deliberate breakages of the rules of topics, which the simulator must find.</summary>
internal static class TopicMutants
{
    public static bool
        // A transaction publishes although the condition of a key fails.
        FailedTransactionsPublish = false,
        // A snapshot gets its name before the message files are flushed.
        SnapshotBeforeFlush = false,
        // A fetched snapshot is installed before its messages are here.
        AdoptedWithoutMessages = false,
        // A file is deleted before the command that trims it is durable here.
        FilesGoBeforeTrimIsDurable = false,
        // A start trusts every file that exists, without the list of what was flushed.
        FilesTrustedAtStart = false,
        // A failed sync of a message file is ignored, as if a repeated one had succeeded.
        FailedSyncIgnored = false,
        // Files are verified in the page cache.
        PageCacheVerified = false,
        // A member is removed without a verification of the remaining voters' files.
        RemovedWithoutVerifying = false,
        // The log reuses memory from which the cache has borrowed a batch.
        LentMemoryReused = false,
        // A read skips a damaged batch.
        DamageSkipped = false,
        // A batch is published although the one before it is not.
        BatchesInAnyOrder = false,
        // Producers are left out of snapshots and digests.
        ProducersOutsideSnapshot = false,
        // A commit is taken with any generation and any previous offset.
        StaleOwnersCommit = false,
        // A member keeps a partition after a commit has failed, so that the next commit passes that message.
        CommitsPassFailedMessages = false,
        // A member commits a gap before the messages in front of it.
        GapsCommittedEarly = false,
        // An append does not tell the digest that its extent has changed.
        AppendsOutsideDigest = false,
        // A member goes on delivering when its lease has ended.
        PartitionsKeptAfterLease = false,
        // A replica that is behind the reader says that the offset is out of range.
        LaggingMeansTrimmed = false,
        // A partition without messages begins at offset 0 again.
        EmptyTopicsForgetOffsets = false,
        // A fetch is served by any topic with the name.
        TopicIdsIgnored = false,
        // So is the fetch of a port in the replica's process.
        LocalReadsIgnoreIds = false,
        // Only an append to its first partition ends the wait of a fetch.
        OnlyFirstPartitionWakes = false,
        // A fetch misses the appends just after it has looked for messages.
        AppendsBeforeWaitMissed = false,
        // A topic that keeps messages until they are consumed trims them by size.
        UnconsumedTrimmed = false,
        // A lowered size limit removes whole extents, however large they are.
        LargeExtentsTrimmed = false,
        // A Logger lists files in its index before they are flushed.
        ArchiveIndexBeforeFlush = false,
        // A Logger takes the batches that were streamed during a flush for durable.
        FlushCoversLaterBatches = false,
        // A Logger takes the changed partitions of a chunk for all that exist.
        RangesPassForCatalog = false,
        // A Logger that starts knows only the files that are there.
        ArchiveIndexIgnored = false,
        // A Logger that starts does not write again what a failed sync may have dropped.
        ArchiveTrustsPageCache = false,
        // A Logger reports a file as damaged that it has trimmed while a reader was on its way to it.
        ArchiveReportsTrimmedFile = false,
        // A Logger sends a page of a topic that it has erased since it planned the read.
        ArchiveServesErasedTopic = false,
        // A restore does not warn of the messages that a Logger has beyond the restored state.
        RestoreOmitsNewerMessages = false,
        // A restore takes a topic that was created after its state for one that was deleted before.
        RestoreTakesLaterTopicForDeleted = false,
        // The Logger of a restored cluster inherits the whole file in which the restored state ends.
        HeirServesAbandonedMessage = false,
        // A repeated batch of a Kafka producer is appended again.
        KafkaRepeatsAppended = false,
        // Its batch is appended although the one before it is not.
        KafkaGapsAppended = false,
        // Its batch of an older epoch is appended.
        KafkaEpochsIgnored = false,
        // Its new epoch may begin with any sequence.
        KafkaEpochsBeginAnywhere = false,
        // Only its last batch is remembered.
        OneKafkaBatchRemembered = false,
        // Its id is the time alone.
        KafkaIdsByTime = false,
        // An unknown Kafka producer may begin with any sequence.
        UnknownKafkaProducersAppended = false,
        // It must begin with 0, even if it has been forgotten.
        ForgottenKafkaProducersRefused = false,
        // A full table drops a Kafka producer that may still retry.
        RecentKafkaProducersDropped = false,
        // Kafka's producers are left out of snapshots and digests.
        KafkaProducersOutsideSnapshot = false,
        // A connection has several commands for one partition under way, and gives their batches no sequences.
        AppendsOvertake = false,
        // A replica describes a topic as far as it has applied, so that Kafka's consumers are out of range.
        LaggingReplicasDescribe = false,
        // A new cluster takes commands for topics without its switch.
        VersionsSlipIn = false,
        // The limits of all partitions count as one, so that a busy partition displaces a quiet one.
        PartitionsShareLimits = false,
        // The files of a partition that a topic has yet to get count as trimmed.
        ComingPartitionsTrimmed = false,
        // The sequences of producers still count when a topic has got more partitions.
        ProducersOutliveGrowth = false,
        // A compressed batch whose first messages are duplicates is stored as it came.
        CompressedDuplicatesKept = false,
        // A reader gets compressed batches without having asked for them.
        CompressedBatchesForAll = false,
        // A receipt settles a job that was released or taken again.
        StaleReceiptsSettle = false,
        // A receipt from before a restore settles a job.
        ReceiptsOutliveRestore = false,
        // More partitions void the receipts of running jobs.
        GrowthVoidsReceipts = false,
        // Effects are applied although their acknowledgement fails.
        EffectsWithoutAck = false,
        // Open jobs are left out of snapshots.
        JobsOutsideSnapshot = false,
        // The offset of a shared consumer passes a job that waits for a retry.
        FloorPassesRetries = false,
        // A trim leaves the jobs whose messages it has removed.
        JobsOutliveTrim = false,
        // A FIFO queue hands out the next job of a partition while the older one is delayed.
        FifoPassesDelayedJobs = false,
        // A FIFO queue hands out the oldest job of a partition, such as a reopened one, while a newer one runs.
        FifoIgnoresRunningJobs = false,
        // A job whose lease has lapsed can still be settled after an older one of its partition was handed out.
        FifoKeepsLapsedReceipts = false,
        // A FIFO queue hands out a job behind a boundary while one before it is not finished.
        FifoIgnoresBoundaries = false,
        // Messages behind a boundary enter the look-ahead while older ones of their keys are unread.
        KeysCrossBoundaries = false,
        // A queue hands out the oldest job of a key, such as a reopened one, while a newer one runs.
        KeyIgnoresRunningJobs = false,
        // A queue with order by key goes on before it knows the key of a reopened job.
        UnknownKeysHoldNothing = false,
        // A key that was served stays at the front of the line.
        ServedKeysKeepTurn = false,
        // A new message begins to wait if its key has room, although older ones are parked.
        ParkedMessagesOvertaken = false,
        // Retention removes unfinished jobs.
        UnfinishedJobsTrimmed = false,
        // An attempt whose lease has lapsed does not count.
        CrashesUseNoAttempt = false,
        // A worker acknowledges an exhausted job without a dead letter.
        ExhaustedJobsVanish = false,
        // A job counts as exhausted only right after its last try, so not if the tries were lowered.
        ExhaustionMissed = false,
        // A lease ends at its first deadline although it was extended.
        ExtendedLeasesEnd = false,
        // A WAKE ends all delays.
        RetriesComeEarly = false,
        // Leaders write a WAKE only for leases.
        RetriesNeverCome = false,
        // A worker without jobs keeps taking.
        IdleWorkersTake = false,
        // A worker runs all jobs of a shared take, although a commit has failed and kept its place.
        SurplusJobsRun = false,
        // A queue at its limit of open jobs says that it has more.
        FullQueuesOffer = false,
        // Retries are always handed out before new jobs.
        RetriesComeFirst = false,
        // New jobs are always handed out before retries.
        RetriesComeLast = false,
        // Retries get every second job, however many workers they occupy.
        RetriesTakeAllWorkers = false,
        // A paused consumer hands out jobs.
        PausesIgnored = false,
        // A job that an operator claims keeps the receipt of its worker.
        ClaimsKeepReceipts = false,
        // A worker that is killed while it stops uses an attempt.
        StoppingUsesAttempt = false,
        // A member that leaves an ordered consumer counts as crashed.
        LeavingCountsAsCrash = false,
        // Leaders let the other readers of a dead-letter topic use its letters up.
        DeadLettersUsedUp = false,
        // A reopened job does not lower the floor, so retention may remove its message.
        ReopenKeepsFloor = false,
        // A receipt from before the death of a job settles it once it is reopened.
        OldReceiptsSettleReopened = false,
        // The SKIP of a dead letter is applied although its REOPEN is refused.
        RefusedReopenUsesLetter = false,
        // The errors in a snapshot do not count for the cluster's limit.
        LoadedJobErrorsUncounted = false,
        // The link to a segment is deleted once the log is cut, although lists name it.
        SegmentsInUseDeleted = false,
        // A start deletes the links that none of the lists names which it has read so far.
        UnreadListsIgnored = false,
        // A snapshot gets its name before the lists of places are flushed.
        SnapshotBeforePlaces = false,
        // A place is dropped before the copy of its batch is durable.
        PlacesGoBeforeCopies = false,
        // Segments stay, however little of them is used.
        SparseSegmentsStay = false,
        // A batch is served without a look at its checksum.
        DamagedBatchesServed = false,
        // A producer's lines are skipped by their numbers, whatever their hash is.
        OtherInputDropped = false,
        // An idempotency key takes any content.
        NamesTakeOtherContent = false,
        // A transaction that has failed uses up its idempotency key.
        FailuresKeepNames = false,
        // A purge at a lower offset replaces an earlier one.
        PurgesGoBack = false,
        // A group lets a slot move that has a topic.
        SlotsWithTopicsMove = false;
}
