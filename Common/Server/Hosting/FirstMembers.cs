using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Who a cluster begins with: its first node alone, or those of a fixed start.</summary>
internal static class FirstMembers
{
    /// <summary>The first configuration.</summary>
    /// <param name="options">What the node runs with.</param>
    /// <param name="self">The node.</param>
    public static Configuration ConfigurationOf(ReplicaHostOptions options, Member self) =>
        new(options.Peers.Count == 0 ? [self with { Kind = MemberKind.Voter }] : Founders(options, self));

    /// <summary>
    /// Who begins a cluster, in the order of their names, as far as this node knows. Where a node is told of a cluster
    /// to join, it is a founder only if the list names it.
    /// </summary>
    /// <param name="options">What the node runs with.</param>
    /// <param name="self">The node.</param>
    public static IReadOnlyList<Member> Founders(ReplicaHostOptions options, Member self)
    {
        if (options.Peers.Count == 0)
            return options.JoinEndpoint is null ? [self] : [];
        HostPeer[] own = options.JoinEndpoint is null ? [new HostPeer(self.Id, options.AdvertisedPeerEndpoint)] : [];
        // Every node of a fixed start must write the same bytes: so nothing that only the node itself knows.
        return
        [
            .. options.Peers.Concat(own).Distinct().OrderBy(peer => peer.Id).Select(
                voter => new Member(voter.Id, 0, MemberKind.Voter, voter.Address.ToString(), "")),
        ];
    }
}
