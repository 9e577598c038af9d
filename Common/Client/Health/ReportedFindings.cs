using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>
/// A Logger's findings as it reports them to the replicas: one bit for each kind. They fit into a field of the report
/// that earlier releases ignore. The messages stay at the Logger.
/// </summary>
internal static class ReportedFindings
{
    /// <summary>The last bit is no finding. It says that the Logger is behind with its messages.</summary>
    public const ulong LacksMessagesBit = 1UL << 63;

    /// <summary>All that a Logger can find. The position is the number of the bit, so add only at the end.</summary>
    public static IReadOnlyList<FindingKind> Kinds { get; } =
    [
        FindingCatalogue.MessagesLost,
        FindingCatalogue.CertificateInvalid,
        FindingCatalogue.ConnectionsRefused,
        FindingCatalogue.CertificateNotReloaded,
        FindingCatalogue.DiskFull,
        FindingCatalogue.DiskHangs,
        FindingCatalogue.LoggerNotRecording,
        FindingCatalogue.ArchiveStopped,
        FindingCatalogue.ArchiveDamaged,
        FindingCatalogue.BucketImpaired,
        FindingCatalogue.BucketDamaged,
        FindingCatalogue.LoggerDeletedHistory,
        FindingCatalogue.MemoryLow,
        FindingCatalogue.DescriptorsLow,
        FindingCatalogue.DiskSlow,
        FindingCatalogue.CertificateExpires,
        FindingCatalogue.ClockDiffers,
        FindingCatalogue.StreamsRefused,
        FindingCatalogue.StreamsNearLimit,
        FindingCatalogue.ArchiveStalled,
        FindingCatalogue.LoggerGap,
        FindingCatalogue.LoggerMissesShards,
    ];

    public static ulong Encode(params FindingKind[] found)
    {
        ulong bits = 0;
        foreach ((int bit, FindingKind kind) in Kinds.Index())
        {
            if (found.Contains(kind))
                bits |= 1UL << bit;
        }
        return bits;
    }

    /// <summary>Whether a member has reported <see cref="LacksMessagesBit"/> to a leader.</summary>
    public static bool LacksMessages(Status leader, string member) =>
        (FindingCodec.DecodeDetails(leader.Details).ObserverFindings.GetValueOrDefault(member) & LacksMessagesBit) != 0;

    /// <summary>What a member has reported to a leader, without the kinds that only a later release knows.</summary>
    public static IEnumerable<FindingKind> Of(Status leader, string member)
    {
        ulong bits = FindingCodec.DecodeDetails(leader.Details).ObserverFindings.GetValueOrDefault(member);
        return Kinds.Where((_, bit) => (bits & (1UL << bit)) != 0);
    }
}
