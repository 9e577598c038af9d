namespace Chorus;

/// <summary>As <see cref="Mutants"/>, for the rules that keep a cluster going on slow disks and links.</summary>
internal static class SlowMutants
{
    public static bool
        // Timeouts never grow.
        NoBackOff = false,
        // Timeouts never shrink again.
        BackOffNeverDecays = false,
        // Every silence raises a timeout, however long it was.
        OutagesRaiseTimeouts = false,
        // An election times out while the node's own vote is being saved.
        TimerRunsDuringSave = false,
        // Responses wait for a save of the commit index.
        CommitSavesHoldResponses = false,
        // The commit index is saved every second, however long that takes.
        CommitSavedEverySecond = false,
        // A leader with a slow disk steps down although no other disk is faster.
        StepDownIgnoresPeers = false,
        // A leader stays although only its disk is slow.
        SlowLeaderStays = false,
        // A leader stays although one of its other files hangs.
        LeaderWithHungFileStays = false,
        // The loop reads old entries for a follower itself.
        LoopReadsOldLog = false,
        // A learner is promoted by the number of entries that it lacks.
        PromotionByCount = false,
        // Only whole messages show that their sender is alive.
        PartialMessagesIgnored = false,
        // Entries count as lost by the response to a heartbeat that was sent before them.
        ResendsWhatIsUnderWay = false,
        // A lease lasts for the raised timeout, which no voter has promised.
        LeaseUsesRaisedTimeout = false,
        // A process acknowledges entries before its start is in the stored history.
        FirstSaveHoldsNothing = false;
}
