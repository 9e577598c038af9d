using Chorus.Common.Messaging;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// What a replica inside a program of one's own is told. Three nodes differ only in <see cref="Id"/>. Binds from
/// configuration.
/// </summary>
public sealed record ChorusReplicaOptions
{
    private const int ClientPortOffset = -1_000;

    /// <summary>Name of this node, unique in its cluster. Letters, digits, dots, hyphens and underscores.</summary>
    public string Id { get; init; } = "";

    /// <summary>
    /// The nodes that begin the cluster, once all of them run, this one among them, each as <c>name=host:port</c> with
    /// the port where the others reach it; one text may hold several, with commas between. The same on all of them.
    /// Without a host: this machine. Empty: this node begins alone, or joins (<see cref="Join"/>). Without meaning once
    /// there is data.
    /// </summary>
    public IReadOnlyList<string> Members { get; init; } = [];

    /// <summary>
    /// Where the other replicas connect, <c>host:port</c>. Default: as <see cref="Members"/> says, else loopback, port
    /// 12000. The ports 2,000 and 4,000 above serve observers and nodes that are behind.
    /// </summary>
    public string? PeerAddress { get; init; }

    /// <summary>Where clients connect, <c>host:port</c>. Default: 1,000 below <see cref="PeerAddress"/>.</summary>
    public string? ClientAddress { get; init; }

    /// <summary>
    /// Where nodes ask that want to join later, <c>host:port</c>. Default: nowhere.
    /// </summary>
    public string? JoinAddress { get; init; }

    /// <summary>
    /// The <see cref="JoinAddress"/> of any member of a running cluster, which this node joins at its first start.
    /// </summary>
    public string? Join { get; init; }

    /// <summary>
    /// Folder of the log and the snapshots, of this node alone. Default: <c>data</c>, and in it a folder called as the
    /// node.
    /// </summary>
    public string? DataDirectory { get; init; }

    /// <summary>Keeps everything in memory: a node that stops has forgotten what it promised. Default false.</summary>
    public bool InMemory { get; init; }

    /// <summary>
    /// Listens beyond loopback, where anybody who reaches a port can read and write: connections are neither encrypted
    /// nor authenticated. Default false.
    /// </summary>
    public bool Insecure { get; init; }

    /// <summary>
    /// The CURVE keys of this node, which the clients that come with it use, too. Default: those of <see
    /// cref="KeyringFolder"/>, else those chosen for the process, or none.
    /// </summary>
    public Keyring? Keys { get; init; }

    /// <summary>A folder with the CURVE key named <see cref="Id"/>, for configuration files.</summary>
    public string? KeyringFolder { get; init; }

    /// <summary>Changes what no other setting names. Default: nothing.</summary>
    public Func<ReplicaHostOptions, ReplicaHostOptions>? Host { get; init; }

    /// <summary>The options of the host below.</summary>
    /// <exception cref="ChorusException">They make no sense; says which, and what to write.</exception>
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
                $"Members does not name this node, '{Id}'",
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
                $"Members: '{text}' is no member", "Write name=host:port, as n0=127.0.0.1:12000. "
                    + $"A name: {ReplicaHostOptions.NameRule}");
    }

    private static HostEndpoint? Parsed(string? address, string setting) =>
        address is null ? null : HostEndpoint.Parse(address, setting);
}
