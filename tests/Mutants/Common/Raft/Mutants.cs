namespace Chorus;

/// <summary>Deliberate breakages of the safety rules of the core, which the simulator must find.</summary>
internal static class Mutants
{
    public static bool
        // The vote is forgotten when a node steps down within the same term.
        VoteClearedInSameTerm = false,
        // The answer to a vote request does not wait for the hard state.
        VoteBeforeDurable = false,
        // A follower acknowledges entries that are not durable yet.
        FollowerAcksBeforeDurable = false,
        // The leader counts itself before its own disk has the entry.
        LeaderCountsItselfEarly = false,
        // Recovery keeps only what was known to be committed.
        RecoverOnlyCommitted = false,
        // Entries reach the disk before the term that they belong to.
        EntriesBeforeTerm = false,
        // Recovery ends the log at a damaged record as if it were torn.
        DamageTakenForTorn = false,
        // A node that has lost acknowledged entries votes and acknowledges.
        LossIgnored = false,
        // A snapshot is put beside a log that does not hold it, and the log is kept.
        SnapshotKeepsSuffix = false,
        // The members of a log that a snapshot has replaced stay in force.
        SnapshotKeepsConfiguration = false,
        // A snapshot is written without the sessions of clients.
        SessionsOutsideSnapshot = false,
        // Entries of an earlier term are committed by counting.
        CommitOldTerms = false,
        // Every AppendEntries truncates behind its last entry.
        TruncateAlways = false,
        // Commit follows the leader beyond what this message proved to match.
        CommitBeyondMatch = false,
        // Acknowledgements of another term are counted.
        StaleAcksCounted = false,
        // A configuration change starts while another is in flight.
        OverlappingChanges = false,
        // A joint configuration is decided by the majority of its new half alone.
        JointByNewMajority = false,
        // A joint configuration is left before it is committed.
        JointLeftEarly = false,
        // A truncated configuration stays active.
        ConfigurationNotRolledBack = false,
        // A wiped node is taken for its old self.
        IncarnationIgnored = false,
        // The vote of a founder that nobody has pinned counts like any other.
        UnpinnedVotesCount = false,
        // Learners count for the quorum.
        LearnersCounted = false,
        // Observers count for the quorum, with what the leader itself has.
        ObserversCounted = false,
        // The feed publishes what is appended, committed or not.
        FeedPublishesOnAppend = false,
        // Transfers send what is durable, committed or not.
        TransferBeforeCommit = false,
        // Heartbeats do not say how far the publisher is, so a last message lost stays lost.
        HeartbeatWithoutCommit = false,
        // The applied index is written before the slots that it speaks of are durable.
        AppliedBeforeData = false,
        // A checkpoint of slots is written without the sessions of clients.
        SlotsWithoutSessions = false,
        // Sessions expire by the clock of the machine that applies.
        SessionsExpireByClock = false,
        // A copy of a member's data directory speaks for it like the original.
        CopiesBelieved = false,
        // A copy is recognized by the number of its hard state alone, which rises with each start.
        StartsNotCompared = false,
        // A node that restarts forgets which starts of its peers it has heard.
        HeardStartsForgotten = false,
        // A founder begins a cluster without waiting for the others.
        FoundersNotAwaited = false,
        // A term is believed however far it is ahead.
        FarTermsBelieved = false,
        // The time in the log follows every step of the leader's wall clock, and waits for it.
        LogTimeFollowsClock = false,
        // A node that has heard no time since its start takes that of its own wall clock.
        OwnClockBelievedAtStart = false,
        // A command that was sent again is applied again.
        RepeatsApplied = false,
        // Reads are served by answers of a heartbeat round begun before the read.
        ReadByOldRound = false,
        // Reads are served before an entry of the current term is committed.
        ReadBeforeTermCommit = false,
        // A follower serves reads by the answer to a question asked before them.
        FollowerReadByOldAnswer = false,
        // A follower serves reads before it has applied what the leader named.
        FollowerReadBeforeApplied = false,
        // The lease counts from when the answers arrived.
        LeaseFromReceipt = false,
        // The lease goes on although the leadership is being handed over.
        LeaseSurvivesTransfer = false,
        // The lease is checked by a clock that was read before the reads were taken in.
        LeaseNotCheckedAgain = false,
        // A voter that restarts votes at once, whatever it promised before.
        PromiseLostAtRestart = false,
        // A lease lasts for the leader's election timeout, whatever the voters have promised.
        LeaseByLeadersTimeout = false,
        // A voter that restarts with a shorter election timeout keeps its promise only for that.
        LongerPromiseLostAtRestart = false,
        // A voter that knows a candidate's term votes, however lately it heard a leader.
        PromiseLostWithTerm = false,
        // A follower of the feed takes a batch although records before it are missing.
        GapAccepted = false,
        // A follower of the feed takes again what an older source repeats.
        SubscriberRewinds = false,
        // A follower of the feed takes messages of another cluster.
        FeedClusterIgnored = false,
        // A logger gives up what a transfer under way still needs.
        PinsIgnored = false;
}
