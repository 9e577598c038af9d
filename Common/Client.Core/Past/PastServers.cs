using System.Collections.Concurrent;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>
/// The servers that a client asks about the past: the Loggers first, which spares the voters, and then a replica.
/// Thread-safe.
/// </summary>
internal sealed class PastServers(ICommandClient client) : IPastServers
{
    private const long AttemptMs = 2_000;
    private const long RefreshMs = 10_000;

    private static readonly TimeSpan PatienceMax = TimeSpan.FromMinutes(1);

    // Null for a client that cannot choose its server.
    private readonly RoutedClient? _routed = client as RoutedClient;
    private readonly ClientContext _context = ClientContext.Of(client);
    private readonly ConcurrentDictionary<ByteString, Members> _members = [];

    // A silent Logger is asked last until then, so that it does not delay each question.
    private readonly ConcurrentDictionary<string, long> _silentUntilMs = [];

    public TimeProvider Time => _context.Time;

    public async ValueTask<ShardLayout?> FindLayoutAsync(CancellationToken cancellation)
    {
        ShardState? state = await ReadStateAsync(null, cancellation).ConfigureAwait(false);
        if (state is null || ShardLayout.Parse(state.Map) is not { } copy)
            return null;
        if (state.ClusterId == copy.Home.ClusterId)
            return copy;
        // Only the home's map is sure to have every move.
        state = await ReadStateAsync(copy.Home, cancellation).ConfigureAwait(false);
        return ShardLayout.Parse(state!.Map);
    }

    public async ValueTask<PastSources> OpenAsync(
        ShardGroup? group, byte[] key, Moment? until, CancellationToken cancellation)
    {
        ulong end = await FindEndAsync(group, key, cancellation).ConfigureAwait(false);
        var replica = new PastSource("the replica", (query, stop) => ReadAsync(group, query, ReadMode.Stale, stop));
        ChorusClient? own = _routed?.Groups.ClientOf(group);
        Members members = own is null
            ? new Members(Guid.Empty, [], 0)
            : await FindMembersAsync(own, group, cancellation).ConfigureAwait(false);
        PastSource[] sources =
        [
            .. members.Loggers.Where(address => !IsSilent(address)).Select(address => LoggerAt(own!, address)),
            replica,
            .. members.Loggers.Where(IsSilent).Select(address => LoggerAt(own!, address)),
        ];
        return new PastSources(members.ClusterId, end, sources, Time)
        {
            Group = group,
            Patience = _context.Timeout < TimeSpan.Zero ? PatienceMax : _context.Timeout,
        };
    }

    private bool IsSilent(string logger) => _silentUntilMs.TryGetValue(logger, out long until) && Time.NowMs() < until;

    private PastSource LoggerAt(ChorusClient own, string address)
    {
        // A Logger that falls silent during a question is passed over at every other attempt.
        long skippedUntilMs = 0;
        return new PastSource($"the Logger at {address}", async (query, stop) =>
        {
            if (Time.NowMs() < skippedUntilMs)
                return new ClientResult(Code.NotLeader, default, 0, "it does not respond", "");
            ClientResult result = await own.FetchAtAsync(address, query, AttemptMs, stop).ConfigureAwait(false);
            if (!result.IsOk && !result.IsDenied)
                (skippedUntilMs, _silentUntilMs[address]) = (Time.NowMs() + AttemptMs, Time.NowMs() + RefreshMs);
            return result;
        });
    }

    private ValueTask<ClientResult> ReadAsync(
        ShardGroup? group, byte[] query, ReadMode reads, CancellationToken cancellation) =>
        _routed?.Groups.ReadAsync(group, query, new ShardCall(reads, null, cancellation))
        ?? client.ReadAsync(query, cancellation);

    private async ValueTask<ShardState?> ReadStateAsync(ShardGroup? group, CancellationToken cancellation)
    {
        ClientResult result =
            await ReadAsync(group, ShardCommand.Report(), ReadMode.Index, cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        // DiskStorage knows no shards.
        return result.Code == Code.BadRequest && !result.IsDenied
            ? null
            : ShardReport.Parser.ParseFrom(result.EnsureAnswered().Payload.Span).State;
    }

    private async ValueTask<ulong> FindEndAsync(ShardGroup? group, byte[] key, CancellationToken cancellation)
    {
        ClientResult result =
            await ReadAsync(group, ShardCommand.Report(), ReadMode.Index, cancellation).ConfigureAwait(false);
        if (result.Code == Code.BadRequest && !result.IsDenied)
        {
            // DiskStorage takes only numbers as keys.
            byte[] number = key.Length > 0 ? key : "0"u8.ToArray();
            byte[] get = KvClient.Encode(KvCommand.Types.Operation.Get, number, default);
            result = await ReadAsync(group, get, ReadMode.Index, cancellation).ConfigureAwait(false);
        }
        cancellation.ThrowIfCancellationRequested();
        if (group is { Gone: true } && !result.IsAnswer)
        {
            throw new PastException(
                PastError.Unavailable, $"group {group.Name} has left the store and does not respond, but its log has a "
                    + "part of this past", "Start that group again, or ask about the time since the last move");
        }
        return result.EnsureAnswered().Index;
    }

    private async ValueTask<Members> FindMembersAsync(
        ChorusClient own, ShardGroup? group, CancellationToken cancellation)
    {
        ByteString name = group?.ClusterId ?? ByteString.Empty;
        // A list without Loggers is not kept, since it would make a new Logger's record look lost.
        if (_members.TryGetValue(name, out Members? known) && known.Loggers.Length > 0
            && known.ClusterId == own.ClusterId && Time.NowMs() - known.AtMs < RefreshMs)
            return known;
        ClientResult result = await _routed!.Groups.StatusAsync(group, new ShardCall(Cancellation: cancellation))
            .ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        Status status = Status.Parser.ParseFrom(result.EnsureAnswered().Payload.Span);
        string[] loggers =
        [
            .. status.Members.Select(one => one.Member).Where(member => member.Kind == Member.Types.Kind.Observer)
                .Select(TopicSources.TransferAddressOf),
        ];
        Array.ForEach(loggers, own.NoteLogger);
        return _members[name] = new Members(new Guid(status.ClusterId.Span), loggers, Time.NowMs());
    }

    private sealed record Members(Guid ClusterId, string[] Loggers, long AtMs);
}
