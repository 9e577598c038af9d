using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Copies the record and the archive of one cluster of a Logger to another place, such as a bucket, on threads of its
/// own. Thread-safe; only <see cref="IDisposable.Dispose"/> blocks.
/// </summary>
internal interface IRemoteCopy : IDisposable
{
    /// <summary>The first record that the Logger must keep, however long its log becomes.</summary>
    LogIndex FirstNeeded { get; }

    /// <summary>See <see cref="RecorderPorts.IsCopyAhead"/>.</summary>
    bool IsAhead { get; }

    /// <summary>Whether the copy is known to cover the present record.</summary>
    bool HasRecord { get; }

    /// <summary>Whether it lacks no more than the last two files of the log.</summary>
    bool KeepsUp { get; }

    /// <summary>How much space the Logger should free by removing what was copied.</summary>
    long ShortageBytes { get; }

    /// <summary>Serves the messages that the archive has removed.</summary>
    IOldMessages OldMessages { get; }

    /// <summary>Starts its threads.</summary>
    /// <param name="archive">Removes a file only after <see cref="ArchivedExtent.UploadedBytes"/> was set.</param>
    void Start(TopicArchive archive);

    /// <summary>Says who the other members are, and which of them the record comes from.</summary>
    void Use(IReadOnlyList<FollowSource> members, string followed);

    /// <summary>Says how far the cluster has committed, and whether a new record lacks space.</summary>
    void Observe(LogIndex commit, bool lacksRoom);

    /// <summary>The topics of the clusters from which this one descends; null until it has read them.</summary>
    TopicInfo[]? FindEarlierTopics();

    /// <summary>Adds how far the copy has erased some topics.</summary>
    void DescribeErasure(IReadOnlyCollection<ulong> files, ArchiveActionResult result);

    /// <summary>Says what the cluster is called as a group of a sharded store.</summary>
    void UseGroup(string name);

    /// <summary>Adds its counters and notices to the Logger's status.</summary>
    void Describe(Following following);
}

/// <summary>What an <see cref="IRemoteCopy"/> is made of.</summary>
/// <param name="Name">The name of the Logger in the cluster.</param>
/// <param name="Directory">Its folder, which belongs to a cluster once the view has an extent.</param>
/// <param name="View">Its log.</param>
/// <param name="Context">For sockets; outlives the copy.</param>
internal sealed record RemoteCopySource(string Name, NodeDirectory Directory, LogView View, ZmqContext Context)
{
    /// <summary>The free space at which the Logger stops recording; see <see cref="DiskReserve"/>.</summary>
    public long ReserveBytes { get; init; }
}
