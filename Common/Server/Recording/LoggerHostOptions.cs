using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>What a logger's process is told at its start.</summary>
internal sealed record LoggerHostOptions
{
    private const int PayloadBytesMost = (8 << 20) - 1024;

    /// <summary>The clusters, each with a name, a folder and endpoints of its own.</summary>
    public required IReadOnlyList<LoggerCluster> Clusters { get; init; }

    /// <summary>
    /// Host name by which others reach this machine; null: the hosts of the endpoints. Needed where those stand for
    /// every interface.
    /// </summary>
    public string? AdvertisedHost { get; init; }

    /// <summary>Whether the HTTP and Kafka ports of the process require a token.</summary>
    public TokenRule Tokens { get; init; }

    /// <summary>Whether the faults that the replicas make up count for it too: for experiments.</summary>
    public bool Chaos { get; init; }

    /// <summary>
    /// The keys with which all connections are encrypted and authenticated; null: those chosen for the process, or
    /// none.
    /// </summary>
    public Keyring? Keys { get; init; }

    /// <summary>How much of each record is kept, in bytes, counted in whole segment files; null: all of it.</summary>
    public long? KeepBytes { get; init; }

    /// <summary>Whether the operator accepts each gap in advance, and a new record waits for no upload.</summary>
    internal bool AcceptsGaps { get; init; }

    /// <summary>The size of the <see cref="DiskReserve"/>; null: it follows from the size of the disk.</summary>
    internal long? ReserveBytes { get; init; }

    /// <summary>The least time from one flush of a record to the next; null: it follows the disk's speed.</summary>
    internal long? FlushPauseMicros { get; init; }

    /// <summary>The flag <c>-shards</c>; null if it is not given.</summary>
    internal bool? FollowsShards { get; init; }

    /// <summary>What follows from that flag and the number of clusters.</summary>
    internal RecordedShards Shards => FollowsShards == false ? RecordedShards.OwnOnly
        : Clusters.Count > 1 ? RecordedShards.ListedOnly
        : RecordedShards.All;

    /// <summary>How long a Logger that another cluster refuses looks for its own.</summary>
    internal TimeSpan SearchPatience { get; init; } = JoinClient.Patience;

    /// <summary>Makes what copies each cluster to a bucket; null: nothing is copied.</summary>
    internal Func<RemoteCopySource, IRemoteCopy>? RemoteCopy { get; init; }

    /// <summary>Says what only the program knows about the health of the recording with a name. Any thread.</summary>
    internal Func<string, Health.ProcessFacts>? DescribeProcess { get; init; }

    /// <summary>The tokens and signers in force for a name in <c>-id</c>. Any thread.</summary>
    internal Func<string, GrantSet?>? TokenGrants { get; init; }

    /// <summary>
    /// Settings of each record. A payload as long as a frame may be must fit: what the cluster has committed cannot be
    /// refused.
    /// </summary>
    public LogOptions Log { get; init; } = new()
    {
        PayloadBytesMax = PayloadBytesMost,
        PendingBytesMax = 16L << 20,
        CacheBytes = 16L << 20,
    };
}
