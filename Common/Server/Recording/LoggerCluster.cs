using Chorus.Common.Messaging;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>One cluster that a logger observes, and who it is there.</summary>
internal sealed record LoggerCluster
{
    /// <summary>Name of the observer, unique in the cluster, and among those of the process.</summary>
    public required string Id { get; init; }

    /// <summary>Where members of the cluster know it to be; nobody connects there.</summary>
    public required HostEndpoint PeerEndpoint { get; init; }

    /// <summary>Where its record can be fetched.</summary>
    public required HostEndpoint TransferEndpoint { get; init; }

    /// <summary>Where it publishes what it has made durable.</summary>
    public required HostEndpoint FeedEndpoint { get; init; }

    /// <summary>Join socket of any member of the cluster; null: the folder says which cluster it is.</summary>
    public HostEndpoint? JoinEndpoint { get; init; }

    /// <summary>Where its record is.</summary>
    public required string Folder { get; init; }

    /// <summary>Name of the member to follow rather than any other while it can be followed; empty: none.</summary>
    public string Upstream { get; init; } = "";

    /// <summary>Whether it is a further group of a sharded store, which the Logger has found by itself.</summary>
    internal bool IsShard { get; init; }

    /// <summary>The keys of this cluster; null: <see cref="LoggerHostOptions.Keys"/>.</summary>
    internal Keyring? Keys { get; init; }

    /// <summary>Whether <see cref="TransferEndpoint"/> was not given, and follows from <c>-raft</c>.</summary>
    internal bool IsTransferDerived { get; init; }

    /// <summary>The same for <see cref="FeedEndpoint"/>.</summary>
    internal bool IsFeedDerived { get; init; }

    /// <summary>Address of Transfer where others could not guess it from the peer address; otherwise empty.</summary>
    /// <param name="advertisedHost">Host by which others reach this machine; null: as the endpoints say.</param>
    internal string DistinctTransferAddress(string? advertisedHost) =>
        Distinct(TransferEndpoint, MemberAddresses.TransferPortOffset, advertisedHost);

    /// <summary>Address of the feed where others could not guess it from the peer address; otherwise empty.</summary>
    /// <param name="advertisedHost">Host by which others reach this machine; null: as the endpoints say.</param>
    internal string DistinctFeedAddress(string? advertisedHost) =>
        Distinct(FeedEndpoint, MemberAddresses.FeedPortOffset, advertisedHost);

    /// <summary>Address by which members know it.</summary>
    /// <param name="advertisedHost">Host by which others reach this machine; null: as the endpoints say.</param>
    internal string AdvertisedPeerAddress(string? advertisedHost) => PeerEndpoint.At(advertisedHost).ToString();

    private string Distinct(HostEndpoint endpoint, int offset, string? host) =>
        endpoint.At(host) == PeerEndpoint.At(host).Shifted(offset) ? "" : endpoint.At(host).ToString();
}
