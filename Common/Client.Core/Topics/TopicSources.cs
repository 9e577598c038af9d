using System.Collections.Concurrent;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The servers that a topic can be fetched from: its leader, the other replicas, and Loggers.</summary>
internal sealed class TopicSources(ICommandClient client, string topic)
{
    private const long RefreshMs = 10_000;
    private const long SilenceMs = 2_000;

    private readonly int _slot = ShardSlots.Of(Encoding.ASCII.GetBytes(topic));
    private readonly ConcurrentDictionary<string, long> _avoidedUntil = new();
    private readonly int _preference = Random.Shared.Next();
    private (string[] Followers, string[] Loggers, long AtMs) _known = ([], [], long.MinValue / 2);
    private int _failures;

    /// <summary>Whether the replica that last named the members runs with <c>-history</c>.</summary>
    public bool ExpectsLogger { get; private set; }

    /// <summary>Asks the server that answers the client's reads; usually the leader.</summary>
    public ValueTask<ClientResult> FetchAsync(TopicFetch fetch, CancellationToken cancellation) =>
        client.ReadAsync(FetchedPage.Query(topic, fetch), cancellation);

    /// <summary>
    /// Makes the client look for the leader. Any replica answers a fetch, so that never redirects it.
    /// </summary>
    public async ValueTask FindLeaderAsync(CancellationToken cancellation) =>
        await client.ReadAsync(TopicCommand.Query(topic, new TopicQuery()), cancellation).ConfigureAwait(false);

    /// <summary>Asks one of <see cref="FollowersAsync"/> or <see cref="LoggersAsync"/>; null if it fails.</summary>
    public async ValueTask<FetchedPage?> FetchAsync(string address, TopicFetch fetch, CancellationToken cancellation)
    {
        var routed = (RoutedClient)client;
        ShardRoute? route = routed.Router.Routes[_slot];
        byte[] query = FetchedPage.Query(topic, new TopicFetch(fetch) { WaitMs = 0 });
        if (route is not null)
            query = RouteStamp.Of(route.Group, route.Epoch, route.VersionOffset).AddTo(query);
        if (routed.Groups.ClientOf(route?.Group) is { } group
            && await group.FetchAtAsync(address, query, SilenceMs, cancellation).ConfigureAwait(false)
                is { IsOk: true } result)
            return new FetchedPage(result.Payload);
        _avoidedUntil[address] = Environment.TickCount64 + RefreshMs;
        return null;
    }

    /// <summary>The replicas that do not lead and have not failed lately; each reader has its own order.</summary>
    public async ValueTask<string[]> FollowersAsync(CancellationToken cancellation)
    {
        await RefreshAsync(RefreshMs, cancellation).ConfigureAwait(false);
        long now = Environment.TickCount64;
        return [.. _known.Followers.Where(address => _avoidedUntil.GetValueOrDefault(address, long.MinValue) < now)];
    }

    /// <summary>The Loggers that are members; null if no replica has said whether there are any.</summary>
    public async ValueTask<string[]?> LoggersAsync(CancellationToken cancellation)
    {
        if (client is not RoutedClient)
            return [];
        long ageMs = _known.Loggers.Length == 0 ? 0 : RefreshMs;
        bool isFresh = await RefreshAsync(ageMs, cancellation).ConfigureAwait(false);
        return isFresh || _known.Loggers.Length > 0 ? _known.Loggers : null;
    }

    // Whether a replica was asked, and has named the members.
    private async ValueTask<bool> RefreshAsync(long ageMs, CancellationToken cancellation)
    {
        if (client is not RoutedClient routed || Environment.TickCount64 - _known.AtMs < ageMs
            || routed.Groups.ClientOf(routed.Router.Routes[_slot]?.Group) is not { } group)
            return false;
        _known.AtMs = Environment.TickCount64;
        string[] servers = [.. new[] { group.Leader, group.Options.ReadFrom }.OfType<string>(), .. group.KnownServers];
        if (await group.StatusAsync(servers[_failures % servers.Length], cancellation).ConfigureAwait(false)
            is not { Members.Count: > 0 } status)
        {
            _failures++;
            return false;
        }
        _failures = 0;
        ExpectsLogger = status.ServesHistory;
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

    private static string TransferAddressOf(Member member) =>
        member.TransferAddress.Length == 0 && Messaging.Endpoint.Parse(member.PeerAddress) is var peer
            ? new Messaging.Endpoint(peer.Host, peer.Port + 2000).ToString()
            : member.TransferAddress;
}
