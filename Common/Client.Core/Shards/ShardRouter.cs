using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using KvOperation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Client;

/// <summary>
/// Sends each command of the key-value store to the group that serves its key. It begins without a map, and asks for
/// one only when a server shows that it belongs to a group, so a store that is not sharded sees no difference.
/// Thread-safe.
/// </summary>
/// <remarks>
/// A write goes to another group only after a response that rules out its effect at the first. One without a response
/// is repeated where it was sent, in that group's session.
/// </remarks>
internal sealed class ShardRouter
{
    private const long PauseMsMin = 2;
    private const long PauseMsMax = 100;

    private readonly IShardNetwork _network;
    private readonly long _timeoutMs;
    private readonly ShardQueries _queries;

    /// <summary>Makes a router.</summary>
    /// <param name="network">The groups.</param>
    /// <param name="timeoutMs">Time for one operation, with all its redirections.</param>
    public ShardRouter(IShardNetwork network, long timeoutMs)
    {
        (_network, _timeoutMs, Routes) = (network, timeoutMs, new ShardRoutes(network));
        _queries = new ShardQueries(network, Routes);
    }

    /// <summary>What is known of the map.</summary>
    public ShardRoutes Routes { get; }

    /// <summary>Sends a write. The index of the result is the version of what was written.</summary>
    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
        SendAsync(command, isWrite: true, new ShardCall(Cancellation: cancellation));

    /// <summary>Sends a query; one for several keys goes to all their groups.</summary>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, ReadMode? reads, CancellationToken cancellation) =>
        SendAsync(query, isWrite: false, new ShardCall(reads, null, cancellation));

    /// <summary>Continues a request that was sent without this router, and that needs another route.</summary>
    public ValueTask<ClientResult> FollowAsync(
        in ClientResult redirection, ReadOnlyMemory<byte> command, bool isWrite, ShardCall call)
    {
        if (Judge(redirection, command.Span, route: null) == Next.End)
            return new(redirection);
        if (Routes.Layout is null)
            _ = Routes.RefreshAsync();
        return SendAsync(command, isWrite, call);
    }

    // A LIST that is redirected has a slot, so that it is repeated at once, for all groups.
    private static int SlotOf(ReadOnlySpan<byte> bytes) =>
        new StoreCommand(bytes) is { IsRouted: true } command
        && (command.Operation == KvOperation.List || !command.IsListing) ? command.Slot : -1;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ClientResult> SendAsync(ReadOnlyMemory<byte> command, bool isWrite, ShardCall call)
    {
        long deadlineMs = Math.Min(call.DeadlineMs ?? long.MaxValue, _network.NowMs + _timeoutMs);
        for (long pauseMs = PauseMsMin; ; call = call with { DeadlineMs = deadlineMs })
        {
            (ClientResult result, Next next) = await AttemptAsync(command, isWrite, call).ConfigureAwait(false);
            if (next == Next.End || call.Cancellation.IsCancellationRequested)
                return result;
            if (Routes.Layout is null || next == Next.Later)
                _ = Routes.RefreshAsync();
            if (_network.NowMs + pauseMs >= deadlineMs)
                return result.Code == Code.Refused ? Unsettled(result) : result;
            if (next == Next.Later)
            {
                await _network.DelayAsync(pauseMs, CancellationToken.None).ConfigureAwait(false);
                pauseMs = Math.Min(2 * pauseMs, PauseMsMax);
            }
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<(ClientResult, Next)> AttemptAsync(
        ReadOnlyMemory<byte> command, bool isWrite, ShardCall call)
    {
        ShardRoute? route = null;
        call = call with { IsUnrouted = !Routes.IsSharded };
        if (!call.IsUnrouted)
        {
            Routes.KeepFresh();
            if (!isWrite && KvCommandView.OperationOf(command.Span) is KvOperation.List or KvOperation.ReadMany)
            {
                ClientResult merged = await _queries.AskAsync(command, call).ConfigureAwait(false);
                bool mayPass = RefusalReason.IsMoved(merged.Code, merged.Payload.Span) || merged.Code == Code.NotLeader;
                return (merged, mayPass ? Next.Later : Next.End);
            }
            route = SlotOf(command.Span) is >= 0 and var slot ? Routes[slot] : null;
        }
        call = call with { NeedsMap = route is null && Routes.AwaitsMap };
        RouteStamp stamp = route is null ? default : RouteStamp.Of(route.Group, route.Epoch, route.VersionOffset);
        ReadOnlyMemory<byte> sent = route is null ? command : stamp.AddTo(command.Span);
        ClientResult result = isWrite
            ? await _network.WriteAsync(route?.Group, sent, call).ConfigureAwait(false)
            : await _network.ReadAsync(route?.Group, sent, call).ConfigureAwait(false);
        if (result.IsAnswer)
            return (isWrite ? result with { Index = stamp.VersionAt(result.Index) } : result, Next.End);
        if (route is not null && result.Code is Code.NotLeader or Code.OutcomeUnknown)
            result = result with { Message = $"group {route.Group.Name}: {result.Message}" };
        return (result, Judge(result, command.Span, route));
    }

    private Next Judge(in ClientResult result, ReadOnlySpan<byte> command, ShardRoute? route)
    {
        if (ShardCommand.MovedOf(result.Code, result.Payload.Span) is { } moved && SlotOf(command) >= 0)
        {
            Routes.Learn(moved, route?.Group);
            return Equals(Routes[(int)moved.Slot], route) ? Next.Later : Next.Now;
        }
        if (route is null)
            return result.NeedsRoute ? Next.Later : Next.End;
        // Not applied: the group was not reached, perhaps because it has left.
        if (result.Code == Code.NotLeader)
            return Next.Later;
        // The group may have been restored under another cluster id.
        if (result.Code is Code.Refused or Code.OutcomeUnknown or Code.Overloaded
            && !RefusalReason.IsMemoryFull(result.Code, result.Payload.Span))
            _ = Routes.RefreshAsync();
        return Next.End;
    }

    private static ClientResult Unsettled(in ClientResult last) => !RefusalReason.IsMoved(last.Code, last.Payload.Span)
        ? last
        : new(
            Code.Overloaded, default, 0, "no group served the slot before the deadline; nothing was done",
            "Try again later; Client shards status shows what the move waits for");

    private enum Next
    {
        End,
        Now,
        Later,
    }
}
