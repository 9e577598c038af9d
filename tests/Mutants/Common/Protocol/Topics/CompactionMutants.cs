namespace Chorus;

/// <summary>Deliberate breakages of the rules of compaction, which the simulator must find.</summary>
internal static class CompactionMutants
{
    public static bool
        // A pass that another leader resumes takes a new horizon.
        ResumedPassesExtend = false,
        // A leader continues with what it has prepared in an earlier term, and its steps are applied.
        FormerLeadersKeep = false,
        // An old block that straddles the cursor is dropped.
        StraddlingBlocksDropped = false,
        // Tombstones go in the pass that removes the messages before them.
        TombstonesGoWithoutMark = false,
        // The newest message of a partition goes if it is an expired tombstone.
        NewestMessagesGo = false,
        // Readers of a compacted topic take pages from Loggers.
        LoggersServeCompacted = false,
        // A replica serves a compacted topic however long it has been cut off.
        StaleReplicasServe = false,
        // Readers are told that a partition begins after its blocks.
        BlocksLookTrimmed = false,
        // Loggers are told that a partition's files begin where its readers do.
        CatalogsListReadersFirst = false,
        // The extents of companions are neither fetched nor repaired.
        CompanionsNotRepaired = false,
        // A pass begins although nothing would go.
        IdlePartitionsNeverRest = false,
        // Each pass moves the mark, so tombstones never go while messages come.
        EachPassMovesMark = false,
        // A pass does not begin only to set a mark, so a partition of tombstones keeps them.
        TombstonesGetNoMark = false,
        // A trim leaves the blocks.
        TrimsLeaveBlocks = false,
        // Applying a command enforces the size limit, however little of the topic is live.
        LimitsPrecedePasses = false,
        // A reader stops at the end that it has first seen.
        ReadersIgnoreHorizon = false;
}
