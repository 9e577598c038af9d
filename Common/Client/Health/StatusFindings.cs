using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>Reads the findings in the status of a replica.</summary>
internal static class StatusFindings
{
    /// <summary>From this share of a memory quota on, the quota is near.</summary>
    public const double QuotaNearShare = 0.8;

    /// <summary>What a replica has found. One that repairs its log sends no findings, so they are derived here.
    /// </summary>
    public static IReadOnlyList<Finding> Of(Status status) =>
        FindingCodec.Decode(status.Findings) ?? Finding.Sorted(Derive(status));

    /// <summary>Why a leader's cluster cannot store writes; null if it can.</summary>
    public static Finding? WriteObstacleOf(Status leader) =>
        Of(leader).FirstOrDefault(finding => finding is { Severity: Severity.Critical, Node: "" });

    public static Finding LeaderUnknown(string id) => FindingCatalogue.LeaderUnknown.At(
        id, $"{id} knows no leader", "Check that a majority of the voters runs, and that it reaches them");

    public static Finding UnderRepair(Status status) => FindingCatalogue.LogUnderRepair.At(
        status.Id, $"{status.Id}: {status.Repair}", $"Keep the other members running, and see the log of {status.Id}");

    private static IEnumerable<Finding> Derive(Status status)
    {
        if (status.Leader.Length == 0)
            yield return LeaderUnknown(status.Id);
        if (status.Repair.Length > 0)
            yield return UnderRepair(status);
    }
}
