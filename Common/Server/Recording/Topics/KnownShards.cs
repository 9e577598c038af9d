using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>The cluster of an archive, and the other shards of its store, which have topics of their own.</summary>
internal sealed record KnownShards(Guid Own, IReadOnlyList<Guid> Others)
{
    private const int ClusterIdBytes = 16;

    public static KnownShards None { get; } = new(Guid.Empty, []);

    /// <param name="own">The cluster.</param>
    /// <param name="groups">See <see cref="ShardLayout.Groups"/>; null if it is not sharded.</param>
    public static KnownShards Of(Guid own, byte[]? groups)
    {
        IEnumerable<Guid> all = (ShardMap.Parser.ParseOrNull((groups ?? []).AsSpan())?.Groups ?? [])
            .Where(group => !group.Gone && group.ClusterId.Length == ClusterIdBytes)
            .Select(group => new Guid(group.ClusterId.Span));
        return new KnownShards(own, [.. all.Where(cluster => cluster != own)]);
    }
}
