using System.Collections.Concurrent;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The servers that a topic can be fetched from: its leader, the other replicas, and Loggers.</summary>
internal sealed class TopicSources(ICommandClient client, string topic) : ITopicServers
{
    private const long RefreshMs = 10_000;
    private const long SilenceMs = 2_000;

    // Null for a client that cannot choose its server, which then has neither followers nor Loggers.
    private readonly RoutedClient? _routed = client as RoutedClient;
    private readonly TimeProvider _time = ClientContext.Of(client).Time;
    private readonly RemoteSource _remote = new(client, topic);
    private readonly int _slot = ShardSlots.Of(Encoding.ASCII.GetBytes(topic));
    private readonly ConcurrentDictionary<string, long> _avoidedUntil = new();
    private readonly int _preference = Random.Shared.Next();
    private (string[] Followers, string[] Loggers, long AtMs) _known = ([], [], long.MinValue / 2);
    private int _failures;
    private bool _servesHistory;
    private bool _isCompacted;

    /// <summary>Whether this process is a replica with <c>-history</c>, whatever the others say.</summary>
    public bool AwaitsLogger { get; init; }

    /// <summary>Its Loggers, for all readers that use these sources.</summary>
    public LoggerTier Loggers => field ??= new LoggerTier(this);

    public bool ExpectsLogger => AwaitsLogger || _servesHistory;

    public long NowMs => _time.NowMs();

    private IdlePartitions Idle => field ??= new IdlePartitions(this, _time);

    /// <summary>Whether a cluster is known to have the topic: the only one, or its group in a sharded store.</summary>
    public bool IsIn(Guid cluster) => _routed is not { IsSharded: true }
        || (_routed.Router.Routes[_slot]?.Group is { } group && new Guid(group.ClusterId.Span) == cluster);

    /// <summary>A partition as clients read it: from all servers.</summary>
    public TieredPartition Open() => new(Idle) { Loggers = Loggers, Others = this };

    /// <summary>The same for a range of a backlog.</summary>
    public TieredPartition OpenBacklog() => new(this) { Loggers = Loggers, Others = this, IsForBacklog = true };

    public Task DelayAsync(long ms, CancellationToken cancellation) =>
        Task.Delay(TimeSpan.FromMilliseconds(ms), _time, cancellation);

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        ReadResult read = await _remote.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        if (read.Page.Head is { TopicId: not 0, Lagging: false })
            _isCompacted = read.Page.Head.Compacted;
        return read;
    }

    public async ValueTask FindLeaderAsync(CancellationToken cancellation) =>
        await client.ReadAsync(TopicCommand.Query(topic, new TopicQuery()), cancellation).ConfigureAwait(false);

    public async ValueTask<ReadResult> ReadAtAsync(string address, TopicFetch fetch, CancellationToken cancellation)
    {
        ShardRoute? route = _routed!.Router.Routes[_slot];
        byte[] query = FetchedPage.Query(topic, new TopicFetch(fetch) { WaitMs = 0 });
        if (route is not null)
            query = RouteStamp.Of(route.Group, route.Epoch, route.VersionOffset).AddTo(query);
        ReadResult read = ReadResult.Silence(fetch);
        if (_routed.Groups.ClientOf(route?.Group) is { } group
            && await group.FetchAtAsync(address, query, SilenceMs, cancellation).ConfigureAwait(false)
                is { IsOk: true } result)
            read = ReadResult.Of(fetch, result);
        else
            cancellation.ThrowIfCancellationRequested();
        // A follower that has missed the change of the policy needs no proof of freshness, and may have any old value.
        if (_isCompacted && read.Page is { CoversMessages: true, Head.Compacted: false })
            read = ReadResult.Silence(fetch).WaitFor(WaitCause.Behind, "the server is cut off from the cluster");
        // Either would delay each page of a backlog.
        if (read.Cause is WaitCause.Silent or WaitCause.Behind)
            _avoidedUntil[address] = NowMs + RefreshMs;
        return read;
    }

    public async ValueTask<string[]> FollowersAsync(CancellationToken cancellation)
    {
        await RefreshAsync(RefreshMs, cancellation).ConfigureAwait(false);
        long now = NowMs;
        return [.. _known.Followers.Where(address => _avoidedUntil.GetValueOrDefault(address, long.MinValue) < now)];
    }

    public async ValueTask<string[]?> LoggersAsync(CancellationToken cancellation)
    {
        if (_routed is null)
            return [];
        long ageMs = _known.Loggers.Length == 0 ? 0 : RefreshMs;
        bool isFresh = await RefreshAsync(ageMs, cancellation).ConfigureAwait(false);
        return isFresh || _known.Loggers.Length > 0 ? _known.Loggers : null;
    }

    // Whether a replica was asked, and has named the members.
    private async ValueTask<bool> RefreshAsync(long ageMs, CancellationToken cancellation)
    {
        if (_routed is null || NowMs - _known.AtMs < ageMs
            || _routed.Groups.ClientOf(_routed.Router.Routes[_slot]?.Group) is not { } group)
            return false;
        _known.AtMs = NowMs;
        string[] servers = [.. new[] { group.Leader, group.Options.ReadFrom }.OfType<string>(), .. group.KnownServers];
        if (await group.StatusAsync(servers[_failures % servers.Length], cancellation).ConfigureAwait(false)
            is not { Members.Count: > 0 } status)
        {
            _failures++;
            return false;
        }
        _failures = 0;
        _servesHistory = status.ServesHistory;
        Member[] others = [.. status.Members.Select(one => one.Member).Where(member => member.Id != status.Leader)];
        _known.Followers =
        [
            .. others.Where(member => member.Kind != Member.Types.Kind.Observer && member.ClientAddress.Length > 0)
                .Select(member => member.ClientAddress).OrderBy(address => HashCode.Combine(address, _preference)),
        ];
        string[] loggers =
            [.. others.Where(member => member.Kind == Member.Types.Kind.Observer).Select(TransferAddressOf)];
        Array.ForEach(loggers, group.NoteLogger);
        _known.Loggers = loggers;
        return true;
    }

    /// <summary>Where a Logger serves readers.</summary>
    public static string TransferAddressOf(Member member) =>
        member.TransferAddress.Length == 0 && Messaging.Endpoint.Parse(member.PeerAddress) is var peer
            ? new Messaging.Endpoint(peer.Host, peer.Port + 2000).ToString()
            : member.TransferAddress;
}
