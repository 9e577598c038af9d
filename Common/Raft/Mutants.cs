namespace Chorus.Raft;

/// <summary>
/// Deliberate breakages, each of one safety rule. Constants that are false in the product, so
/// the compiler removes them; switches in the simulation build, where the sweep must find every one of them.
/// </summary>
internal static class Mutants
{
#if CHORUS_SIMULATION
#pragma warning disable CA2211, CS0649 // switches that the simulator sets, once, before a run
    /// <summary>The vote is forgotten when a node steps down within the same term.</summary>
    public static bool VoteClearedInSameTerm;
    /// <summary>The answer to a vote request does not wait for the hard state.</summary>
    public static bool VoteBeforeDurable;
    /// <summary>A follower acknowledges entries that are not durable yet.</summary>
    public static bool FollowerAcksBeforeDurable;
    /// <summary>The leader counts itself before its own disk has the entry.</summary>
    public static bool LeaderCountsItselfEarly;
    /// <summary>Recovery keeps only what was known to be committed.</summary>
    public static bool RecoverOnlyCommitted;
    /// <summary>Entries reach the disk before the term that they belong to.</summary>
    public static bool EntriesBeforeTerm;
    /// <summary>Recovery ends the log at a damaged record as if it were torn.</summary>
    public static bool DamageTakenForTorn;
    /// <summary>A node that has lost acknowledged entries votes and acknowledges.</summary>
    public static bool LossIgnored;
    /// <summary>A snapshot is put beside a log that does not hold it, and the log is kept.</summary>
    public static bool SnapshotKeepsSuffix;
    /// <summary>The members of a log that a snapshot has replaced stay in force.</summary>
    public static bool SnapshotKeepsConfiguration;
    /// <summary>A snapshot is written without the sessions of clients.</summary>
    public static bool SessionsOutsideSnapshot;
    /// <summary>Entries of an earlier term are committed by counting.</summary>
    public static bool CommitOldTerms;
    /// <summary>Every AppendEntries truncates behind its last entry.</summary>
    public static bool TruncateAlways;
    /// <summary>Commit follows the leader beyond what this message proved to match.</summary>
    public static bool CommitBeyondMatch;
    /// <summary>Acknowledgements of another term are counted.</summary>
    public static bool StaleAcksCounted;
    /// <summary>A configuration change starts while another is in flight.</summary>
    public static bool OverlappingChanges;
    /// <summary>A joint configuration is decided by the majority of its new half alone.</summary>
    public static bool JointByNewMajority;
    /// <summary>A joint configuration is left before it is committed.</summary>
    public static bool JointLeftEarly;
    /// <summary>A truncated configuration stays active.</summary>
    public static bool ConfigurationNotRolledBack;
    /// <summary>A wiped node is taken for its old self.</summary>
    public static bool IncarnationIgnored;
    /// <summary>The vote of a founder that nobody has pinned counts like any other.</summary>
    public static bool UnpinnedVotesCount;
    /// <summary>Learners count for the quorum.</summary>
    public static bool LearnersCounted;
    /// <summary>Observers count for the quorum, with what the leader itself has.</summary>
    public static bool ObserversCounted;
    /// <summary>The feed publishes what is appended, committed or not.</summary>
    public static bool FeedPublishesOnAppend;
    /// <summary>Transfers send what is durable, committed or not.</summary>
    public static bool TransferBeforeCommit;
    /// <summary>Heartbeats do not say how far the publisher is, so a last message lost stays lost.</summary>
    public static bool HeartbeatWithoutCommit;
    /// <summary>The applied index is written before the slots that it speaks of are durable.</summary>
    public static bool AppliedBeforeData;
    /// <summary>A checkpoint of slots is written without the sessions of clients.</summary>
    public static bool SlotsWithoutSessions;
    /// <summary>Sessions expire by the clock of the machine that applies.</summary>
    public static bool SessionsExpireByClock;
    /// <summary>A copy of a member's data directory speaks for it like the original.</summary>
    public static bool CopiesBelieved;
    /// <summary>A copy is recognized by the number of its hard state alone, which rises with each start.</summary>
    public static bool StartsNotCompared;
    /// <summary>A node that restarts forgets which starts of its peers it has heard.</summary>
    public static bool HeardStartsForgotten;
    /// <summary>A founder begins a cluster without waiting for the others.</summary>
    public static bool FoundersNotAwaited;
    /// <summary>A term is believed however far it is ahead.</summary>
    public static bool FarTermsBelieved;
    /// <summary>The time in the log follows every step of the leader's wall clock, and waits for it.</summary>
    public static bool LogTimeFollowsClock;
    /// <summary>A command that was sent again is applied again.</summary>
    public static bool RepeatsApplied;
    /// <summary>Reads are served by answers of a heartbeat round begun before the read.</summary>
    public static bool ReadByOldRound;
    /// <summary>Reads are served before an entry of the current term is committed.</summary>
    public static bool ReadBeforeTermCommit;
    /// <summary>A follower serves reads by the answer to a question asked before them.</summary>
    public static bool FollowerReadByOldAnswer;
    /// <summary>A follower serves reads before it has applied what the leader named.</summary>
    public static bool FollowerReadBeforeApplied;
    /// <summary>The lease counts from when the answers arrived.</summary>
    public static bool LeaseFromReceipt;
    /// <summary>The lease goes on although the leadership is being handed over.</summary>
    public static bool LeaseSurvivesTransfer;
    /// <summary>The lease is checked by a clock that was read before the reads were taken in.</summary>
    public static bool LeaseNotCheckedAgain;
    /// <summary>A voter that restarts votes at once, whatever it promised before.</summary>
    public static bool PromiseLostAtRestart;
    /// <summary>A voter that knows a candidate's term votes, however lately it heard a leader.</summary>
    public static bool PromiseLostWithTerm;
    /// <summary>A follower of the feed takes a batch although records before it are missing.</summary>
    public static bool GapAccepted;
    /// <summary>A follower of the feed takes again what an older source repeats.</summary>
    public static bool SubscriberRewinds;
    /// <summary>A follower of the feed takes messages of another cluster.</summary>
    public static bool FeedClusterIgnored;
    /// <summary>A logger gives up what a transfer under way still needs.</summary>
    public static bool PinsIgnored;
#pragma warning restore CA2211, CS0649
#else
    public const bool VoteClearedInSameTerm = false;
    public const bool VoteBeforeDurable = false;
    public const bool FollowerAcksBeforeDurable = false;
    public const bool LeaderCountsItselfEarly = false;
    public const bool RecoverOnlyCommitted = false;
    public const bool EntriesBeforeTerm = false;
    public const bool DamageTakenForTorn = false;
    public const bool LossIgnored = false;
    public const bool SnapshotKeepsSuffix = false;
    public const bool SnapshotKeepsConfiguration = false;
    public const bool SessionsOutsideSnapshot = false;
    public const bool CommitOldTerms = false;
    public const bool TruncateAlways = false;
    public const bool CommitBeyondMatch = false;
    public const bool StaleAcksCounted = false;
    public const bool OverlappingChanges = false;
    public const bool JointByNewMajority = false;
    public const bool JointLeftEarly = false;
    public const bool ConfigurationNotRolledBack = false;
    public const bool IncarnationIgnored = false;
    public const bool UnpinnedVotesCount = false;
    public const bool LearnersCounted = false;
    public const bool ObserversCounted = false;
    public const bool FeedPublishesOnAppend = false;
    public const bool TransferBeforeCommit = false;
    public const bool HeartbeatWithoutCommit = false;
    public const bool AppliedBeforeData = false;
    public const bool SlotsWithoutSessions = false;
    public const bool SessionsExpireByClock = false;
    public const bool CopiesBelieved = false;
    public const bool StartsNotCompared = false;
    public const bool HeardStartsForgotten = false;
    public const bool FoundersNotAwaited = false;
    public const bool FarTermsBelieved = false;
    public const bool LogTimeFollowsClock = false;
    public const bool RepeatsApplied = false;
    public const bool ReadByOldRound = false;
    public const bool ReadBeforeTermCommit = false;
    public const bool FollowerReadByOldAnswer = false;
    public const bool FollowerReadBeforeApplied = false;
    public const bool LeaseFromReceipt = false;
    public const bool LeaseSurvivesTransfer = false;
    public const bool LeaseNotCheckedAgain = false;
    public const bool PromiseLostAtRestart = false;
    public const bool PromiseLostWithTerm = false;
    public const bool GapAccepted = false;
    public const bool SubscriberRewinds = false;
    public const bool FeedClusterIgnored = false;
    public const bool PinsIgnored = false;
#endif
}
