namespace Chorus.Bucket;

/// <summary>
/// Knows which messages of a folder its heirs, or their heirs, still read. It asks the bucket when that is first
/// needed. Used by one thread; blocks.
/// </summary>
/// <param name="root">The bucket.</param>
/// <param name="retired">The clusters that read nothing any more.</param>
/// <param name="ownId">The cluster of this Logger.</param>
/// <param name="ownStarts">The starts that all its Loggers know.</param>
internal sealed class HeirNeeds(IBucket root, IReadOnlySet<Guid> retired, Guid ownId, PartitionStarts ownStarts)
{
    // Links that form a circle keep their messages.
    private const int GenerationsMax = 1_000;

    private readonly Dictionary<Guid, List<Inheritance>> _heirs = [];
    private readonly Dictionary<Guid, PartitionStarts> _starts = new() { [ownId] = ownStarts };

    /// <summary>Whether any descendant of a cluster reads an object.</summary>
    public bool Has(Guid clusterId, ExtentObject extent, int generation = 0)
    {
        if (!_heirs.TryGetValue(clusterId, out List<Inheritance>? heirs))
            _heirs[clusterId] = heirs = Inheritance.HeirsOf(root, clusterId);
        return generation == GenerationsMax || heirs.Exists(heir => heir.Includes(extent)
            && (Reads(heir.ClusterId, extent) || Has(heir.ClusterId, extent, generation + 1)));
    }

    private bool Reads(Guid clusterId, ExtentObject extent)
    {
        if (retired.Contains(clusterId))
            return false;
        if (!_starts.TryGetValue(clusterId, out PartitionStarts? starts))
            _starts[clusterId] = starts = PartitionStarts.Read(BucketFolder.Of(root, clusterId));
        return !starts.Hides(extent);
    }
}
