using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>What the newest complete base says of the cluster's messages. Immutable.</summary>
/// <param name="timeMicros">The time of the base.</param>
/// <param name="extents">Its extents.</param>
internal sealed class NewestBase(long timeMicros, IReadOnlyList<ExtentObject> extents)
{
    /// <summary>Before a base is known.</summary>
    public static readonly NewestBase None = new(0, []);

    private readonly HashSet<ExtentKey> _kept = [.. extents.Select(one => one.Extent)];
    private readonly Dictionary<(ulong Files, int Partition), ulong> _ends = extents
        .GroupBy(one => (one.Extent.Files, one.Extent.Partition))
        .ToDictionary(same => same.Key, same => same.Max(one => one.End));

    /// <summary>Whether the cluster had trimmed an extent by then.</summary>
    public bool HasTrimmed(ExtentKey key, long? firstMicros) => firstMicros < timeMicros && !_kept.Contains(key);

    /// <summary>Whether a file is older than the base, yet has messages that the cluster did not have then.</summary>
    public bool Contradicts(ExtentObject file) =>
        file.LastMicros < timeMicros
        && _ends.TryGetValue((file.Extent.Files, file.Extent.Partition), out ulong end) && file.End > end;
}
