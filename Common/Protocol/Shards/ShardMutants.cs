namespace Chorus.Common.Protocol;

/// <summary>
/// Deliberate breakages of the rules of sharding, like the <c>Mutants</c> of the Raft core, which clients cannot see.
/// None of them affects a cluster that is not sharded.
/// </summary>
internal static class ShardMutants
{
#if CHORUS_SIMULATION
#pragma warning disable CA2211, CS0649 // switches that the simulator sets between runs
    /// <summary>A read is answered from released slots, as if its route had been checked on arrival.</summary>
    public static bool ReleasedSlotsRead;
    /// <summary>The gate admits writes while a release is in the log and not applied yet.</summary>
    public static bool WritesAfterRelease;
    /// <summary>A new leader admits writes before it has applied the entries of earlier terms.</summary>
    public static bool GateOpenAtElection;
    /// <summary>Clients are redirected as soon as a release is appended.</summary>
    public static bool MovedBeforeApplied;
    /// <summary>A repeated write is redirected although its session has the response.</summary>
    public static bool GateBeforeSessions;
    /// <summary>The router sends a write of unknown outcome again, as a new one.</summary>
    public static bool UnansweredWritesRerouted;
    /// <summary>A write is taken in any epoch of its slot.</summary>
    public static bool EpochsIgnored;
    /// <summary>The target serves without the last changes, and digests are not compared.</summary>
    public static bool ServedBeforeLastChanges;
    /// <summary>An export misses removed keys, and digests are not compared.</summary>
    public static bool RemovalsNotExported;
    /// <summary>The mover gives up a move that is decided.</summary>
    public static bool DecidedMovesGivenUp;
    /// <summary>A late ARRIVE begins a new attempt at a target that serves already.</summary>
    public static bool LateArrivalsApplied;
    /// <summary>An attempt begins on the keys of an earlier one, and digests are not compared.</summary>
    public static bool ArrivalKeepsKeys;
    /// <summary>The source drops released keys before the map has ended the move.</summary>
    public static bool FrozenKeysPurged;
    /// <summary>A snapshot is written without the table of slots.</summary>
    public static bool TableOutsideSnapshot;
    /// <summary>The target counts versions by its own indexes.</summary>
    public static bool VersionsBeginAnew;
    /// <summary>The target serves although its clock is behind the time of the release.</summary>
    public static bool ServedBeforeReleaseTime;
    /// <summary>Keys expire in slots that are frozen or arriving.</summary>
    public static bool HiddenKeysExpired;
    /// <summary>The pages of a listing are merged although they do not cover all slots.</summary>
    public static bool ListingsUnchecked;
    /// <summary>A reader of changes goes on at a SERVE without waiting for the log of its source.</summary>
    public static bool WatchesDoNotWait;
    /// <summary>A write that was routed to another cluster reaches the sessions.</summary>
    public static bool GroupNotChecked;
    /// <summary>A restored group serves its slots without a rebind.</summary>
    public static bool RestoredGroupsServe;
    /// <summary>A group takes steps from any home.</summary>
    public static bool OtherHomesObeyed;
#pragma warning restore CA2211, CS0649
#else
    public const bool ReleasedSlotsRead = false;
    public const bool WritesAfterRelease = false;
    public const bool GateOpenAtElection = false;
    public const bool MovedBeforeApplied = false;
    public const bool GateBeforeSessions = false;
    public const bool UnansweredWritesRerouted = false;
    public const bool EpochsIgnored = false;
    public const bool ServedBeforeLastChanges = false;
    public const bool RemovalsNotExported = false;
    public const bool DecidedMovesGivenUp = false;
    public const bool LateArrivalsApplied = false;
    public const bool ArrivalKeepsKeys = false;
    public const bool FrozenKeysPurged = false;
    public const bool TableOutsideSnapshot = false;
    public const bool VersionsBeginAnew = false;
    public const bool ServedBeforeReleaseTime = false;
    public const bool HiddenKeysExpired = false;
    public const bool ListingsUnchecked = false;
    public const bool WatchesDoNotWait = false;
    public const bool GroupNotChecked = false;
    public const bool RestoredGroupsServe = false;
    public const bool OtherHomesObeyed = false;
#endif
}
