namespace Chorus.Common.Protocol;

/// <summary>Reads the <see cref="ShardSummary"/> in a <see cref="Status"/>.</summary>
internal static class ShardSummaries
{
    /// <summary>What an operator does about <see cref="FenceOf"/>.</summary>
    public const string FenceCure =
        "Use the store's other addresses, and stop this cluster. Keep its data if it has writes that the store lacks";

    /// <summary>What to do if a restart makes two groups of a store look like two clusters.</summary>
    public const string RestartCure = "If they are shards of one store, try again when they have applied their logs";

    /// <summary>Why a replica will never serve again, as the rest of a sentence about it; null if it may.</summary>
    public static string? FenceOf(Status? status) => Of(status) is { Fenced: true }
        ? "serves nothing, because a rebind has left its cluster out of the store"
        : null;

    extension(Status status)
    {
        /// <summary>Whether the replica's cluster is a group of a sharded store.</summary>
        public bool IsSharded => !status.Shards.IsEmpty;

        /// <summary>
        /// Whether it reports no shards, but may have some: after a restart or a join, a replica knows of them only
        /// when it has applied its log.
        /// </summary>
        public bool IsStoreUnknown =>
            !status.IsSharded && (status.LastIndex == 0 || status.AppliedIndex < status.LastIndex);

        /// <summary>Whether it is sharded, or only the leader can rule that out.</summary>
        public bool MayBeSharded => status.IsSharded || status.IsStoreUnknown;
    }

    /// <summary>The summary; null unless the replica belongs to a sharded store.</summary>
    public static ShardSummary? Of(Status? status) =>
        status is { Shards.IsEmpty: false } ? ShardSummary.Parser.ParseOrNull(status.Shards.Span) : null;

    /// <summary>Identifies the sharded store of a replica by its home; empty if there is none.</summary>
    public static Guid StoreOf(Status? status) =>
        Of(status) is { Home.Length: ShardLayout.ClusterIdBytes } summary ? new Guid(summary.Home.Span) : Guid.Empty;
}
