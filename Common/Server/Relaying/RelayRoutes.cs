using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Raft;

namespace Chorus.Common.Relaying;

/// <summary>What a relay must know about its replica, and the only addresses to which it may connect.</summary>
internal sealed class RelayRoutes(ReplicaContext replica, StoreExtension store, Guid cluster, string ownAddress)
{
    private readonly Dictionary<Endpoint, Guid> _groups = [];
    private ShardLayout? _layout;

    /// <summary>The leader's client address; empty while there is no leader, or this replica leads.</summary>
    public string OtherLeader =>
        replica.Node.Role == Role.Leader ? "" : replica.Link.ClientAddressOf(replica.Node.Leader);

    public bool IsOwn(Endpoint target) => Matches(ownAddress, target);

    /// <summary>The cluster of the member with this client address, in any group; otherwise null.</summary>
    public Guid? ClusterAt(Endpoint target) =>
        Matches(OtherLeader, target) || replica.Node.Configuration.All.Any(member =>
            member.Kind != MemberKind.Observer && Matches(replica.Link.ClientAddressOf(member.Id), target))
            ? cluster
            : GroupAt(target);

    private Guid? GroupAt(Endpoint target)
    {
        ShardLayout? layout = store.Shards is { State.Unbound: false } table ? table.Layout : null;
        if (layout != _layout)
        {
            _layout = layout;
            _groups.Clear();
            // A group that has left comes first, because its addresses may belong to another one now.
            foreach (ShardGroup group in layout?.Map.Groups.OrderBy(group => !group.Gone).ToArray() ?? [])
            {
                foreach (string address in ShardLayout.AddressesOf(group))
                {
                    if (Endpoint.TryParse(address, out Endpoint endpoint, out _))
                        _groups[endpoint] = new Guid(group.ClusterId.Span);
                }
            }
        }
        return _groups.TryGetValue(target, out Guid id) ? id : null;
    }

    private static bool Matches(string address, Endpoint target) =>
        Endpoint.TryParse(address, out Endpoint endpoint, out _) && endpoint == target;
}
