namespace Chorus;

/// <summary>Deliberate breakages of Kafka's consumer protocol (KIP-848), which the simulator must find.</summary>
internal static class GroupProtocolMutants
{
    public static bool
        // A heartbeat without a list of partitions is taken for one with an empty list.
        MissingListsRelease = false,
        // An ASSIGN grants free partitions itself.
        PlansGrant = false,
        // The members of a dropped group are told that it does not exist.
        DroppedGroupsNotFound = false,
        // A heartbeat that repeats all fields writes a record.
        FullHeartbeatsWrite = false,
        // A member keeps its epoch when it is granted a partition.
        GrantsKeepEpochs = false,
        // A commit of an earlier epoch counts for any partition that the member owns now.
        CommitsIgnoreSince = false,
        // Anybody may commit for a group that has no classic members.
        EmptyPhasesAdmitCommits = false,
        // Such a group is described as empty, so that its offsets can be displaced.
        EmptyPhasesLookIdle = false,
        // OffsetDelete sees only the subscriptions of classic members.
        SubscribedOffsetsDeleted = false,
        // Partitions are granted before the classic members have said what they have.
        GrantsIgnoreClassicMembers = false,
        // A generation releases all partitions of a cooperative classic member.
        ClaimsIgnored = false,
        // A member's topics are taken from whatever a replica has applied.
        StaleTopicsCount = false,
        // An ASSIGN also counts for the changes since it was planned.
        PlansCoverLaterChanges = false,
        // A delayed BEAT is applied although the member has changed since its query.
        LateBeatsApplied = false,
        // A member that has missed a response learns its epoch without a BEAT, so a delayed one still applies.
        MissedEpochsWriteNothing = false,
        // The response leaves out a grant that a plan has revoked meanwhile, and the member keeps it.
        RevokedGrantsKept = false,
        // A member may keep for ever what it must release.
        ReleasesNeverTimeOut = false;
}
