namespace Chorus.Common.Messaging;

/// <summary>What the owner of a key may do in a cluster.</summary>
public enum KeyRole
{
    /// <summary>Reads and writes; follows the log.</summary>
    Client = 0,

    /// <summary>Reads, and follows the log.</summary>
    Reader,

    /// <summary>Records the log as an observer, without a vote; reads.</summary>
    Observer,

    /// <summary>Is the node whose name the key has, and may do whatever others may.</summary>
    Member,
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

    /// <summary>Feed and transfer: what has been committed.</summary>
    Log,
}

/// <summary>Who may pass which door, and how both are called.</summary>
internal static class KeyRules
{
    /// <summary>Whether a role may connect there. What it may ask then, the port itself decides.</summary>
    internal static bool Opens(this KeyRole role, ZapDomain door) => door switch
    {
        ZapDomain.Peers => role == KeyRole.Member,
        ZapDomain.Joins => role is KeyRole.Member or KeyRole.Observer,
        _ => true,
    };

    /// <summary>The domain of a door, as ZAP names it.</summary>
    internal static string Domain(this ZapDomain door) => door switch
    {
        ZapDomain.Clients => "clients",
        ZapDomain.Peers => "replicas",
        ZapDomain.Joins => "nodes that join",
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
