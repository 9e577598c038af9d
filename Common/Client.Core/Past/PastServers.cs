using System.Collections.Concurrent;
using System.Text;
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

    // The leader holds a question about a time that is at most so far ahead.
    private const long AheadMsMax = 5_000;

    private static readonly TimeSpan PatienceMax = TimeSpan.FromMinutes(1);

    // Null for a client that cannot choose its server.
    private readonly RoutedClient? _routed = client as RoutedClient;
    private readonly ClientContext _context = ClientContext.Of(client);
    private readonly ConcurrentDictionary<ByteString, Members> _members = [];

    // A silent Logger is asked last until then, so that it does not delay each question.
    private readonly ConcurrentDictionary<string, long> _silentUntilMs = [];

    private TimeProvider Time => _context.Time;

    private TimeSpan Patience => _context.Timeout < TimeSpan.Zero ? PatienceMax : _context.Timeout;

    public async ValueTask<PastStore> FindStoreAsync(CancellationToken cancellation)
    {
        ClientResult report = await ReportAsync(null, cancellation).ConfigureAwait(false);
        if (IsOfDiskStorage(report))
            return default;
        if (StateOf(report) is not { } state || ShardLayout.Parse(state.Map) is not { } copy)
            return new PastStore(null, await OpenAtAsync(null, [], report.Index, cancellation).ConfigureAwait(false));
        if (state.ClusterId == copy.Home.ClusterId)
            return new PastStore(copy);
        // Only the home's map is sure to have every move.
        report = await ReportAsync(copy.Home, cancellation).ConfigureAwait(false);
        return new PastStore(ShardLayout.Parse(StateOf(report)!.Map));
    }

    public async ValueTask<PastSources> OpenAsync(ShardGroup? group, byte[] key, CancellationToken cancellation)
    {
        ulong end = await FindEndAsync(group, key, cancellation).ConfigureAwait(false);
        return await OpenAtAsync(group, key, end, cancellation).ConfigureAwait(false);
    }

    /// <summary>Finds a time or now among the messages of a topic.</summary>
    /// <remarks>
    /// A reader of messages needs no Logger. So the replica is asked first, and a silent Logger is not waited for.
    /// </remarks>
    public async ValueTask<MessageCut> FindCutAsync(string topic, Moment moment, CancellationToken cancellation)
    {
        byte[] name = Encoding.UTF8.GetBytes(topic);
        // This teaches the client the topic's group.
        await new TopicRequests(client).PollAsync(topic, cancellation).ConfigureAwait(false);
        ShardGroup? group = _routed?.Router.Routes[ShardSlots.Of(name)]?.Group;
        ulong end = await FindEndAsync(group, name, cancellation).ConfigureAwait(false);
        ValueTask<MessageCut> FindAtAsync(PastSource source, Guid clusterId, TimeSpan patience) =>
            new MomentResolver(LogOf(group, name, end, [source], clusterId, patience), cancellation) { Key = name }
                .FindCutAsync(moment);

        PastException notKept;
        try
        {
            return await FindAtAsync(ReplicaOf(group), Guid.Empty, Patience).ConfigureAwait(false);
        }
        catch (PastException error) when (error.Error == PastError.NotKept)
        {
            notKept = error;
        }
        if (_routed?.Groups.ClientOf(group) is not { } own)
            return MomentResolver.CutBeforeLog(moment, notKept);
        Members members = await FindMembersAsync(own, group, cancellation).ConfigureAwait(false);
        foreach (string address in members.Loggers.Where(address => !IsSilent(address)))
        {
            try
            {
                return await FindAtAsync(LoggerAt(own, address), members.ClusterId, default).ConfigureAwait(false);
            }
            catch (ChorusClientException error) when (error is not PastException { Error: PastError.UncertainTime })
            {
                // A record that begins earlier knows better whether the time was right.
                if (error is PastException { KeptFrom.Time: { } from } earlier && from < notKept.KeptFrom!.Time)
                    notKept = earlier;
            }
        }
        return MomentResolver.CutBeforeLog(moment, notKept);
    }

    /// <summary>An <see cref="EndQuestion"/> for a group; null is the cluster of the client.</summary>
    /// <param name="group">The group.</param>
    /// <param name="key">A key or prefix that the caller may read.</param>
    /// <param name="closesMicros">A time that the log must have reached; 0 for none.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public async ValueTask<ClientResult> AskEndAsync(
        ShardGroup? group, byte[] key, long closesMicros, CancellationToken cancellation)
    {
        var call = new ShardCall(ReadMode.Index, null, cancellation);
        long deadlineMs = Time.NowMs() + (long)Patience.TotalMilliseconds + AheadMsMax;
        ShardCall first = closesMicros == 0 ? call : new ShardCall(ReadMode.Log, deadlineMs, cancellation);
        ClientResult result =
            await ReadAsync(group, ShardCommand.ReportAfter(closesMicros), first).ConfigureAwait(false);
        if (IsOfDiskStorage(result))
        {
            // DiskStorage takes only numbers as keys.
            byte[] number = key.Length > 0 ? key : "0"u8.ToArray();
            byte[] get = KvClient.Encode(KvCommand.Types.Operation.Get, number, default);
            result = await ReadAsync(group, get, call).ConfigureAwait(false);
        }
        cancellation.ThrowIfCancellationRequested();
        return result.IsAnswer ? result with { Code = Code.Ok } : result;
    }

    // DiskStorage knows no shards.
    private static bool IsOfDiskStorage(in ClientResult report) => report.Code == Code.BadRequest && !report.IsDenied;

    private static ShardState? StateOf(in ClientResult report) =>
        ShardReport.Parser.ParseFrom(report.EnsureAnswered().Payload.Span).State;

    private async ValueTask<PastSources> OpenAtAsync(
        ShardGroup? group, byte[] key, ulong end, CancellationToken cancellation)
    {
        ChorusClient? own = _routed?.Groups.ClientOf(group);
        Members members = own is null
            ? new Members(Guid.Empty, [], 0)
            : await FindMembersAsync(own, group, cancellation).ConfigureAwait(false);
        PastSource[] sources =
        [
            .. members.Loggers.Where(address => !IsSilent(address)).Select(address => LoggerAt(own!, address)),
            ReplicaOf(group),
            .. members.Loggers.Where(IsSilent).Select(address => LoggerAt(own!, address)),
        ];
        return LogOf(group, key, end, sources, members.ClusterId, Patience);
    }

    private PastSources LogOf(
        ShardGroup? group, byte[] key, ulong end, PastSource[] sources, Guid clusterId, TimeSpan patience) =>
        new(clusterId, end, sources, Time)
        {
            Group = group,
            Patience = patience,
            AskEnd = (closesMicros, stop) => AskEndAsync(group, key, closesMicros, stop),
        };

    private PastSource ReplicaOf(ShardGroup? group) =>
        new("the replica", (query, stop) => ReadAsync(group, query, new ShardCall(ReadMode.Stale, null, stop)));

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

    private ValueTask<ClientResult> ReadAsync(ShardGroup? group, byte[] query, ShardCall call) =>
        _routed?.Groups.ReadAsync(group, query, call) ?? client.ReadAsync(query, call.Cancellation);

    private async ValueTask<ClientResult> ReportAsync(ShardGroup? group, CancellationToken cancellation)
    {
        var call = new ShardCall(ReadMode.Index, null, cancellation);
        ClientResult report = await ReadAsync(group, ShardCommand.Report(), call).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        return report;
    }

    private async ValueTask<ulong> FindEndAsync(ShardGroup? group, byte[] key, CancellationToken cancellation)
    {
        ClientResult result = await AskEndAsync(group, key, 0, cancellation).ConfigureAwait(false);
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
