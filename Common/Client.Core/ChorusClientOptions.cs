using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Settings of a client. Binds from configuration: a section with <c>Servers</c>, and any other settings to override.
/// </summary>
public sealed record ChorusClientOptions
{
    /// <summary>
    /// Client addresses (<c>host:port</c> or <c>:port</c>) of any members; the client finds the leader and the others.
    /// One string may name several, separated by commas.
    /// </summary>
    public required IReadOnlyList<string> Servers { get; init; }

    /// <summary>
    /// Whether the client connects to <see cref="Servers"/> only, which relay its requests to the other members.
    /// Otherwise it tries their addresses first, and uses a relay if it cannot reach them. Default false.
    /// </summary>
    public bool ListedServersOnly { get; init; }

    /// <summary>Read mode for reads that do not specify one. Default: the server's <c>-reads</c> flag.</summary>
    public ReadMode Reads { get; init; } = ReadMode.Server;

    /// <summary>
    /// The server that answers all reads, <c>host:port</c>; null: the leader. It may be any voter or learner, and
    /// answers linearizably, except that <see cref="ReadMode.Log"/> needs the leader. Default null.
    /// </summary>
    public string? ReadFrom { get; init; }

    /// <summary>
    /// The CURVE keys that encrypt and authenticate connections; null uses the keyring of the process, if any. Default
    /// null.
    /// </summary>
    public Keyring? Keys { get; init; }

    /// <summary>Deadline of one operation, retries included. Default 5 s.</summary>
    /// <remarks>
    /// A slow link or disk puts it off: it begins again while bytes move, and grows by twice the time of recent
    /// responses. A timeout below 5 s is strict, except for publishes and fetches.
    /// </remarks>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Sends writes in a session: a write without a response is sent again, to the current leader, and applied once.
    /// Without sessions, or if the servers do not support them, it is not sent again, and its outcome is unknown.
    /// Default true.
    /// </summary>
    public bool UseSession { get; init; } = true;

    /// <summary>
    /// Whether the client moves, with a warning in its log, to a cluster that was restored from its own, and that
    /// replaces it at one of the <see cref="Servers"/>. It never moves to any other cluster. Default true.
    /// </summary>
    public bool FollowsRestoredCluster { get; init; } = true;

    /// <summary>
    /// Whether requests are refused while a named server of another cluster answers, even after the client has chosen
    /// its cluster. Otherwise that server is ignored. For commands, whose user can correct the addresses.
    /// </summary>
    internal bool RefusesSecondCluster { get; init; }

    /// <summary>The cluster that the servers must belong to; empty: the one that they name.</summary>
    internal Guid Cluster { get; init; }

    /// <summary>Servers of other groups of a sharded store, which relay when this group is out of reach.</summary>
    internal IReadOnlyList<string> Gateways { get; init; } = [];

    /// <summary>Replaces the connection to the replica in this process; null if there is none.</summary>
    internal LocalLink? Link { get; init; }

    /// <summary>Whether a short <see cref="Timeout"/> is only meant to pass dead servers, and is not strict.</summary>
    internal bool WaitsForSlowLinks { get; init; }

    /// <summary>Whether a write may be applied twice, so that it is sent again even without a session.</summary>
    internal bool RepeatsWrites { get; init; }

    /// <summary>Makes what routed requests pass on their way to the groups; null: nothing.</summary>
    internal Func<IShardNetwork, IShardNetwork>? Gate { get; init; }

    /// <summary>
    /// Whether requests fail at once if only one side uses CURVE keys, instead of at their deadline. For commands.
    /// </summary>
    internal bool FailsOnKeyMismatch { get; init; }

    /// <summary>
    /// First pause before a retry; doubles up to <see cref="BackOffMax"/>, with jitter. Default 10 ms.
    /// </summary>
    public TimeSpan BackOffMin { get; init; } = TimeSpan.FromMilliseconds(10);

    /// <summary>Longest pause before a retry. Default 250 ms.</summary>
    public TimeSpan BackOffMax { get; init; } = TimeSpan.FromMilliseconds(250);

    /// <summary>Maximum number of pending operations; further calls wait for a free slot. Default 65,536.</summary>
    public int OutstandingMax { get; init; } = 65_536;

    /// <summary>
    /// Whether a call that is cancelled by its <see cref="CancellationToken"/> throws an
    /// <see cref="OperationCanceledException"/> rather than returning a result. Default false; a <see cref="KvClient"/>
    /// created from addresses or options always throws.
    /// </summary>
    public bool ThrowsWhenCancelled { get; init; }

    /// <summary>
    /// Whether completions run on the socket thread: saves a thread switch, but a continuation that blocks stops this
    /// client, and delays others on that thread by up to 200 ms, once. For load generators. Default false.
    /// </summary>
    public bool CompleteInline { get; init; }

    /// <summary>
    /// Takes <see cref="Servers"/> and <see cref="Keys"/> from the folder that <c>Client cluster admit</c> has written.
    /// Change other settings in a <c>with</c> expression.
    /// </summary>
    /// <param name="folder">It has <c>addresses.json</c>, <c>client.key_secret</c> and <c>server.key</c>.</param>
    /// <exception cref="KeyringException">One of these files is missing or invalid.</exception>
    public static ChorusClientOptions FromKeyring(string folder)
    {
        ArgumentException.ThrowIfNullOrEmpty(folder);
        // The keys are read again for new connections, when the process may have another working directory.
        string path = Path.GetFullPath(folder);
        return new() { Servers = KeyringAddresses.ReadServers(path), Keys = Keyring.Open(path, Keyring.ClientName) };
    }
}
