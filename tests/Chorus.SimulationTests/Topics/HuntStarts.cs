namespace Chorus.SimulationTests.Topics;

/// <summary>Where the hunt for each mutant of <see cref="TopicRunTests"/> begins.</summary>
/// <remarks>
/// Few seeds find these mutants, so the hunt begins with the one that did last time. What a seed does changes with the
/// code. When a hunt has become slow, enter the number that its test prints.
/// </remarks>
internal static class HuntStarts
{
    private static readonly Dictionary<string, int> LastFoundBy = new()
    {
        ["ClaimsKeepReceipts"] = 23,
        ["ComingPartitionsTrimmed"] = 35,
        ["CommitsReachSuccessors"] = 53,
        ["CompressedBatchesForAll"] = 23,
        ["CompressedDuplicatesKept"] = 600_001,
        ["ConnectionsOutliveFailures"] = 45,
        ["DamageSkipped"] = 27,
        ["DamagedBatchesServed"] = 600_008,
        ["EachPassMovesMark"] = 15,
        ["EffectsWithoutAck"] = 23,
        ["EpochsOutliveTopics"] = 96,
        ["ExtendedLeasesEnd"] = 31,
        ["FailuresAwaitedForEver"] = 275,
        ["FencesFollowChecks"] = 89,
        ["FencesIgnored"] = 16,
        ["FencesNotRaised"] = 33,
        ["FiringIgnoresDisk"] = 21,
        ["FirstBatchesUnchecked"] = 35,
        ["FollowersOutOfOrder"] = 17,
        ["ForgottenKafkaProducersRefused"] = 27,
        ["FormerLeadersKeep"] = 18,
        ["FullQueuesOffer"] = 31,
        ["GapsCommittedEarly"] = 379,
        ["GrantsIgnoreClassicMembers"] = 16,
        ["GrowthVoidsReceipts"] = 600_004,
        ["HeldOffsetsLookStable"] = 56,
        ["IdleLogsRepeatFences"] = 230,
        ["JobErrorsBeforeSwitch"] = 200_026,
        ["JobsOutliveTrim"] = 600_004,
        ["KafkaIdsByTime"] = 600_031,
        ["LargeExtentsTrimmed"] = 383,
        ["LeavingCountsAsCrash"] = 27,
        ["LimitsPrecedePasses"] = 25,
        ["LimitsPrecedeRepeats"] = 11,
        ["LoadedJobErrorsUncounted"] = 600_001,
        ["LoggersServeCompacted"] = 15,
        ["MissedEpochsWriteNothing"] = 19,
        ["OldRepeatsOutOfOrder"] = 32,
        ["OldResponsesCoverAll"] = 11,
        ["OnlyRestoresLeaveGaps"] = 139,
        ["PartitionLimitInOldStep"] = 200_010,
        ["PartitionsShareLimits"] = 600_003,
        ["PausesIgnored"] = 23,
        ["PlacesGoBeforeCopies"] = 600_001,
        ["ProducersOutliveGrowth"] = 600_001,
        ["RecentKafkaProducersDropped"] = 600_008,
        ["ReleasesNeverTimeOut"] = 42,
        ["RemovedWithoutVerifying"] = 23,
        ["RestoresForgetProducers"] = 13,
        ["RetriesComeFirst"] = 31,
        ["RetriesNeverCome"] = 39,
        ["RetriesTakeAllWorkers"] = 31,
        ["RevokedGrantsKept"] = 19,
        ["SegmentsInUseDeleted"] = 600_003,
        ["SequencesIndexIgnored"] = 16,
        ["SnapshotBeforePlaces"] = 600_001,
        ["SparseSegmentsStay"] = 600_002,
        ["StoppingUsesAttempt"] = 600_013,
        ["TimeoutsHitSuccessors"] = 37,
        ["TombstonesGetNoMark"] = 26,
        ["TopicsFireByName"] = 25,
        ["TransactionsEvadeQuota"] = 18,
        ["UnfinishedJobsTrimmed"] = 23,
        ["UnreadListsIgnored"] = 600_001,
    };

    /// <summary>The number of the first seed to try, counted from the start of the mutant's scenario.</summary>
    public static int Of(string mutant) => LastFoundBy.GetValueOrDefault(mutant, 1);
}
