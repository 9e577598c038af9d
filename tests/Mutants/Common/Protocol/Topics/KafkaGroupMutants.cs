namespace Chorus;

/// <summary>Deliberate breakages of the rules of Kafka's consumer groups, which the simulator must find.</summary>
internal static class KafkaGroupMutants
{
    public static bool
        // A follower answers heartbeats, so that the leader does not hear of them.
        FollowersTakeHeartbeats = false,
        // A new leader goes on with the timers of its last term.
        TimersOutliveTerms = false,
        // Every join restarts the rebalance timeout.
        JoinsProlongRebalances = false,
        // A member's session never ends.
        SessionsNeverEnd = false,
        // A door does not keep the session of a client that waits for a generation.
        WaitingEndsSessions = false,
        // A rebalance waits for ever for a member that only sends heartbeats.
        JoiningNeverEnds = false,
        // It removes a static member that has not joined, before the end of its session.
        StaticLatecomersRemoved = false,
        // A follower that never asks for its assignment keeps it.
        SilentFollowersStay = false,
        // A client is a member before it has been told its id.
        InvitedMembersJoin = false,
        // A group waits for ever for its leader's assignment.
        SyncingNeverEnds = false,
        // A follower that joins again without a change starts a rebalance.
        UnchangedJoinsRebalance = false,
        // A removed member may join again with its old id.
        RemovedMembersReturn = false,
        // A static member is identified by its instance alone, without its member id.
        ReplacedMembersGoOn = false,
        // A delayed join of a static member replaces the process that came after it.
        LateJoinsReplace = false,
        // A door waits for the phase after the join, not for a generation.
        DoorsWaitForPhases = false,
        // Members commit before their generation has its assignment.
        CommitsWhileSyncing = false,
        // Members cannot commit what they give up in a rebalance.
        NoCommitsWhileJoining = false,
        // An offset that has not changed is written again.
        UnchangedCommitsWritten = false,
        // It is not even written once in a new generation.
        FencesNotRaised = false,
        // Apply does not check the member again.
        CommitsCheckedOnce = false,
        // A commit to another cluster is acknowledged without a second check.
        RemoteCommitsCheckedOnce = false,
        // A position takes a commit that was checked before the one that it has.
        FencesIgnored = false,
        // A partition without a commit stands at its first message.
        UncommittedAtFirst = false,
        // Offsets are read from whatever a replica has applied.
        StaleOffsetsRead = false,
        // Members outlast a restore or a rebind.
        MembersOutliveRestores = false;
}
