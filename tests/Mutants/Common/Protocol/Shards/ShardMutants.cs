namespace Chorus;

/// <summary>
/// Deliberate breakages of the rules of sharding, like the <c>Mutants</c> of the Raft core, which clients cannot see.
/// None of them affects a cluster that is not sharded.
/// </summary>
internal static class ShardMutants
{
    public static bool
        // A read is answered from released slots, as if its route had been checked on arrival.
        ReleasedSlotsRead = false,
        // The gate admits writes while a release is in the log and not applied yet.
        WritesAfterRelease = false,
        // A new leader admits writes before it has applied the entries of earlier terms.
        GateOpenAtElection = false,
        // Clients are redirected as soon as a release is appended.
        MovedBeforeApplied = false,
        // A repeated write is redirected although its session has the response.
        GateBeforeSessions = false,
        // The router sends a write of unknown outcome again, as a new one.
        UnansweredWritesRerouted = false,
        // A write is taken in any epoch of its slot.
        EpochsIgnored = false,
        // The target serves without the last changes, and digests are not compared.
        ServedBeforeLastChanges = false,
        // An export misses removed keys, and digests are not compared.
        RemovalsNotExported = false,
        // The mover gives up a move that is decided.
        DecidedMovesGivenUp = false,
        // A late ARRIVE begins a new attempt at a target that serves already.
        LateArrivalsApplied = false,
        // An attempt begins on the keys of an earlier one, and digests are not compared.
        ArrivalKeepsKeys = false,
        // The source drops released keys before the map has ended the move.
        FrozenKeysPurged = false,
        // A snapshot is written without the table of slots.
        TableOutsideSnapshot = false,
        // The target counts versions by its own indexes.
        VersionsBeginAnew = false,
        // The target serves although its clock is behind the time of the release.
        ServedBeforeReleaseTime = false,
        // Keys expire in slots that are frozen or arriving.
        HiddenKeysExpired = false,
        // The pages of a listing are merged although they do not cover all slots.
        ListingsUnchecked = false,
        // A reader of changes goes on at a SERVE without waiting for the log of its source.
        WatchesDoNotWait = false,
        // A write that was routed to another cluster reaches the sessions.
        GroupNotChecked = false,
        // A restored group serves its slots without a rebind.
        RestoredGroupsServe = false,
        // A group takes steps from any home.
        OtherHomesObeyed = false;
}
