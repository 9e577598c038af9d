using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>What the newest complete base says of the cluster's messages. Immutable.</summary>
/// <param name="timeMicros">The time of the base.</param>
/// <param name="contents">Its extents and empty partitions.</param>
internal sealed class NewestBase(long timeMicros, BaseContents contents)
{
    /// <summary>Before a base is known.</summary>
    public static readonly NewestBase None = new(0, new BaseContents([], []));

    private readonly HashSet<ExtentKey> _kept = [.. contents.Extents.Select(one => one.Extent)];
    private readonly Dictionary<(ulong Files, int Partition), ulong> _ends = contents.Extents
        .Select(one => one.Extent with { First = one.End })
        .Concat(contents.EmptyPartitionEnds)
        .GroupBy(end => (end.Files, end.Partition))
        .ToDictionary(same => same.Key, same => same.Max(end => end.First));

    /// <summary>Whether the cluster had trimmed an extent by then.</summary>
    public bool HasTrimmed(ExtentKey key, long? firstMicros) => firstMicros < timeMicros && !_kept.Contains(key);

    /// <summary>Whether a file is older than the base, yet has messages that the cluster did not have then.</summary>
    public bool Contradicts(ExtentObject file) =>
        file.LastMicros < timeMicros
        && _ends.TryGetValue((file.Extent.Files, file.Extent.Partition), out ulong end) && file.End > end;
}
