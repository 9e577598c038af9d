using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Kafka.Port;

namespace Chorus.Kafka.Hosts;

/// <summary>Finds the Kafka ports of this cluster's members, which name them in their status. Thread-safe.</summary>
/// <param name="own">The Kafka port of this replica.</param>
/// <param name="view">This replica.</param>
/// <param name="askStatus">Gets the status at a client address, or null after so many milliseconds of silence.</param>
/// <param name="time">Times the waits.</param>
internal sealed class KafkaBrokers(
    HostEndpoint own, ReplicaView view, Func<Endpoint, long, Task<Status?>> askStatus, TimeProvider time)
{
    // After this silence a member is left out.
    private const long SilenceMs = 3_000;

    // A request waits this long for a status, and then goes by the last one.
    private static readonly TimeSpan StatusWait = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan LeaderWait = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan LeaderPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan RefreshInterval = TimeSpan.FromSeconds(1);

    private readonly KafkaBroker _own = new(own);
    private readonly Lock _lock = new();
    private Dictionary<string, Peer> _peers = [];

    /// <summary>Whether this replica knows no leader.</summary>
    public bool IsCutOff => StatusWithLeader is null;

    private Status? StatusWithLeader =>
        view.Newest is { IsMember: true, Status: { Leader.Length: > 0 } status } ? status : null;

    /// <summary>Describes the cluster.</summary>
    /// <exception cref="TopicException">This replica is cut off. Clients would forget the other brokers.</exception>
    public async ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation)
    {
        Status status = await AwaitLeaderAsync(cancellation).ConfigureAwait(false);
        Dictionary<string, Peer> peers = Refresh(status);
        await Task.WhenAll(peers.Values.Select(peer => peer.Waited)).ConfigureAwait(false);
        KafkaBroker[] brokers = [.. peers.Values.Select(peer => peer.Broker).OfType<KafkaBroker>().Prepend(_own)
            .DistinctBy(broker => broker.Id).OrderBy(broker => broker.Id)];
        KafkaBroker leader = status.Leader == status.Id ? _own
            : peers.Values.FirstOrDefault(peer => peer.Id == status.Leader)?.Broker ?? brokers[0];
        Guid store = ShardSummaries.StoreOf(status);
        IEnumerable<int> offline = peers.Values.Where(peer => peer.IsVoter && !peer.IsUp)
            .Select(peer => peer.OfflineId(brokers));
        return new KafkaCluster(
            store == Guid.Empty ? new Guid(status.ClusterId.Span) : store, brokers,
            brokers.FirstOrDefault(broker => broker.Id == leader.Id) ?? _own, _own)
        {
            OfflineIds = [.. offline.Distinct().Order()],
        };
    }

    // Clients send nearly everything to the leader, and librdkafka fails the requests that are under way to a broker
    // which a response leaves out. So the leader's first status is worth a longer wait than those of other members.
    private async ValueTask<Status> AwaitLeaderAsync(CancellationToken cancellation)
    {
        for (TimeSpan waited = default; waited < LeaderWait; waited += LeaderPause)
        {
            if (StatusWithLeader is { } status
                && (waited.TotalMilliseconds >= SilenceMs
                    || !Refresh(status).Values.Any(peer => peer.IsUncheckedLeader(status))))
                return status;
            await Task.Delay(LeaderPause, time, cancellation).ConfigureAwait(false);
        }
        return StatusWithLeader ?? throw TopicException.Unavailable("this replica knows no leader");
    }

    private Dictionary<string, Peer> Refresh(Status status)
    {
        lock (_lock)
        {
            _peers = status.Members.Select(one => one.Member)
                .Where(member => member.Id != status.Id && member.Kind != Member.Types.Kind.Observer
                    && HostEndpoint.TryParse(member.ClientAddress, out _, out _))
                .DistinctBy(member => member.ClientAddress)
                .ToDictionary(member => member.ClientAddress, PeerOf);
            foreach ((string address, Peer peer) in _peers)
            {
                if (!peer.Asking.IsCompleted || (IsRecent(peer) && !peer.IsUncheckedLeader(status)))
                    continue;
                peer.Asking = AskAsync(address, peer, status.Term);
                peer.Waited = Task.WhenAny(peer.Asking, Task.Delay(StatusWait, time));
            }
            return _peers;
        }
    }

    private bool IsRecent(Peer peer) => peer.CheckedAt is { } at && time.GetElapsedTime(at) < RefreshInterval;

    private Peer PeerOf(Member member)
    {
        Peer peer = _peers.GetValueOrDefault(member.ClientAddress) is { } known && known.Id == member.Id
            ? known
            : new Peer(member.Id, HostEndpoint.Parse(member.ClientAddress, "a member"));
        peer.IsVoter = member.Kind == Member.Types.Kind.Voter;
        return peer;
    }

    private async Task AskAsync(string address, Peer peer, ulong term)
    {
        Status? status = await askStatus(Endpoint.Parse(address), SilenceMs).ConfigureAwait(false);
        // The loopback address of another machine is of no use to the clients of this one. Clients that
        // come through a tunnel or a published port, in turn, reach no other address.
        peer.Broker = HostEndpoint.TryParse(status?.KafkaAddress, out HostEndpoint door, out _)
            && door.IsLoopback == _own.Address.IsLoopback
            && (!door.IsLoopback || peer.ClientAddress.IsLoopback)
                ? new KafkaBroker(door)
                : null;
        peer.LastBroker = peer.Broker ?? peer.LastBroker;
        peer.IsUp = status is not null;
        peer.CheckedInTerm = term;
        peer.CheckedAt = time.GetTimestamp();
    }

    private sealed class Peer(string id, HostEndpoint clientAddress)
    {
        public string Id => id;

        public HostEndpoint ClientAddress => clientAddress;

        public bool IsVoter { get; set; }

        public bool IsUp { get; set; }

        // The term in which the request began that has set IsUp.
        public ulong CheckedInTerm { get; set; }

        public KafkaBroker? Broker { get; set; }

        public KafkaBroker? LastBroker { get; set; }

        public Task Asking { get; set; } = Task.CompletedTask;

        public Task Waited { get; set; } = Task.CompletedTask;

        public long? CheckedAt { get; set; }

        // A silence from before its election says nothing about the leader.
        public bool IsUncheckedLeader(Status status) => id == status.Leader && !IsUp && CheckedInTerm < status.Term;

        // It keeps its id while it is down, unless that is unknown here or belongs to a load balancer.
        public int OfflineId(KafkaBroker[] alive) =>
            (LastBroker is { } last && !alive.Contains(last) ? last : new KafkaBroker(clientAddress)).Id;
    }
}
