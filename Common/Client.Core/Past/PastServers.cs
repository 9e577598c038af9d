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

    public async ValueTask<PastStore> FindStoreAsync(CancellationToken cancellation)
    {
        ClientResult report = await ReportAsync(null, cancellation).ConfigureAwait(false);
        if (IsOfDiskStorage(report))
            return default;
        if (StateOf(report) is not { } state || ShardLayout.Parse(state.Map) is not { } copy)
            return new PastStore(null, await OpenAtAsync(null, report.Index, cancellation).ConfigureAwait(false));
        if (state.ClusterId == copy.Home.ClusterId)
            return new PastStore(copy);
        // Only the home's map is sure to have every move.
        report = await ReportAsync(copy.Home, cancellation).ConfigureAwait(false);
        return new PastStore(ShardLayout.Parse(StateOf(report)!.Map));
    }

    public async ValueTask<PastSources> OpenAsync(
        ShardGroup? group, byte[] key, Moment? until, CancellationToken cancellation)
    {
        ulong end = await FindEndAsync(group, key, cancellation).ConfigureAwait(false);
        return await OpenAtAsync(group, end, cancellation).ConfigureAwait(false);
    }

    // DiskStorage knows no shards.
    private static bool IsOfDiskStorage(in ClientResult report) => report.Code == Code.BadRequest && !report.IsDenied;

    private static ShardState? StateOf(in ClientResult report) =>
        ShardReport.Parser.ParseFrom(report.EnsureAnswered().Payload.Span).State;

    private async ValueTask<PastSources> OpenAtAsync(ShardGroup? group, ulong end, CancellationToken cancellation)
    {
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

    private async ValueTask<ClientResult> ReportAsync(ShardGroup? group, CancellationToken cancellation)
    {
        ClientResult report =
            await ReadAsync(group, ShardCommand.Report(), ReadMode.Index, cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        return report;
    }

    private async ValueTask<ulong> FindEndAsync(ShardGroup? group, byte[] key, CancellationToken cancellation)
    {
        ClientResult result = await ReportAsync(group, cancellation).ConfigureAwait(false);
        if (IsOfDiskStorage(result))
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
