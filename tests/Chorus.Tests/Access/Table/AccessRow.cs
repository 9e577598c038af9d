namespace Chorus.Tests.Access;

/// <summary>One way to ask for an operation, and who may. It is written by hand, so that it can contradict the product.
/// </summary>
/// <param name="Operation">Its port and its name, as the product's own lists give them.</param>
/// <param name="Roles">The roles that may do it, with spaces between them.</param>
/// <param name="Scope">What it names.</param>
/// <param name="IsAllowed">Tries it.</param>
/// <param name="Detail">Tells the rows of one operation apart.</param>
internal sealed record AccessRow(
    string Operation, string Roles, Scope Scope, Func<Attempt, Task<bool>> IsAllowed, string Detail = "")
{
    public const string Nobody = "";
    public const string Members = "member";
    public const string Nodes = "member observer";
    public const string Administrators = "member client";
    public const string Writers = "member client writer";
    public const string Consumers = Writers + " consumer";
    public const string Readers = Consumers + " reader observer";
    public const string Trusted = Readers + " monitor";
    public const string Anyone = Trusted + " stranger";

    /// <summary>Whether its port takes tokens, and not CURVE keys.</summary>
    public bool UsesToken => Operation.Split(' ')[0] is "http" or "memcached" or "kafka";

    /// <summary>Whether a caller that is not trusted gets far enough to try it.</summary>
    public bool MeetsStrangers => Operation.Split(' ')[0] is "port" or "http" or "memcached";

    public bool Admits(string role) => Roles.Split(' ').Contains(role);
}

/// <summary>What an operation names, and so what prefixes mean for it.</summary>
internal enum Scope
{
    /// <summary>Nothing.</summary>
    None,

    /// <summary>All data, or the cluster itself.</summary>
    All,

    /// <summary>A key, or another name that needs one of the caller's own prefixes.</summary>
    Key,
    Topic,

    /// <summary>A topic, and the consumer in whose name it acts there.</summary>
    Consumer,
    KafkaGroup,
}

/// <summary>Who tries an operation, where, and with which names.</summary>
internal sealed record Attempt(User User, GuardedPorts Ports, string Name, string Consumer);
