using Chorus.Common.Messaging;
using Chorus.Raft;

namespace Chorus.Common.Relaying;

/// <summary>What a relay must know about its replica, and the only addresses to which it may connect.</summary>
internal sealed class RelayRoutes(Replica.Replica replica, Guid cluster, string ownAddress)
{
    /// <summary>The leader's client address; empty while there is no leader, or this replica leads.</summary>
    public string OtherLeader => replica.Node.Role == Role.Leader ? "" : replica.ClientAddressOf(replica.Node.Leader);

    public Term Term => replica.Node.Term;

    public bool IsOwn(Endpoint target) => Matches(ownAddress, target);

    /// <summary>The cluster of the member with this client address; null for any other address.</summary>
    public Guid? ClusterAt(Endpoint target) =>
        Matches(OtherLeader, target) || replica.Node.Configuration.All.Any(member =>
            member.Kind != MemberKind.Observer && Matches(replica.ClientAddressOf(member.Id), target))
            ? cluster
            : null;

    private static bool Matches(string address, Endpoint target) =>
        Endpoint.TryParse(address, out Endpoint endpoint, out _) && endpoint == target;
}
