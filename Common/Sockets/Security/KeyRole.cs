using Chorus.Common.Protocol;

namespace Chorus.Common.Messaging;

/// <summary>What the owner of a key may do in a cluster.</summary>
public enum KeyRole
{
    /// <summary>Reads and writes; follows the log; administers the cluster.</summary>
    Client = 0,

    /// <summary>Reads, and follows the log.</summary>
    Reader,

    /// <summary>Records the log as an observer, without a vote; reads.</summary>
    Observer,

    /// <summary>Is the node whose name the key has, and may do whatever others may.</summary>
    Member,

    /// <summary>Reads and writes, and follows the log; does not administer the cluster.</summary>
    Writer,

    /// <summary>Sees status and metrics, but no keys or values.</summary>
    Monitor,

    /// <summary>Reads, commits offsets and settles jobs; publishes nothing but its own dead letters.</summary>
    Consumer,
}

/// <summary>A port that is guarded by keys, as the domain in which it is asked for.</summary>
internal enum ZapDomain
{
    /// <summary>Where clients ask.</summary>
    Clients = 0,

    /// <summary>Where the other replicas speak.</summary>
    Peers,

    /// <summary>Where nodes join.</summary>
    Joins,

    /// <summary>The feed: what has been committed.</summary>
    Log,

    /// <summary>State transfer, and descriptions of the log.</summary>
    Transfer,
}

/// <summary>Who may pass which door, and how both are called.</summary>
internal static class KeyRules
{
    /// <summary>A role as files and flags name it.</summary>
    internal static string Name(this KeyRole role) => role.ToString().ToLowerInvariant();

    /// <summary>
    /// Whether a key may connect there. The client and transfer ports check each request. The feed cannot: libzmq
    /// serves a subscription before its owner sees it.
    /// </summary>
    internal static bool Opens(this Grant grant, ZapDomain door) => grant.HeldBy("", hasToken: false).Has(door switch
    {
        ZapDomain.Clients or ZapDomain.Transfer => Rights.Status,
        ZapDomain.Log => Rights.Log,
        ZapDomain.Joins => Rights.Observe,
        ZapDomain.Peers => Rights.Member,
        _ => Rights.Unlisted,
    });

    /// <summary>The domain of a door, as ZAP names it.</summary>
    internal static string Domain(this ZapDomain door) => door switch
    {
        ZapDomain.Clients => "clients",
        ZapDomain.Peers => "replicas",
        ZapDomain.Joins => "nodes that join",
        ZapDomain.Transfer => "state transfer",
        _ => "the log",
    };

    /// <summary>The door of a domain; null: there is none.</summary>
    internal static ZapDomain? DoorOf(string domain)
    {
        foreach (ZapDomain door in Enum.GetValues<ZapDomain>())
        {
            if (door.Domain() == domain)
                return door;
        }
        return null;
    }
}
