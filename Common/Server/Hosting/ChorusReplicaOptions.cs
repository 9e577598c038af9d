using Chorus.Common.Messaging;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Settings of a replica embedded in an application. The nodes of a cluster need differ only in <see cref="Id"/>. Binds
/// from configuration.
/// </summary>
public sealed record ChorusReplicaOptions
{
    private const int ClientPortOffset = -1_000;

    /// <summary>Name of this node, unique in its cluster. Letters, digits, dots, hyphens and underscores.</summary>
    public string Id { get; init; } = "";

    /// <summary>
    /// The initial voters, including this node, each as <c>name=host:port</c> with its peer address; one string may
    /// list several, separated by commas. The list must be the same on all of them, and the cluster starts once all are
    /// running. An omitted host means this machine. Empty: this node starts a cluster alone, or joins one
    /// (<see cref="Join"/>). Ignored once the node has data.
    /// </summary>
    public IReadOnlyList<string> Members { get; init; } = [];

    /// <summary>
    /// Where the other replicas connect, <c>host:port</c>. Default: the address in <see cref="Members"/>, else
    /// loopback, port 12000. The ports 2,000 and 4,000 above serve observers and nodes that are behind.
    /// </summary>
    public string? PeerAddress { get; init; }

    /// <summary>Where clients connect, <c>host:port</c>. Default: 1,000 below <see cref="PeerAddress"/>.</summary>
    public string? ClientAddress { get; init; }

    /// <summary>Where this node accepts joins from new nodes, <c>host:port</c>. Default: disabled.</summary>
    public string? JoinAddress { get; init; }

    /// <summary>
    /// The <see cref="JoinAddress"/> of any member of a running cluster, which this node joins at its first start.
    /// </summary>
    public string? Join { get; init; }

    /// <summary>Folder for this node's log and snapshots; it must not be shared. Default: <c>data/ID</c>.</summary>
    public string? DataDirectory { get; init; }

    /// <summary>
    /// Keeps everything in memory: a node that stops loses its votes and acknowledged writes. Default false.
    /// </summary>
    public bool InMemory { get; init; }

    /// <summary>
    /// Allows listening beyond loopback without CURVE keys. Anyone who can reach a port can read and write: connections
    /// are neither encrypted nor authenticated. Default false.
    /// </summary>
    public bool Insecure { get; init; }

    /// <summary>
    /// The CURVE keys of this node, also used by the clients registered with it. Default: those of
    /// <see cref="KeyringFolder"/>, else the keyring of the process, if any.
    /// </summary>
    public Keyring? Keys { get; init; }

    /// <summary>A folder with the CURVE key named <see cref="Id"/>, for configuration files.</summary>
    public string? KeyringFolder { get; init; }

    /// <summary>Adjusts host options that have no setting here. Default: no change.</summary>
    public Func<ReplicaHostOptions, ReplicaHostOptions>? Host { get; init; }

    /// <summary>Converts these settings to the options of the underlying host.</summary>
    /// <exception cref="ChorusException">
    /// A setting is invalid; the message says which one and how to fix it.
    /// </exception>
    /// <exception cref="KeyringException">The keys in <see cref="KeyringFolder"/> cannot be read.</exception>
    public ReplicaHostOptions ToHostOptions()
    {
        if (Id.Length == 0)
            throw ChorusException.Usage("the replica has no name", "Set Id, as in o => o with { Id = \"n0\" }");
        HostPeer[] members =
            [.. Members.SelectMany(some => some.Split(',', StringSplitOptions.TrimEntries)).Select(Member)];
        HostPeer self = members.FirstOrDefault(member => member.Id.Value == Id);
        if (members.Length > 0 && self == default)
        {
            throw ChorusException.Usage(
                $"Members does not include this node, '{Id}'",
                $"It names {string.Join(", ", members.Select(one => one.Id))}");
        }
        HostEndpoint peers = PeerAddress is { } address ? HostEndpoint.Parse(address, nameof(PeerAddress))
            : self != default ? self.Address
            : new HostEndpoint("127.0.0.1", 12_000);
        var options = new ReplicaHostOptions
        {
            Id = Id,
            PeerEndpoint = peers,
            ClientEndpoint = Parsed(ClientAddress, nameof(ClientAddress)) ?? peers.Shifted(ClientPortOffset),
            JoinListenEndpoint = Parsed(JoinAddress, nameof(JoinAddress)),
            JoinEndpoint = Parsed(Join, nameof(Join)),
            Peers = members,
            DataDirectory = DataDirectory ?? Path.Combine("data", Id),
            InMemory = InMemory,
            Insecure = Insecure,
            Keys = Keys ?? (KeyringFolder is { Length: > 0 } folder ? Keyring.Open(folder, Id) : null),
            AppliesOnThread = true,
        };
        return Host is { } change ? change(options) : options;
    }

    private static HostPeer Member(string text)
    {
        int equals = text.IndexOf('=', StringComparison.Ordinal);
        return equals > 0 && NodeId.IsValidForNew(text[..equals])
            ? new HostPeer(new NodeId(text[..equals]), HostEndpoint.Parse(text[(equals + 1)..], nameof(Members)))
            : throw ChorusException.Usage(
                $"Members: '{text}' is not a valid member", "Write name=host:port, as in n0=127.0.0.1:12000. "
                    + $"{ReplicaHostOptions.NameRule}");
    }

    private static HostEndpoint? Parsed(string? address, string setting) =>
        address is null ? null : HostEndpoint.Parse(address, setting);
}
