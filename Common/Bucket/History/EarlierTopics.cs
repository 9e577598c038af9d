using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// The topics that a cluster's ancestors had, and the clusters that are retired under it. One that was deleted before
/// a restore is known only there. The list is read only on request.
/// </summary>
internal sealed class EarlierTopics(IClock clock)
{
    // Longer than a command waits for a Logger whose answer stays the same.
    private const long ValidMicros = 90_000_000;

    private volatile Listed? _listed;
    private volatile bool _isWanted;

    /// <summary>Null until <see cref="Work"/> has read them. Any thread.</summary>
    public TopicInfo[]? Find()
    {
        if (_listed is { } listed && clock.MonotonicMicros < listed.AtMicros + ValidMicros)
            return listed.Topics;
        _isWanted = true;
        return null;
    }

    /// <summary>Reads them, if they are wanted. Blocks.</summary>
    public void Work(StoredMessages stored)
    {
        if (!_isWanted)
            return;
        // First, so that a failure does not hold up the uploads after the command has given up.
        _isWanted = false;
        IEnumerable<Guid> retired = Retirement.List(stored.Root)
            .Where(one => one.Successor == stored.ClusterId).Select(one => one.ClusterId);
        TopicInfo[] topics =
        [
            .. stored.AncestorIds.Union(retired).SelectMany(id => stored.ReadCatalog(BucketFolder.Of(stored.Root, id))),
        ];
        _listed = new Listed(topics, clock.MonotonicMicros);
    }

    private sealed record Listed(TopicInfo[] Topics, long AtMicros);
}
